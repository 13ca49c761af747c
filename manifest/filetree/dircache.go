package filetree

import (
	"sync"

	"github.com/mainstay-cluster/mainstay/manifest/limits"
)

// DirCache caches the entries of directories by content and path, so that unchanged ones are not read again.
type DirCache struct {
	mu      sync.Mutex
	lists   map[dirKey][]Entry // guarded by mu
	entries int                // the total number of entries in lists
}

type dirKey struct{ id, path string }

// Get returns the cached entries of a directory.
func (c *DirCache) Get(dir Entry) ([]Entry, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	entries, ok := c.lists[dirKey{dir.ID, dir.Path}]
	return entries, ok
}

// Put stores a directory's entries. It first clears the cache if the cache has grown to five times the largest allowed
// tree. A walk refills the cache in milliseconds.
func (c *DirCache) Put(dir Entry, entries []Entry) {
	if dir.ID == "" {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.entries += len(entries) + 1
	if c.lists == nil || c.entries > 5*limits.Entries {
		c.lists, c.entries = make(map[dirKey][]Entry), len(entries)+1
	}
	c.lists[dirKey{dir.ID, dir.Path}] = entries
}
