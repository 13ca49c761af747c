package load

import (
	"sync"

	"github.com/mainstay-cluster/mainstay/manifest/decode"
	"github.com/mainstay-cluster/mainstay/manifest/limits"
)

// manifestCache stores manifests by content, in two generations. When the young generation is full, it becomes the old
// generation. A hit in the old generation copies the manifest back into the young one. Each generation can hold the
// largest allowed tree.
type manifestCache struct {
	mu    sync.Mutex
	young map[string]*decode.Manifest // guarded by mu, like all fields below
	old   map[string]*decode.Manifest
	bytes int // the total cost of the entries in young
}

// get returns nil on a cache miss. The id "" always misses.
func (c *manifestCache) get(id string) *decode.Manifest {
	if id == "" {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if m := c.young[id]; m != nil {
		return m
	}
	m := c.old[id]
	if m != nil {
		c.add(id, m)
	}
	return m
}

func (c *manifestCache) put(id string, m *decode.Manifest) {
	if id == "" {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.add(id, m)
}

// add puts a manifest into the young generation. The caller must hold mu.
func (c *manifestCache) add(id string, m *decode.Manifest) {
	cost := entryBytes + len(m.Chunks)*partBytes
	if m.Chunks == nil { // otherwise the text is counted in the cache entries of the parts
		cost += m.Size + int(m.AliasBytes)
	}
	c.bytes += cost
	if c.bytes > maxCacheBytes || c.young == nil {
		c.old = c.young
		c.young = make(map[string]*decode.Manifest)
		c.bytes = cost
	}
	c.young[id] = m
}

const (
	// entryBytes is the overhead of an entry, in addition to its text.
	entryBytes = 256
	// partBytes is what each part of a large file adds to the cost of the file's own entry.
	partBytes = 16
	// maxCacheBytes is the cost of the largest tree, with an entry for each file and for each object in large files.
	maxCacheBytes = limits.TreeBytes + limits.Entries*entryBytes + limits.Objects*(entryBytes+partBytes)
)
