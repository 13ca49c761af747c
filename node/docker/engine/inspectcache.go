package engine

import (
	"os"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// CacheTTL is how long a cached inspection of a running container is valid while events are followed. If events are not
// followed, such an inspection is never reused. An inspection of an exited container is valid until its next start.
const CacheTTL = 30 * time.Second

// SandboxCacheTTL replaces CacheTTL for sandboxes. They have no limits to restore, and one that restarts without an
// event loses its address, which each list reads anyway.
const SandboxCacheTTL = 5 * time.Minute

// inspectCache caches the engine's responses. Any entry may be dropped at any time.
type inspectCache struct {
	mu           sync.Mutex             // guards the fields below
	listeners    int                    // number of active Events streams
	entries      map[string]*cacheEntry // by container ID
	sandboxes    map[types.UID]string   // container IDs by Pod; nil until Pods was called
	inherited    map[string]bool        // containers that only inherited their labels, as of the previous list
	inheritedNow map[string]bool        // likewise, as of the current list
	images       map[string]cachedImage // by name
	imageEvents  int                    // number of calls of InvalidateImages
}

// cacheEntry is what is known of one container.
type cacheEntry struct {
	generation  int  // number of events so far
	starting    int  // number of running calls that start the container
	signaled    bool // the engine has sent it a signal
	spec        StoredSpec
	cgroup      string            // the container's cgroup directory; "" if not known yet
	netNS       os.FileInfo       // a sandbox's network namespace; nil if not known yet
	dataPaths   map[string]string // see runtime.Container; nil if not known yet
	valid       bool              // details may be used
	listed      runtime.State     // the state in the list when details were read
	details     runtime.Container // result of the last inspection
	inspectedAt time.Time         // when details were read
}

func newInspectCache() *inspectCache {
	return &inspectCache{
		entries:      map[string]*cacheEntry{},
		inheritedNow: map[string]bool{},
		images:       map[string]cachedImage{},
	}
}

// entry returns the entry of a container, and creates it if necessary. The caller holds mu.
func (c *inspectCache) entry(id string) *cacheEntry {
	e := c.entries[id]
	if e == nil {
		e = &cacheEntry{}
		c.entries[id] = e
	}
	return e
}

// spec returns what setSpec has stored, or the zero value.
func (c *inspectCache) spec(id string) StoredSpec {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.entry(id).spec
}

func (c *inspectCache) setSpec(id string, spec StoredSpec) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.entry(id).spec = spec
}

// Details returns the cached inspection of a container, and whether it is still valid.
func (c *inspectCache) Details(id string, listed runtime.State, ttl time.Duration) (runtime.Container, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	e := c.entries[id]
	if e == nil || e.listed != listed {
		return runtime.Container{}, false
	}
	isRestarting := e.starting > 0 && e.details.State == runtime.Exited // an inspection would block
	if !e.valid && !isRestarting {
		return runtime.Container{}, false
	}
	switch e.details.State {
	case runtime.Exited:
		return e.details, true
	case runtime.Created: // a failed start causes no event
		return runtime.Container{}, false
	default:
		return e.details, c.listeners > 0 && time.Since(e.inspectedAt) < ttl
	}
}

// Cgroup returns the directory of the container's cgroup, or "" if SetCgroup was not called.
func (c *inspectCache) Cgroup(id string) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	if e := c.entries[id]; e != nil {
		return e.cgroup
	}
	return ""
}

func (c *inspectCache) SetCgroup(id, group string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.entry(id).cgroup = group
}

// DataPaths returns what SetDataPaths has stored, or nil.
func (c *inspectCache) DataPaths(id string) map[string]string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.entry(id).dataPaths
}

func (c *inspectCache) SetDataPaths(id string, paths map[string]string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.entry(id).dataPaths = paths
}

// NetNS returns the network namespace of a sandbox, or nil if SetNetNS was not called.
func (c *inspectCache) NetNS(id string) os.FileInfo {
	c.mu.Lock()
	defer c.mu.Unlock()
	if e := c.entries[id]; e != nil {
		return e.netNS
	}
	return nil
}

