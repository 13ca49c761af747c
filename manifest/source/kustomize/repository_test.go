package kustomize

import (
	"sync"
	"sync/atomic"
	"testing"

	"github.com/mainstay-cluster/mainstay/manifest/filetree"
	"github.com/mainstay-cluster/mainstay/manifest/source"
)

// One load empties the full cache while another finds its file there. The second must not take the file for empty.
func TestKustomizationIsFoundWhileCacheIsCleared(t *testing.T) {
	var s Source
	tree := filetree.Files(map[string][]byte{"kustomization.yaml": []byte("resources: []\n")}, "")
	files := source.NewRepository(tree, new(filetree.DirCache))
	repo := s.newRepository(&source.Scope{Repository: files}, files)
	file := filetree.Entry{Path: "kustomization.yaml", ID: "id"}

	var done atomic.Bool
	var emptier sync.WaitGroup
	emptier.Go(func() {
		for !done.Load() {
			s.cache.Put("other", nil, 1, 0)
		}
	})
	defer emptier.Wait()
	defer done.Store(true)
	for i := range 10_000 {
		if k, err := repo.kustomization(t.Context(), file); err != nil || k == nil {
			t.Fatalf("look-up %d: kustomization = %v, error = %v; want a kustomization", i, k, err)
		}
	}
}
