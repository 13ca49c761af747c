package docker

import (
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// trustFor is how long a cached inspection of a running container is valid while events are followed. Without events it
// is not valid at all. An inspection of an exited container is always valid, because that does not change any more.
const trustFor = 30 * time.Second

// memory caches the engine's responses. Everything in it can be lost at any time.
type memory struct {
	mu        sync.Mutex           // guards all fields
	listeners int                  // number of active Events streams
	entries   map[string]*entry    // by container ID
	sandboxes map[types.UID]string // container IDs by Pod; nil until Pods was called
	copies    map[string]bool      // containers that only inherited their labels, as of the previous list
	copiesNow map[string]bool      // the same as of the current list
}

// entry is what is known of one container.
type entry struct {
	generation int // number of events so far
	starting   int // number of running calls that start the container
	pod        *corev1.Pod
	group      string            // the directory of its control group; "" if not known yet
	valid      bool              // details may be used
	listed     runtime.State     // the state in the list when details were read
	details    runtime.Container // from an inspection
	read       time.Time         // when details were read
}

func newMemory() *memory { return &memory{entries: map[string]*entry{}, copiesNow: map[string]bool{}} }

// entry returns the entry of a container, which it adds if it is missing. The caller holds mu.
func (m *memory) entry(id string) *entry {
	e := m.entries[id]
	if e == nil {
		e = &entry{}
		m.entries[id] = e
	}
	return e
}

// pod returns the container's Pod. It is decoded only once, because labels never change.
func (m *memory) pod(id string, decode func() *corev1.Pod) *corev1.Pod {
	m.mu.Lock()
	defer m.mu.Unlock()
	e := m.entry(id)
	if e.pod == nil {
		e.pod = decode()
	}
	return e.pod
}

// details returns the cached inspection of a container, and whether it is still valid.
func (m *memory) details(id string, listed runtime.State, now time.Time) (runtime.Container, bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	e := m.entries[id]
	if e == nil || !e.valid || e.listed != listed {
		return runtime.Container{}, false
	}
	switch e.details.State {
	case runtime.Exited:
		return e.details, true
	case runtime.Created: // a failed start causes no event
		return runtime.Container{}, false
	default:
		return e.details, m.listeners > 0 && now.Sub(e.read) < trustFor
	}
}

// group returns the directory of the container's control group, or "" if setGroup was not called.
func (m *memory) group(id string) string {
	m.mu.Lock()
	defer m.mu.Unlock()
	if e := m.entries[id]; e != nil {
		return e.group
	}
	return ""
}

func (m *memory) setGroup(id, group string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.entry(id).group = group
}

// start marks a container as being started until the returned function is called. Meanwhile the engine does not answer
// inspections of it.
func (m *memory) start(id string) func() {
	m.mu.Lock()
	defer m.mu.Unlock()
	e := m.entry(id)
	e.starting++
	return func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		e.starting--
	}
}

func (m *memory) isStarting(id string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	e := m.entries[id]
	return e != nil && e.starting > 0
}

// generation returns a number that changes with each event of the container. Get it before an inspection and pass it to
// setDetails, which then drops an inspection that an event has made out of date.
func (m *memory) generation(id string) int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.entry(id).generation
}

func (m *memory) setDetails(id string, generation int, listed runtime.State, details runtime.Container) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if e := m.entry(id); e.generation == generation {
		e.valid = true
		e.listed = listed
		e.details = details
		e.read = time.Now()
	}
}

// forget invalidates the details of a container. It is called for each of its events.
func (m *memory) forget(id string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	e := m.entry(id)
	e.generation++
	e.valid = false
}

// listen marks events as being followed until the returned function is called. It invalidates all details, because
// events were missed before.
func (m *memory) listen() func() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.listeners++
	for _, e := range m.entries {
		e.generation++
		e.valid = false
	}
	return func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.listeners--
	}
}

// noteCopy notes a container that only inherited its labels, and reports whether it is a new one.
func (m *memory) noteCopy(id string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	isNew := !m.copies[id] && !m.copiesNow[id]
	m.copiesNow[id] = true
	return isNew
}

// keep evicts all containers that are not among these ids, except those that are being started.
func (m *memory) keep(ids map[string]bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for id, e := range m.entries {
		if !ids[id] && e.starting == 0 {
			delete(m.entries, id)
		}
	}
	m.copies, m.copiesNow = m.copiesNow, map[string]bool{}
	if m.sandboxes == nil {
		m.sandboxes = map[types.UID]string{}
	}
	for uid, id := range m.sandboxes {
		if !ids[id] {
			delete(m.sandboxes, uid)
		}
	}
}

// sandbox returns the ID of the Pod's sandbox, or "" if it has none. looked is false until the containers were listed
// for the first time.
func (m *memory) sandbox(uid types.UID) (id string, looked bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.sandboxes[uid], m.sandboxes != nil
}

// has reports whether the last list contained a container of the Pod.
func (m *memory) has(uid types.UID) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, e := range m.entries {
		if e.pod != nil && e.pod.UID == uid {
			return true
		}
	}
	return false
}

// setSandbox stores the ID of the Pod's sandbox; "" means that it has none.
func (m *memory) setSandbox(uid types.UID, id string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.sandboxes == nil || id == "" && m.sandboxes[uid] == "" {
		return
	}
	if id == "" {
		delete(m.sandboxes, uid)
		return
	}
	m.sandboxes[uid] = id
}
