package load

import (
	"sync"

	"github.com/mainstay-cluster/mainstay/manifest/cache"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
	"github.com/mainstay-cluster/mainstay/manifest/limits"
)

// manifestCache stores manifests by content. Each generation can hold the largest allowed tree.
type manifestCache struct {
	byID cache.Map[string, *decode.Manifest]

	mu          sync.Mutex
	largestTree int // the cost of the largest tree that was loaded; guarded by mu
}

// get returns nil on a cache miss. The id "" always misses.
func (c *manifestCache) get(id string) *decode.Manifest {
	m, _ := c.byID.Get(id)
	return m
}

func (c *manifestCache) put(id string, m *decode.Manifest) {
	if id == "" {
		return
	}
	cost := entryBytes + len(m.Chunks)*partBytes
	if m.Chunks == nil { // otherwise the text is counted in the cache entries of the parts
		cost += m.Size + int(m.AliasBytes)
	}
	c.byID.Put(id, m, cost, maxCacheBytes)
}

// trim ends a load. It limits the cache to a few trees, so that a small cluster does not keep thousands of old commits.
func (c *manifestCache) trim(loaded []*decode.Manifest) {
	cost := 0
	for _, m := range loaded {
		if m != nil {
			cost += entryBytes + m.Size + int(m.AliasBytes) + len(m.Chunks)*(entryBytes+partBytes)
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.largestTree = max(c.largestTree, cost)
	c.byID.Trim(max(minCacheBytes, cachedTrees*c.largestTree))
}

const (
	// cachedTrees leaves room in each generation for the trees of pull requests and rollbacks.
	cachedTrees = 4
	// minCacheBytes is small, because a decoded manifest takes many times the memory of its text.
	minCacheBytes = 256 << 10
	// entryBytes is the overhead of an entry, in addition to its text.
	entryBytes = 256
	// partBytes is what each part of a large file adds to the cost of the file's own entry.
	partBytes = 16
	// maxCacheBytes is the cost of the largest tree, with an entry for each file and for each object in large files.
	maxCacheBytes = limits.TreeBytes + limits.Entries*entryBytes + limits.Objects*(entryBytes+partBytes)
)