func (c *inspectCache) SetNetNS(id string, ns os.FileInfo) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.entry(id).netNS = ns
}

// MarkSignaled records that the engine has sent a container a signal. Only an event tells; an inspection does not.
func (c *inspectCache) MarkSignaled(id string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.entry(id).signaled = true
}

func (c *inspectCache) ClearSignaled(id string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.entry(id).signaled = false
}

func (c *inspectCache) WasSignaled(id string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	e := c.entries[id]
	return e != nil && e.signaled
}

// MarkStarting marks a container as being started until the returned function is called. Meanwhile the engine does not
// respond to inspections of that container.
func (c *inspectCache) MarkStarting(id string) func() {
	c.mu.Lock()
	defer c.mu.Unlock()
	e := c.entry(id)
	e.starting++
	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		e.starting--
	}
}

func (c *inspectCache) IsStarting(id string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	e := c.entries[id]
	return e != nil && e.starting > 0
}

// Generation returns a number that changes with each event of the container. Get the number before an inspection and
// pass it to SetDetails. If an event arrived in between, SetDetails drops the inspection as stale.
func (c *inspectCache) Generation(id string) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.entry(id).generation
}

func (c *inspectCache) SetDetails(id string, generation int, listed runtime.State, details runtime.Container) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if e := c.entry(id); e.generation == generation {
		e.valid = true
		e.listed = listed
		e.details = details
		e.inspectedAt = time.Now()
	}
}

// Invalidate drops the cached details of a container. It is called for each event of that container.
func (c *inspectCache) Invalidate(id string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	e := c.entry(id)
	e.generation++
	e.valid = false
}

// FollowEvents marks events as being followed until the returned function is called. It invalidates all details,
// because events may have been missed while nobody followed them.
func (c *inspectCache) FollowEvents() func() {
	c.InvalidateImages()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.listeners++
	for _, e := range c.entries {
		e.generation++
		e.valid = false
	}
	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.listeners--
	}
}

func (c *inspectCache) followsEvents() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.listeners > 0
}

// markInherited records a container that only inherited its labels, and reports whether the container was not recorded
// before.
func (c *inspectCache) markInherited(id string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	isNew := !c.inherited[id] && !c.inheritedNow[id]
	c.inheritedNow[id] = true
	return isNew
}

// Retain evicts all containers that are not among these ids, except those that are being started.
func (c *inspectCache) Retain(ids map[string]bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for id, e := range c.entries {
		if !ids[id] && e.starting == 0 {
			delete(c.entries, id)
		}
	}
	c.inherited, c.inheritedNow = c.inheritedNow, map[string]bool{}
	if c.sandboxes == nil {
		c.sandboxes = map[types.UID]string{}
	}
	for uid, id := range c.sandboxes {
		if !ids[id] {
			delete(c.sandboxes, uid)
		}
	}
}

// Sandbox returns the ID of the Pod's sandbox, or "" if it has none. listed is false until the containers were listed
// for the first time.
func (c *inspectCache) Sandbox(uid types.UID) (id string, listed bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.sandboxes[uid], c.sandboxes != nil
}

// HasPod reports whether the last list contained a container of the Pod.
func (c *inspectCache) HasPod(uid types.UID) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, e := range c.entries {
		if e.spec.Pod != nil && e.spec.Pod.UID == uid {
			return true
		}
	}
	return false
}

// SetSandbox stores the ID of the Pod's sandbox; "" means that it has none.
func (c *inspectCache) SetSandbox(uid types.UID, id string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if id == "" {
		delete(c.sandboxes, uid)
	} else if c.sandboxes != nil {
		c.sandboxes[uid] = id
	}
}

// Inspections returns when each container was last inspected, by its ID.
func (c *inspectCache) Inspections() map[string]time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	times := map[string]time.Time{}
	for id, entry := range c.entries {
		times[id] = entry.inspectedAt
	}
	return times
}
