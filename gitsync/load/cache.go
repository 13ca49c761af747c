package load

import (
	"crypto/sha256"
	"encoding/hex"
	"path"
	"sync"
)

// cache stores manifests by content, in two generations. When the young generation is full, it replaces the old one. A
// hit in the old generation copies the manifest back into the young one. Each generation can hold the largest allowed
// tree.
type cache struct {
	mu    sync.Mutex
	young map[string]*manifest // guarded by mu, like all fields below
	old   map[string]*manifest
	bytes int // the total cost of the entries in young
}

// get returns nil on a cache miss. The id "" always misses.
func (c *cache) get(id string) *manifest {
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

func (c *cache) put(id string, m *manifest) {
	if id == "" {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.add(id, m)
}

// add puts a manifest into the young generation. The caller must hold mu.
func (c *cache) add(id string, m *manifest) {
	cost := entryBytes + len(m.parts)*partBytes
	if m.parts == nil { // parts have entries of their own, which count their text
		cost += m.size
	}
	if c.bytes += cost; c.bytes > maxCacheBytes || c.young == nil {
		c.old = c.young
		c.young = make(map[string]*manifest)
		c.bytes = cost
	}
	c.young[id] = m
}

const (
	// entryBytes is the cost of an entry besides its text.
	entryBytes = 256
	// partBytes is what each part of a large file adds to the cost of the file's own entry.
	partBytes = 16
	// maxCacheBytes is the cost of the largest tree, with an entry for each file and for each object in large files.
	maxCacheBytes = maxTreeBytes + maxEntries*entryBytes + maxObjects*(entryBytes+partBytes)
)

// cacheID returns the key of a manifest in the cache: the id of its content, with the part of the file's name that
// decides how it is read. It returns "" if the content's id is not known.
func cacheID(name, content string) string {
	if content == "" {
		return ""
	}
	if toolFile(name) != "" {
		return content + "\x00" + path.Base(name)
	}
	return content + "\x00" + ending(name)
}

// contentID computes a content id for files whose Entry has none.
func contentID(data []byte) string {
	sum := sha256.Sum256(data)
	return hex.EncodeToString(sum[:])
}
