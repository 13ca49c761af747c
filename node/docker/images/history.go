package images

import (
	"errors"
	"io/fs"
	"log/slog"
	"maps"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/atomicfile"
)

// pullHistoryFile is the file in the data directory that records which images Mainstay has pulled. The engine cannot
// label a pulled image, so without this record Mainstay could not tell its own images from images that somebody else
// pulled.
const pullHistoryFile = "images.json"

// pullRecord is the record of an image that was not on the engine before Mainstay pulled it.
type pullRecord struct {
	Names  []string  `json:"names"` // references that Mainstay pulled; see shortName
	Pulled time.Time `json:"pulled"`
	Used   time.Time `json:"used"`
}

// pullHistory holds the content of pullHistoryFile. It is safe for concurrent use.
type pullHistory struct {
	path   string
	log    *slog.Logger
	saving sync.Mutex // only one goroutine writes the file at a time

	mu      sync.Mutex
	images  map[string]pullRecord // by ID; guarded by mu
	changed bool                  // the file is out of date; guarded by mu
}

// loadPullHistory reads the record. If the file is missing or damaged, no image counts as Mainstay's own.
func loadPullHistory(dir string, log *slog.Logger) *pullHistory {
	p := &pullHistory{path: filepath.Join(dir, pullHistoryFile), log: log, images: map[string]pullRecord{}}
	var images map[string]pullRecord
	err := atomicfile.ReadJSON(p.path, &images)
	switch {
	case err == nil:
		maps.Copy(p.images, images)
	case !errors.Is(err, fs.ErrNotExist):
		log.Warn("cannot read the list of pulled images; they will not be garbage collected",
			"file", p.path, "err", err)
	}
	return p
}

// Add records a pull. before holds the names of every image that the engine had before the pull, by ID.
func (p *pullHistory) Add(id, name string, before map[string][]string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	names, existed := before[id]
	image, ours := p.images[id]
	if existed && !ours || slices.Contains(names, name) || slices.Contains(image.Names, name) {
		return
	}
	image.Names = append(slices.Clone(image.Names), name)
	image.Pulled = time.Now()
	image.Used = image.Pulled
	p.images[id] = image
	p.changed = true
}

// MarkUsed records that a Pod needs an image now.
func (p *pullHistory) MarkUsed(id string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if image, ours := p.images[id]; ours {
		image.Used = time.Now()
		p.images[id] = image
		p.changed = true
	}
}

// has reports whether Mainstay has pulled an image.
func (p *pullHistory) has(id string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	_, ours := p.images[id]
	return ours
}

// all returns the records by ID.
func (p *pullHistory) all() map[string]pullRecord {
	p.mu.Lock()
	defer p.mu.Unlock()
	return maps.Clone(p.images)
}

// forget drops the records of the images that were gone at a given time. If such an image reappears, somebody else may
// have pulled it.
func (p *pullHistory) forget(at time.Time, gone func(id string) bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for id, image := range p.images {
		if image.Pulled.Before(at) && gone(id) {
			delete(p.images, id)
			p.changed = true
		}
	}
}

// Save writes the file if it is out of date. If that fails, for example on a full disk, the next call tries again.
func (p *pullHistory) Save() {
	p.saving.Lock()
	defer p.saving.Unlock()
	p.mu.Lock()
	images, changed := maps.Clone(p.images), p.changed
	p.changed = false
	p.mu.Unlock()
	if !changed {
		return
	}
	if err := atomicfile.WriteJSON(p.path, images); err != nil {
		p.log.Warn("cannot write the list of pulled images", "file", p.path, "err", err)
		p.mu.Lock()
		defer p.mu.Unlock()
		p.changed = true
	}
}
