package load

import (
	"sync"
	"sync/atomic"
	"testing"
)

// One load empties the full cache while another finds its file there. The second must not take the file for empty.
func TestAKustomizationIsFoundWhileTheCacheIsEmptied(t *testing.T) {
	var l Loader
	repo := l.repository(Files(nil, ""))
	file := Entry{Path: "kustomization.yaml", ID: "id"}
	repo.texts[file.Path] = []byte("resources: []\n")

	var done atomic.Bool
	var emptier sync.WaitGroup
	emptier.Go(func() {
		for !done.Load() {
			l.kustomizations.mu.Lock()
			l.kustomizations.known = nil
			l.kustomizations.mu.Unlock()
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
