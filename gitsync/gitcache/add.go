package gitcache

import (
	"io"
	"slices"

	"github.com/go-git/go-git/v5/plumbing"

	"github.com/mainstay-cluster/mainstay/gitsync/gitpack"
)

const (
	// maxPacks limits the number of packs, because each object lookup searches them one by one.
	maxPacks = 50
	// minGarbageBytes is how much garbage any cache may have. So a small repository keeps its earlier commits, which an
	// upgrade and a new leader can use.
	minGarbageBytes = 1 << 20
)

// Add stores a pack that a host has sent for the commits in tips, and then repacks the cache if that is due. The error
// is ErrTooLarge if those commits do not fit.
func (c *Cache) Add(pack io.Reader, tips []plumbing.Hash) error {
	err := c.replacePacks(len(c.files), func(w io.Writer) error {
		size, err := io.Copy(w, io.LimitReader(pack, c.config.Limit+1))
		if size > c.config.Limit {
			return ErrTooLarge
		}
		return err
	})
	if err != nil {
		return err
	}
	if c.config.Keep != nil {
		isMissing := func(hash plumbing.Hash) bool { return !c.objects.Has(hash) }
		tips = slices.Concat(tips, slices.DeleteFunc(c.config.Keep(), isMissing))
	}
	if err := c.setTips(slices.Concat(tips, c.tips)); err != nil {
		return err
	}
	switch {
	case c.size() > c.config.Limit:
		return c.shrink(tips)
	case !c.needsRepack():
		return nil
	case c.config.Shallow:
		return c.repack(tips)
	}
	return c.repack(c.tips)
}

func (c *Cache) size() int64 { return gitpack.TotalSize(c.objects.Packs) }

// needsRepack reports whether there are too many packs, or whether the cache has grown by half since its first one.
func (c *Cache) needsRepack() bool {
	first := c.objects.Packs[0].Size()
	return len(c.objects.Packs) > maxPacks || c.size()-first > max(first/2, minGarbageBytes)
}

// repack merges the newest packs. If much of the cache is not reachable from tips, it collects the garbage instead.
func (c *Cache) repack(tips []plumbing.Hash) error {
	live, err := c.reachable(tips)
	if err != nil {
		return err
	}
	liveBytes := c.objects.PackedSize(live)
	if c.size()-liveBytes > max(liveBytes/4, minGarbageBytes) {
		return c.keepOnly(tips, live)
	}
	keep := gitpack.MergeFrom(c.objects.Packs)
	var merged []plumbing.Hash
	for _, p := range c.objects.Packs[keep:] {
		merged = append(merged, p.Hashes()...)
	}
	return c.rewrite(keep, merged)
}

// shrink makes room in a full cache. If tips alone are too large, it empties the cache, as a new one could not fetch
// them either.
func (c *Cache) shrink(tips []plumbing.Hash) error {
	live, err := c.reachable(tips)
	if err != nil {
		return err
	}
	if c.objects.PackedSize(live) <= c.config.Limit {
		return c.keepOnly(tips, live)
	}
	if err := c.deletePacks(0); err != nil {
		return err
	}
	c.tips = nil
	return ErrTooLarge
}

// reachable returns the objects of tips. Unless the cache is shallow, that includes their history.
func (c *Cache) reachable(tips []plumbing.Hash) ([]plumbing.Hash, error) {
	selection := gitpack.Selection{Wants: tips, Shallow: map[plumbing.Hash]bool{}}
	for _, hash := range tips {
		selection.Shallow[hash] = c.config.Shallow
	}
	return c.objects.Select(selection)
}

// keepOnly replaces all packs with one that has the objects of tips.
func (c *Cache) keepOnly(tips, live []plumbing.Hash) error {
	if err := c.rewrite(0, live); err != nil {
		return err
	}
	return c.setTips(tips)
}

// rewrite keeps the oldest packs, and replaces the others with a pack of objects.
func (c *Cache) rewrite(keep int, objects []plumbing.Hash) error {
	return c.replacePacks(keep, func(w io.Writer) error {
		return c.objects.WriteThinPack(w, objects, c.objects.Packs[:keep], nil)
	})
}
