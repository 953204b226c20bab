package blob

import "github.com/keelson-db/keelson/internal/base/envelope"

// Raw returns the store that an encrypted store wraps, and its keys. The inner store yields objects without decrypting
// them. For any other store, Raw returns the store itself and nil.
func Raw(s Store) (Store, *envelope.Keys) {
	if e, ok := s.(*encrypted); ok {
		return e.Store, e.keys
	}
	return s, nil
}
