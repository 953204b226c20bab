package archive

import (
	"slices"
	"strings"
)

const (
	// secretsResource is the name under which a Kubernetes API server stores secrets below its root.
	secretsResource = "/secrets/"
	// maxSecretRoots limits the prefixes for which the archive separately records that secrets are missing (count).
	// Each API server needs one. Beyond the limit, the history of all keys with the same retention counts as
	// incomplete.
	maxSecretRoots = 1024
)

// secretsPrefix returns ROOT/secrets/ if key is that of a Kubernetes secret. Such a key has the form
// ROOT/secrets/NAMESPACE/NAME, where ROOT is the API server's --etcd-prefix. Under the two usual roots, every key below
// secrets/ counts.
func secretsPrefix(key string) (prefix string, ok bool) {
	root, rest, found := strings.Cut(key, secretsResource)
	if !found || key[0] != '/' || !strings.Contains(rest, "/") && root != "/registry" && root != "/kubernetes.io" {
		return "", false
	}
	return key[:len(key)-len(rest)], true
}

// skipsSecret reports whether a change belongs to a Kubernetes secret that no retention explicitly names. If so, it
// records that the history of these secrets is incomplete.
func (a *Archive) skipsSecret(key string, rev int64) bool {
	prefix, ok := secretsPrefix(key)
	if !ok || slices.ContainsFunc(a.retentions, func(r Retention) bool {
		return len(r.Prefix) >= len(prefix)-len("/") && strings.HasPrefix(key, r.Prefix)
	}) {
		return false
	}
	if k := *find(a.keepers, key); k.Keep > 0 && len(k.Prefix) < len(prefix) && len(a.keepers) < maxSecretRoots {
		k.Prefix = strings.Clone(prefix) // the key may be the memory of an iterator
		a.keepers = append(a.keepers, k)
		sortKeepers(a.keepers)
	}
	k := find(a.keepers, key)
	k.floor = max(k.floor, rev)
	return true
}
