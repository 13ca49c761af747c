// Package keyedmutex provides a mutex for each key. Different keys never block each other.
package keyedmutex

import "sync"

// Map provides a mutex for each key. The mutex exists only while a goroutine holds it or waits for it.
type Map struct {
	mu    sync.Mutex
	locks map[string]*keyLock
}

type keyLock struct {
	sync.Mutex
	users int // goroutines that hold it or wait for it
}

// Lock locks the mutex of a key and returns the function that unlocks it.
func (k *Map) Lock(key string) func() {
	k.mu.Lock()
	if k.locks == nil {
		k.locks = map[string]*keyLock{}
	}
	l := k.locks[key]
	if l == nil {
		l = &keyLock{}
		k.locks[key] = l
	}
	l.users++
	k.mu.Unlock()
	l.Lock()
	return func() {
		l.Unlock()
		k.mu.Lock()
		defer k.mu.Unlock()
		l.users--
		if l.users == 0 {
			delete(k.locks, key)
		}
	}
}
