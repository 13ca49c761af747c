package load

import (
	"github.com/mainstay-cluster/mainstay/manifest/cache"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
	"github.com/mainstay-cluster/mainstay/manifest/limits"
)

// manifestCache stores manifests by content. Each generation can hold the largest allowed tree.
type manifestCache struct {
	byID cache.Map[string, *decode.Manifest]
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

const (
	// entryBytes is the overhead of an entry, in addition to its text.
	entryBytes = 256
	// partBytes is what each part of a large file adds to the cost of the file's own entry.
	partBytes = 16
	// maxCacheBytes is the cost of the largest tree, with an entry for each file and for each object in large files.
	maxCacheBytes = limits.TreeBytes + limits.Entries*entryBytes + limits.Objects*(entryBytes+partBytes)
)
