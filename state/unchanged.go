package state

import "github.com/mainstay-cluster/mainstay/object"

// Unchanged reports whether two snapshots are known to have the same objects of type T. It takes constant time. It may
// return false although the objects are equal, so use it only to avoid work.
func Unchanged[T object.Object](a, b *Snapshot) bool {
	i := tableOf[T](a.schema)
	return a.tables[i] == b.tables[i]
}
