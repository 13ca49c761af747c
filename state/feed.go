package state

import (
	"context"
	"sort"
	"sync"
	"time"

	apiequality "k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// A ring keeps the newest changes of one kind. It follows these rules:
//
//   - It starts with room for ringStart changes, because most kinds seldom change. It doubles up to ringMin, and then
//     while its oldest change is younger than ringAge. So a watcher can disconnect for a minute. The watch cache of
//     kube-apiserver grows by the same rule.
//   - It keeps at most ringMin changes older than ringAge, because each one holds a superseded object in memory.
//   - It keeps at most ringAfterBurst changes older than burstAge. Readers that follow a burst need no more, and
//     16 Ki superseded Pods take 40 MB, scattered among live objects so that the memory is hard to reuse.
//   - It keeps no change older than ringMaxAge, which is how often Kubernetes compacts etcd. Otherwise a server would
//     grow for months, until even the kinds that seldom change had filled their rings.
const (
	ringStart      = 1 << 3
	ringMin        = 1 << 10
	ringAfterBurst = 8 << 10
	ringMax        = 16 << 10
	ringAge        = 75 * time.Second
	ringMaxAge     = 5 * time.Minute
	burstAge       = 10 * time.Second
)

// Change is one change of one object. Old is nil for a create, New is nil for a delete. Both are shared: never modify
// them.
type Change[T object.Object] struct {
	Version  Version
	Old, New T

	setStatus bool // see change
}

// StatusOnly reports whether the change touches nothing but the object's status. It relies on metadata.generation.
// Every spec change increments the generation, except for binding a Pod. For objects without a generation it returns
// false.
func (c Change[T]) StatusOnly() bool {
	var none T
	if any(c.Old) == any(none) || any(c.New) == any(none) || c.New.GetGeneration() == 0 {
		return false
	}
	return c.setStatus || object.WithoutBinding(c.Old, c.New) == nil &&
		apiequality.Semantic.DeepEqual(metaWithoutVersion(c.Old), metaWithoutVersion(c.New))
}

// metaWithoutVersion returns an object's metadata without the resourceVersion.
func metaWithoutVersion(o object.Object) metav1.ObjectMeta {
	meta := *o.(metav1.ObjectMetaAccessor).GetObjectMeta().(*metav1.ObjectMeta)
	meta.ResourceVersion = ""
	return meta
}

type change struct {
	version   Version
	old, new  object.Object
	setStatus bool // made by Txn.SetStatus, so StatusOnly need not compare the objects
}

type slot struct {
	change
	at time.Time
}

// ring holds all changes of one kind that are newer than floor.
type ring struct {
	mu    sync.RWMutex
	slots []slot // a circular buffer; n slots from start on are in use
	start int
	n     int
	floor Version // every later change is in the ring
	epoch int     // number of times that a snapshot has replaced the state
	// changed ends at the next change. Unlike a channel, a context can be awaited without a goroutine.
	changed context.Context
	signal  context.CancelFunc
}

func newRing() *ring {
	r := &ring{slots: make([]slot, ringStart)}
	r.changed, r.signal = context.WithCancel(context.Background())
	return r
}

// wakeReaders needs the write lock.
func (r *ring) wakeReaders() {
	r.signal()
	r.changed, r.signal = context.WithCancel(context.Background())
}

func (r *ring) append(changes []change, now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, c := range changes {
		if r.n == len(r.slots) {
			r.makeRoom(now)
		}
		r.slots[(r.start+r.n)%len(r.slots)] = slot{c, now}
		r.n++
	}
	r.dropOld(now)
	r.wakeReaders()
}

// compact drops old changes. Appending does the same, but there may be nothing to append for a long time.
func (r *ring) compact(now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.dropOld(now)
	if r.n == 0 && len(r.slots) > ringStart {
		r.slots, r.start = make([]slot, ringStart), 0
	}
}

func (r *ring) len() int {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.n
}

func (r *ring) dropOld(now time.Time) {
	for r.n > r.maxLen(now.Sub(r.at(0).at)) {
		r.dropOldest()
	}
}

// maxLen returns how many changes a ring may hold, given the age of its oldest change.
func (r *ring) maxLen(oldest time.Duration) int {
	switch {
	case oldest >= ringMaxAge:
		return 0
	case oldest >= ringAge:
		return ringMin
	case oldest >= burstAge:
		return ringAfterBurst
	}
	return ringMax
}

func (r *ring) makeRoom(now time.Time) {
	if len(r.slots) < r.maxLen(now.Sub(r.at(0).at)) {
		grown := make([]slot, 2*len(r.slots))
		for i := range r.n {
			grown[i] = r.slots[(r.start+i)%len(r.slots)]
		}
		r.slots, r.start = grown, 0
		return
	}
	r.dropOldest()
}

// dropOldest removes the oldest change.
func (r *ring) dropOldest() {
	oldest := r.at(0)
	r.floor = oldest.version
	*oldest = slot{}
	r.start = (r.start + 1) % len(r.slots)
	r.n--
}

// reset drops all changes, because a snapshot at the given version has replaced the state.
func (r *ring) reset(version Version) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.slots = make([]slot, ringStart)
	r.start = 0
	r.n = 0
	r.floor = version
	r.epoch++
	r.wakeReaders()
}

