// Package cache keeps results from one load to the next, within a limit. Start at Map.
package cache

import (
	"sync"
	"time"
)

// maxAge ends a generation that is not full. The limits are made for the largest repository, so a small one would
// otherwise keep the results of many thousand commits.
const maxAge = 24 * time.Hour

// Map stores values in two generations. When the young one is full or a day old, it becomes the old one. A hit in the
// old one copies the value back. The zero value is ready to use. It is safe for concurrent use.
type Map[K comparable, V any] struct {
	mu         sync.Mutex
	young, old map[K]entry[V] // guarded by mu, like the other fields
	cost       int            // of the entries in young
	limit      int
	since      time.Time // when young began
}

type entry[V any] struct {
	value V
	cost  int
}

// Get returns a value, and whether there is one.
func (m *Map[K, V]) Get(key K) (V, bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if e, ok := m.young[key]; ok {
		return e.value, true
	}
	e, ok := m.old[key]
	if ok {
		m.add(key, e)
	}
	return e.value, ok
}

// Put stores a value. limit is the total cost that each generation may have.
func (m *Map[K, V]) Put(key K, value V, cost, limit int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.limit = limit
	m.add(key, entry[V]{value, cost})
}

// Trim starts a new generation if the young one costs more than limit, which may be far below the limit of Put.
func (m *Map[K, V]) Trim(limit int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.cost > limit {
		m.rotate()
	}
}

func (m *Map[K, V]) add(key K, e entry[V]) {
	if m.cost+e.cost > m.limit || time.Since(m.since) > maxAge {
		m.rotate()
	}
	m.cost += e.cost
	m.young[key] = e
}

func (m *Map[K, V]) rotate() {
	m.old, m.young = m.young, map[K]entry[V]{}
	m.cost, m.since = 0, time.Now()
}
