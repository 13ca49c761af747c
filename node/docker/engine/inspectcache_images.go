package engine

import (
	"maps"
	"time"
)

// cachedImage is the image that a name had when it was last inspected.
type cachedImage struct {
	id          string
	inspectedAt time.Time
}

func (i cachedImage) isExpired() bool { return time.Since(i.inspectedAt) >= CacheTTL }

// imageID returns the cached ID of an image, or "". setImageID needs the generation.
func (c *inspectCache) imageID(name string) (id string, generation int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if cached := c.images[name]; c.listeners > 0 && !cached.isExpired() {
		id = cached.id
	}
	return id, c.imageEvents
}

// setImageID stores the result of an inspection, unless images have changed since it began.
func (c *inspectCache) setImageID(name, id string, generation int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.images, func(_ string, cached cachedImage) bool { return cached.isExpired() })
	if generation == c.imageEvents {
		c.images[name] = cachedImage{id: id, inspectedAt: time.Now()}
	}
}

// InvalidateImages forgets the IDs of all images.
func (c *inspectCache) InvalidateImages() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.imageEvents++
	clear(c.images)
}
