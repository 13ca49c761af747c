// Package keyedmutex provides a mutex for each key. Different keys never block each other.
package keyedmutex

import (
	"context"
	"sync"
)

// Map provides a mutex for each key. The mutex exists only while a goroutine holds it. The zero value is ready to use.
type Map struct {
	mu    sync.Mutex
	locks map[string]chan struct{} // closed at unlock; guarded by mu
}

// Lock locks the mutex of a key and returns the function that unlocks it.
func (k *Map) Lock(key string) (unlock func()) {
	unlock, _ = k.LockContext(context.Background(), key)
	return unlock
}

// LockContext is like Lock, but stops waiting when ctx is done.
func (k *Map) LockContext(ctx context.Context, key string) (unlock func(), err error) {
	for {
		unlock, released := k.acquire(key)
		if unlock != nil {
			return unlock, nil
		}
		select {
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		case <-released:
		}
	}
}

// TryLock is like Lock, but does not wait.
func (k *Map) TryLock(key string) (unlock func(), free bool) {
	unlock, _ = k.acquire(key)
	return unlock, unlock != nil
}

// acquire locks a free key. If the key is held, it instead returns a channel that is closed when the holder unlocks it.
func (k *Map) acquire(key string) (unlock func(), released <-chan struct{}) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if released, held := k.locks[key]; held {
		return nil, released
	}
	if k.locks == nil {
		k.locks = map[string]chan struct{}{}
	}
	k.locks[key] = make(chan struct{})
	return func() {
		k.mu.Lock()
		defer k.mu.Unlock()
		close(k.locks[key])
		delete(k.locks, key)
	}, nil
}