func (r *ring) at(i int) *slot { return &r.slots[(r.start+i)%len(r.slots)] }

// firstAfter returns the index of the first change after a version.
func (r *ring) firstAfter(v Version) int {
	return sort.Search(r.n, func(i int) bool { return r.at(i).version > v })
}

// Feed reads the changes of one kind in order. It has no goroutine and needs no closing. Only one goroutine at a time
// may use it.
type Feed[T object.Object] struct {
	ring  *ring
	after Version
	epoch int

	fromStored func(stored object.Object) object.Object // set only for a custom kind
}

// Changes returns a feed of the changes of T after a version: usually the version of the snapshot that the caller has
// listed.
func Changes[T object.Object](s *Store, after Version) *Feed[T] {
	return newFeed[T](s.rings[tableOf[T](s.schema)], after)
}

// ChangesOf is like Changes, for a kind that is known only at run time.
func ChangesOf(s *Store, kind object.Kind, after Version) *Feed[object.Object] {
	if kind.Custom {
		return changesOfCustom(s, kind, after)
	}
	return newFeed[object.Object](s.rings[s.schema.tableOfKind(kind)], after)
}

func newFeed[T object.Object](r *ring, after Version) *Feed[T] {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return &Feed[T]{ring: r, after: after, epoch: r.epoch}
}

// Next waits until there is at least one change, then fills buf in order of version and returns the number of changes.
// ErrCompacted means that the reader fell behind or the state was replaced: list again and follow a new feed.
func (f *Feed[T]) Next(ctx context.Context, buf []Change[T]) (int, error) {
	for {
		n, woken, err := f.read(buf)
		if n > 0 || err != nil {
			return n, err
		}
		select {
		case <-woken.Done():
		case <-ctx.Done():
			return 0, context.Cause(ctx)
		}
	}
}

// Poll is like Next but never blocks: it returns 0 if nothing is new.
func (f *Feed[T]) Poll(buf []Change[T]) (int, error) {
	n, _, err := f.read(buf)
	return n, err
}

// AfterChange calls do in a new goroutine as soon as Poll may have something to return, which can be immediately.
// stop is as in context.AfterFunc.
func (f *Feed[T]) AfterChange(do func()) (stop func() bool) {
	r := f.ring
	r.mu.RLock()
	defer r.mu.RUnlock()
	isCompacted := f.after < r.floor || f.epoch != r.epoch
	if isCompacted || r.firstAfter(f.after) < r.n {
		go do()
		return func() bool { return false }
	}
	return context.AfterFunc(r.changed, do)
}

func (f *Feed[T]) read(buf []Change[T]) (int, context.Context, error) {
	r := f.ring
	r.mu.RLock()
	defer r.mu.RUnlock()
	if f.after < r.floor || f.epoch != r.epoch {
		return 0, nil, ErrCompacted
	}
	n := 0
	for i := r.firstAfter(f.after); i < r.n && n < len(buf); i++ {
		c := r.at(i).change
		f.after = c.version
		if f.fromStored != nil {
			c = change{version: c.version, old: f.fromStored(c.old), new: f.fromStored(c.new)}
		}
		if c.old == nil && c.new == nil {
			continue // a change of another custom kind
		}
		buf[n] = Change[T]{Version: c.version, setStatus: c.setStatus}
		buf[n].Old, _ = c.old.(T)
		buf[n].New, _ = c.new.(T)
		n++
	}
	return n, r.changed, nil
}
