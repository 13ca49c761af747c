package state

import (
	"slices"
	"strings"

	"k8s.io/utils/third_party/forked/golang/btree"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// degree is the degree of the B-trees: a tree node holds up to 31 rows. With more rows a write copies more; with fewer
// a look-up descends further.
const degree = 16

// row is one stored object.
type row struct {
	key     Key
	version Version
	obj     object.Object
}

// indexRow refers to an object by key, not by pointer. So an index changes only when the indexed value does.
type indexRow struct {
	value string
	key   Key
}

func lessRow(a, b row) bool { return a.key.Compare(b.key) < 0 }

func lessIndexRow(a, b indexRow) bool {
	if c := strings.Compare(a.value, b.value); c != 0 {
		return c < 0
	}
	return a.key.Compare(b.key) < 0
}

// table holds the objects of one kind and their indexes. A table in a published snapshot is never written; fork it
// first.
//
// No field or method of a table has the type of a B-tree. Otherwise, the compiler would instantiate the B-tree again in
// every package that imports this one, which would be a quarter of all the code that it generates for Mainstay.
type table struct {
	spec    *tableSpec
	rows    any   // a *rowTree
	indexes []any // an *indexTree for each index of the spec
}

type (
	rowTree   = btree.BTree[row]
	indexTree = btree.BTree[indexRow]
)

func rowsOf(t *table) *rowTree { return t.rows.(*rowTree) }

func indexOf(t *table, name string) *indexTree {
	for i, spec := range t.spec.indexes {
		if spec.name == name {
			return t.indexes[i].(*indexTree)
		}
	}
	panic("state: index " + name + " of " + t.spec.kind.Kind + " is not in the schema")
}

func newTable(spec *tableSpec) *table {
	t := &table{spec: spec, rows: btree.New(degree, lessRow)}
	for range spec.indexes {
		t.indexes = append(t.indexes, btree.New(degree, lessIndexRow))
	}
	return t
}

// fork returns a writable copy in constant time: both copies share their tree nodes until one writes to them. It is
// safe to call concurrently on a published table. btree's Clone writes to its receiver, so forkTree clones a copy of
// the tree's header.
func (t *table) fork() *table {
	f := &table{spec: t.spec, rows: forkTree(rowsOf(t)), indexes: make([]any, len(t.indexes))}
	for i, ix := range t.indexes {
		f.indexes[i] = forkTree(ix.(*indexTree))
	}
	return f
}

func forkTree[T any](tree *btree.BTree[T]) *btree.BTree[T] {
	header := *tree
	return header.Clone()
}

// len is not inlined, because that would take the B-tree to other packages.
//
//go:noinline
func (t *table) len() int { return rowsOf(t).Len() }

func (t *table) get(k Key) (row, bool) { return rowsOf(t).Get(row{key: k}) }

// put stores r, updates the indexes, and returns the object that it replaced, or nil.
func (t *table) put(r row) object.Object {
	old, _ := rowsOf(t).ReplaceOrInsert(r)
	t.reindex(r.key, old.obj, r.obj)
	return old.obj
}

func (t *table) remove(k Key) object.Object {
	old, _ := rowsOf(t).Delete(row{key: k})
	t.reindex(k, old.obj, nil)
	return old.obj
}

func (t *table) reindex(k Key, old, new object.Object) {
	for i, spec := range t.spec.indexes {
		var before, after []string
		if old != nil {
			before = spec.keys(old)
		}
		if new != nil {
			after = spec.keys(new)
		}
		if slices.Equal(before, after) {
			continue
		}
		index := t.indexes[i].(*indexTree)
		for _, value := range before {
			index.Delete(indexRow{value, k})
		}
		for _, value := range after {
			index.ReplaceOrInsert(indexRow{value, k})
		}
	}
}
