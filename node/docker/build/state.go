package build

import (
	"errors"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/mainstay-cluster/mainstay/internal/atomicfile"
	"github.com/mainstay-cluster/mainstay/node/buildkit"
)

// buildStateFile, in the data directory, holds a buildState.
const buildStateFile = "builds.json"

// imageContent is what the API of containerd's image store reveals only by exporting the whole image.
type imageContent struct {
	Digest string               `json:"digest"`          // of the configuration
	Blobs  []ocispec.Descriptor `json:"blobs,omitempty"` // of the layers; nil if they are not known yet
}

// buildState remembers which part of the build cache is ours, and what images contain. Without it, that part is left to
// the engine, and images are exported again. It is safe for concurrent use.
type buildState struct {
	path string
	log  *slog.Logger

	mu   sync.Mutex
	data struct { // guarded by mu
		Cache  buildkit.Cache          `json:"cache,omitzero"`
		Images map[string]imageContent `json:"images,omitempty"` // by ID
	}
}

func loadBuildState(dir string, log *slog.Logger) *buildState {
	s := &buildState{path: filepath.Join(dir, buildStateFile), log: log}
	if err := atomicfile.ReadJSON(s.path, &s.data); err != nil && !errors.Is(err, fs.ErrNotExist) {
		log.Warn("cannot read the list of build cache records; they will not be pruned", "file", s.path, "err", err)
	}
	if s.data.Images == nil {
		s.data.Images = map[string]imageContent{}
	}
	return s
}

// update changes the data, and writes the file. If that fails, the next update tries again.
func (s *buildState) update(change func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change()
	if err := atomicfile.WriteJSON(s.path, s.data); err != nil {
		s.log.Warn("cannot write the list of build cache records", "file", s.path, "err", err)
	}
}

func (s *buildState) remove() error {
	if err := os.Remove(s.path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

func (s *buildState) beginBuild(now time.Time) {
	s.update(func() { s.data.Cache.Periods = append(s.data.Cache.Periods, buildkit.Period{Start: now}) })
}

func (s *buildState) endBuild(now time.Time) {
	s.update(func() { s.data.Cache.Periods[len(s.data.Cache.Periods)-1].End = now })
}

func (s *buildState) cache() buildkit.Cache {
	s.mu.Lock()
	defer s.mu.Unlock()
	return buildkit.Cache{IDs: s.data.Cache.IDs, Periods: slices.Clone(s.data.Cache.Periods)}
}

func (s *buildState) setCache(cache buildkit.Cache) { s.update(func() { s.data.Cache = cache }) }

func (s *buildState) image(id string) imageContent {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.data.Images[id]
}

func (s *buildState) setImage(id string, content imageContent) {
	s.update(func() { s.data.Images[id] = content })
}

func (s *buildState) imageIDs() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Keys(s.data.Images))
}

func (s *buildState) forgetImages(ids []string) {
	if len(ids) == 0 {
		return
	}
	s.update(func() {
		for _, id := range ids {
			delete(s.data.Images, id)
		}
	})
}
