package state

import (
	"fmt"
	"hash/crc64"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// mutationDetector detects changes to objects that are shared and must not change. Apply's goroutine and the caller of
// DetectMutations use it, never at the same time.
type mutationDetector struct {
	hashes map[object.Object]uint64 // by stored object, compared by pointer
	report func(error)
}

var hashTable = crc64.MakeTable(crc64.ECMA)

// DetectMutations makes a new store remember a hash of each object that it stores. When an object is replaced and its
// hash has changed, it calls report: some code has changed a shared object instead of a copy. This costs one encoding
// per write and is meant for tests. The returned function checks all current objects. Call it after the last write.
func DetectMutations(s *Store, report func(error)) (check func()) {
	s.mutations = &mutationDetector{hashes: map[object.Object]uint64{}, report: report}
	for _, t := range s.View().tables {
		rowsOf(t).Ascend(func(r row) bool { s.mutations.remember(r.obj); return true })
	}
	return func() {
		for o := range s.mutations.hashes {
			s.mutations.verify(o)
		}
	}
}

// observe checks the objects that one entry replaced and remembers the new ones.
func (d *mutationDetector) observe(changes []change) {
	if d == nil {
		return
	}
	for _, c := range changes {
		if c.old != nil {
			d.verify(c.old)
			delete(d.hashes, c.old)
		}
		if c.new != nil {
			d.remember(c.new)
		}
	}
}

func (d *mutationDetector) remember(o object.Object) { d.hashes[o] = hashOf(o) }

func (d *mutationDetector) verify(o object.Object) {
	if hash, known := d.hashes[o]; known && hash != hashOf(o) {
		d.report(fmt.Errorf("%T %s was changed after it was stored: copy an object before changing it", o, KeyOf(o)))
	}
}

func hashOf(o object.Object) uint64 {
	b, err := marshal(o)
	if err != nil {
		panic(fmt.Sprintf("state: %T %s was stored and cannot be encoded: %v", o, KeyOf(o), err))
	}
	return crc64.Checksum(b, hashTable)
}
