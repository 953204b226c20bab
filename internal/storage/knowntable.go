package storage

// KnownTable reports whether a key belongs to one of the tables in keys.go. It is used to check rows that
// were received from another member.
func KnownTable(key []byte) bool {
	if len(key) < 2 {
		return false
	}
	switch key[0] {
	case tableAuthor, tableChange, tableDeletion, tableLarge, tableLease, tableMeta, tableMember, tableRecord,
		tableReplaced, tableRevision, tableRole, tableUser:
		return true
	}
	return false
}
