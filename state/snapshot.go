package state

import (
	"iter"
	"sync"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// Snapshot is the whole state at one version. It is immutable and safe to share. Taking one takes constant time.
type Snapshot struct {
	Version Version // version of the newest change
	Index   uint64  // index of the last applied log entry; use it only to wait for a newer state

	schema *Schema
	tables []*table
	staged staging // the staged parts of an unfinished transaction
}

// Reader is a *Snapshot or a *Txn. Reads from a *Txn see the transaction's own writes.
type Reader interface {
	get(table int, k Key) (row, bool)
	table(i int) *table
	getSchema() *Schema
}

func (s *Snapshot) get(i int, k Key) (row, bool) { return s.tables[i].get(k) }
func (s *Snapshot) table(i int) *table           { return s.tables[i] }
func (s *Snapshot) getSchema() *Schema           { return s.schema }

// Get returns the object with key k. It is shared: copy it before you change it.
func Get[T object.Object](r Reader, k Key) (T, bool) {
	found, ok := r.get(tableOf[T](r.getSchema()), k)
	obj, _ := found.obj.(T)
	return obj, ok
}

// List yields the objects of a namespace, or of all namespaces if it is "", ordered by namespace and name.
func List[T object.Object](r Reader, namespace string) iter.Seq[T] {
	// List and ListBy only return a function, so that they are inlined. Then a loop over them allocates nothing.
	return func(yield func(T) bool) {
		r.table(tableOf[T](r.getSchema())).list(namespace, func(o object.Object) bool { return yield(o.(T)) })
	}
}

// ListBy yields the objects that ix finds by value, ordered by namespace and name.
func ListBy[T object.Object](r Reader, ix Index[T], value string) iter.Seq[T] {
	return func(yield func(T) bool) {
		r.table(tableOf[T](r.getSchema())).listBy(ix.name, value, func(o object.Object) bool { return yield(o.(T)) })
	}
}

// Len returns the number of objects of a kind.
func Len[T object.Object](r Reader) int { return r.table(tableOf[T](r.getSchema())).len() }

// ObjectCount returns the number of objects of all kinds.
func (s *Snapshot) ObjectCount() int {
	n := 0
	for _, t := range s.tables {
		n += t.len()
	}
	return n
}

// WithVersion returns the same state at a later version v, as if a store had reached v by itself. Objects keep their
// versions. The staged parts of an unfinished transaction are dropped. It panics if v is older than the snapshot.
func (s *Snapshot) WithVersion(v Version) *Snapshot {
	if v < s.Version {
		panic("state: the store version cannot decrease")
	}
	later := *s
	later.Version, later.staged = v, staging{}
	return &later
}

// Unchanged reports whether two snapshots are known to have the same objects of type T. It takes constant time. It may
// return false although the objects are equal, so use it only to avoid work.
func Unchanged[T object.Object](a, b *Snapshot) bool {
	i := tableOf[T](a.schema)
	return a.tables[i] == b.tables[i]
}

// LenKind is like Len, for a kind that is known only at run time.
func LenKind(r Reader, kind object.Kind) int {
	return r.table(r.getSchema().tableOfKind(kind)).len()
}

// GetKind is like Get, for a kind that is known only at run time.
func GetKind(r Reader, kind object.Kind, k Key) (object.Object, bool) {
	if kind.Custom {
		return getCustom(r, kind, k)
	}
	found, ok := r.get(r.getSchema().tableOfKind(kind), k)
	return found.obj, ok
}

// ListKind is like List, for a kind that is known only at run time.
func ListKind(r Reader, kind object.Kind, namespace string) iter.Seq[object.Object] {
	if kind.Custom {
		return listCustom(r, kind, namespace)
	}
	t := r.table(r.getSchema().tableOfKind(kind))
	return func(yield func(object.Object) bool) { t.list(namespace, yield) }
}

// HasKind reports whether the schema contains this kind.
func HasKind(r Reader, kind object.Kind) bool {
	if kind.Custom {
		kind = object.KindFor[*object.CustomObject]()
	}
	_, ok := r.getSchema().byGVK[kind.GroupVersionKind]
	return ok
}

func (t *table) list(namespace string, yield func(object.Object) bool) {
	rowsOf(t).AscendGreaterOrEqual(row{key: Key{Namespace: namespace}}, func(r row) bool {
		if namespace != "" && r.key.Namespace != namespace {
			return false
		}
		return yield(r.obj)
	})
}

const (
	// minKeyBatch and maxKeyBatch are the smallest and the largest number of keys read from an index at a time.
	// Starting small keeps it cheap to take only the first object.
	minKeyBatch, maxKeyBatch = 4, 256
	// maxSkippedRows is how many rows a scan skips on its way to the next key before it gives up and looks the key up.
	// A look-up costs as much as skipping a hundred rows. But a longer scan seldom pays off: objects with the same
	// owner are mostly adjacent, and objects on the same node are far apart.
	maxSkippedRows = 4
)

// keyBuffers holds buffers for listBy. Controllers list the objects they own whenever one changes, so allocating a
// buffer each time would be expensive.
var keyBuffers = sync.Pool{New: func() any { return new([maxKeyBatch]Key) }}

func (t *table) listBy(index, value string, yield func(object.Object) bool) {
	ix := indexOf(t, index)
	if ix.Len() == 0 {
		return
	}
	from, more := indexRow{value: value}, true
	buffer := keyBuffers.Get().(*[maxKeyBatch]Key)
	defer keyBuffers.Put(buffer)
	keys := buffer[:0]
	for n := minKeyBatch; more; n = min(4*n, maxKeyBatch) {
		keys, more = keys[:0], false
		ix.AscendGreaterOrEqual(from, func(ir indexRow) bool {
			if ir.value != value {
				return false
			}
			more = len(keys) == n
			if more {
				from = ir
				return false
			}
			keys = append(keys, ir.key)
			return true
		})
		if !t.yieldObjects(keys, yield) {
			return
		}
	}
}

// yieldObjects yields the objects with the given keys, which must be in order. It reports whether the consumer wants
// more.
func (t *table) yieldObjects(keys []Key, yield func(object.Object) bool) bool {
	wantsMore := true
	for len(keys) > 0 && wantsMore {
		before, skipped := len(keys), 0
		rowsOf(t).AscendGreaterOrEqual(row{key: keys[0]}, func(r row) bool {
			if r.key != keys[0] {
				skipped++
				return skipped <= maxSkippedRows && len(keys) < before
			}
			keys, skipped = keys[1:], 0
			wantsMore = yield(r.obj)
			return wantsMore && len(keys) > 0
		})
		if len(keys) == before {
			panic("state: an index of " + t.spec.kind.Kind + " names " + keys[0].String() + ", which does not exist")
		}
	}
	return wantsMore
}
