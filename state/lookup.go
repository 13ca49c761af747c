package state

import "github.com/mainstay-cluster/mainstay/internal/object"

// GetAll returns the object for each key, or nil if there is none. Keys may be in any order. If they are sorted in the
// same order as List, neighboring objects cost a fraction of a Get each.
func GetAll(r Reader, kind object.Kind, keys []Key) []object.Object {
	s := keySearch{keys: keys, found: make([]object.Object, len(keys))}
	rows := rowsOf(r.table(r.getSchema().tableOfKind(kind)))
	for s.next < len(keys) {
		s.skipped = 0
		from := s.next
		rows.AscendGreaterOrEqual(row{key: keys[from]}, s.visit)
		if s.next == from { // the key is after the last row
			s.next++
		}
	}
	return s.found
}

// keySearch looks up keys, beginning with keys[next].
type keySearch struct {
	keys    []Key
	found   []object.Object
	next    int
	skipped int // rows visited since the last one that matched a key
}

// visit compares a row with the next keys. It reports whether the scan should continue with the next row.
func (s *keySearch) visit(r row) bool {
	for s.next < len(s.keys) {
		switch order := r.key.Compare(s.keys[s.next]); {
		case order < 0:
			s.skipped++
			return s.skipped <= maxSkippedRows
		case order == 0:
			s.found[s.next], s.skipped = r.obj, 0
		}
		s.next++
		if s.next < len(s.keys) && s.keys[s.next].Compare(s.keys[s.next-1]) < 0 {
			return false // the next key is before this row
		}
	}
	return false
}
