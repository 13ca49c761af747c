package resources

import (
	"sync"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/mainstay-cluster/mainstay/apiserver/auth"
	"github.com/mainstay-cluster/mainstay/apiserver/replica"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// The cache is rotated after watchCacheAge, or once it holds maxWatchCacheBytes. The previous generation is kept until
// the next rotation. The age is short because a Table's cells contain ages.
const (
	watchCacheAge      = 2 * time.Second
	maxWatchCacheBytes = 8 << 20
)

// watchCacheKey identifies the encoding of a change. It includes everything that can make two watchers' events differ.
type watchCacheKey struct {
	version    state.Version
	kind       schema.GroupVersionKind
	format     format
	include    metav1.IncludeObjectPolicy
	unredacted bool // see auth.VisibilityFilter.Unredacted
	hasOutput  bool // see auth.HasContainerOutput
	deleted    bool // the event has the object from before the change
}

// watchCache encodes each change once for all watchers that want it in the same format. The zero value is ready to use.
type watchCache struct {
	mu                sync.Mutex
	current, previous map[watchCacheKey]func() ([]byte, error) // guarded by mu
	size              int                                      // bytes in current; guarded by mu
	timerSet          bool                                     // a timer will call expire; guarded by mu
}

// get returns the result of encode, which runs only once per key. The bytes must not be modified.
func (s *watchCache) get(key watchCacheKey, encode func() ([]byte, error)) ([]byte, error) {
	s.mu.Lock()
	once := s.current[key]
	if once == nil {
		once = s.previous[key]
	}
	if once == nil {
		once = s.add(key, encode)
	}
	s.mu.Unlock()
	return once()
}

// add creates an entry that is encoded on first use. The caller holds s.mu.
func (s *watchCache) add(key watchCacheKey, encode func() ([]byte, error)) func() ([]byte, error) {
	if s.current == nil {
		s.current = map[watchCacheKey]func() ([]byte, error){}
	}
	if !s.timerSet {
		s.timerSet = true
		time.AfterFunc(watchCacheAge, s.expire)
	}
	s.current[key] = sync.OnceValues(func() ([]byte, error) {
		body, err := encode()
		s.mu.Lock()
		defer s.mu.Unlock()
		s.size += len(body)
		if s.size > maxWatchCacheBytes {
			s.rotate()
		}
		return body, err
	})
	return s.current[key]
}

func (s *watchCache) expire() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.rotate()
	s.timerSet = s.previous != nil
	if s.timerSet {
		time.AfterFunc(watchCacheAge, s.expire)
	}
}

// rotate starts a new generation. The caller holds s.mu.
func (s *watchCache) rotate() {
	s.previous, s.current = s.current, nil
	s.size = 0
}

// encodeChange encodes the visible object of a change. If deleted, obj is from before the change, and is given the
// change's version.
func (s *watcher) encodeChange(version state.Version, obj object.Object, deleted bool) ([]byte, error) {
	key := watchCacheKey{
		version:    version,
		kind:       s.kind.GroupVersionKind,
		format:     s.format,
		include:    s.include,
		unredacted: s.visibility.Unredacted,
		hasOutput:  auth.HasContainerOutput(obj),
		deleted:    deleted,
	}
	e, count := s.encoder, s.handler.ChangesEncoded
	encode := func() ([]byte, error) {
		count.Inc()
		if deleted {
			obj = obj.DeepCopyObject().(object.Object)
			obj.SetResourceVersion(replica.FormatVersion(version))
		}
		return e.encodeObject(obj)
	}
	if s.visibility.Revealed {
		return encode() // other watchers may not see the same values
	}
	if _, ok := s.source.(convertedSource); !ok {
		return encode() // one version may stand for several changes
	}
	return s.handler.watchCache.get(key, encode)
}
