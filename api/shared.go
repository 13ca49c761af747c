package api

import (
	"sync"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// A generation of shared encodings ends after sharedAge or with maxShared bytes, and is kept for one more. The time is
// short because a Table's cells contain ages.
const (
	sharedAge = 2 * time.Second
	maxShared = 8 << 20
)

// sharedKey identifies the encoding of a change. It has everything in which two watchers' events may differ.
type sharedKey struct {
	version state.Version
	kind    schema.GroupVersionKind
	form    form
	include metav1.IncludeObjectPolicy
	whole   bool // see sight.whole
	gone    bool // the event has the object from before the change
}

// sharedEncodings encodes each change once for all watchers that want it in the same form. The zero value is ready to
// use.
type sharedEncodings struct {
	mu           sync.Mutex
	young, older map[sharedKey]func() ([]byte, error) // guarded by mu
	size         int                                  // bytes in young; guarded by mu
	aging        bool                                 // a timer will call age; guarded by mu
}

// of returns the result of encode, which only the first caller with a key runs. The bytes must not be modified.
func (s *sharedEncodings) of(key sharedKey, encode func() ([]byte, error)) ([]byte, error) {
	s.mu.Lock()
	once := s.young[key]
	if once == nil {
		once = s.older[key]
	}
	if once == nil {
		once = s.add(key, encode)
	}
	s.mu.Unlock()
	return once()
}

// add makes an entry that is encoded on first use. The caller holds s.mu.
func (s *sharedEncodings) add(key sharedKey, encode func() ([]byte, error)) func() ([]byte, error) {
	if s.young == nil {
		s.young = map[sharedKey]func() ([]byte, error){}
	}
	if !s.aging {
		s.aging = true
		time.AfterFunc(sharedAge, s.age)
	}
	s.young[key] = sync.OnceValues(func() ([]byte, error) {
		body, err := encode()
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.size += len(body); s.size > maxShared {
			s.turnOver()
		}
		return body, err
	})
	return s.young[key]
}

func (s *sharedEncodings) age() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.turnOver()
	if s.aging = s.older != nil; s.aging {
		time.AfterFunc(sharedAge, s.age)
	}
}

// turnOver starts a new generation. The caller holds s.mu.
func (s *sharedEncodings) turnOver() {
	s.older, s.young = s.young, nil
	s.size = 0
}

// encodeChange encodes the visible object of a change. If gone, obj is from before the change, and gets its version.
func (s *watcher) encodeChange(version state.Version, obj object.Object, gone bool) ([]byte, error) {
	key := sharedKey{
		version: version,
		kind:    s.kind.GroupVersionKind,
		form:    s.form,
		include: s.include,
		whole:   s.sight.whole,
		gone:    gone,
	}
	e, count := s.encoder, s.api.metrics.encoded
	encode := func() ([]byte, error) {
		count.Inc()
		if gone {
			obj = obj.DeepCopyObject().(object.Object)
			obj.SetResourceVersion(formatVersion(version))
		}
		return e.one(obj)
	}
	if _, ok := s.source.(converted); !ok {
		return encode() // one version may stand for several changes
	}
	return s.api.shared.of(key, encode)
}
