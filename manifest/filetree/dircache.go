package filetree

import (
	"github.com/mainstay-cluster/mainstay/manifest/cache"
	"github.com/mainstay-cluster/mainstay/manifest/limits"
)

// DirCache caches the entries of directories by content and path, so that unchanged ones are not read again.
type DirCache struct{ lists cache.Map[dirKey, []Entry] }

type dirKey struct{ id, path string }

// Get returns the cached entries of a directory.
func (c *DirCache) Get(dir Entry) ([]Entry, bool) { return c.lists.Get(dirKey{dir.ID, dir.Path}) }

// Put stores a directory's entries. The cache holds up to five times the largest allowed tree.
func (c *DirCache) Put(dir Entry, entries []Entry) {
	if dir.ID != "" {
		c.lists.Put(dirKey{dir.ID, dir.Path}, entries, len(entries)+1, 5*limits.Entries/2)
	}
}
