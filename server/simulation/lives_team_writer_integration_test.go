//go:build integration

package simulation

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/node/runtime"
	"github.com/mainstay-cluster/mainstay/node/wal/pgdata/pgdatatest"
)

// writeInterval is odd, so that no write coincides with a copy.
const writeInterval = 41*time.Second + 37*time.Microsecond

// writer commits rows to the shop's database while its container runs. It fails the test if the container starts on
// other rows than it had, unless a step expects that.
type writer struct {
	t       *testing.T
	cluster *lifeCluster

	mu        sync.Mutex // guards the rest
	node      string
	pod       types.UID
	db        *pgdatatest.Database // nil before the first start
	versions  []dataVersion        // in the order of their times
	isWaiting bool                 // for a start on earlier rows
	replaced  dataVersion          // what the last such start has found
}

// dataVersion is what the database had from a time on.
type dataVersion struct {
	from time.Time
	rows string
	db   pgdatatest.Database
}

func (w *writer) start(node string, cfg runtime.ContainerConfig) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.node, w.pod = node, cfg.Pod.UID
	volume, ok := cfg.Volumes["data"]
	if !ok { // it restarts on the same volume
		return
	}
	dir := filepath.Join(w.cluster.nodes[node].volumes, volume.Name, "pgdata")
	if w.db == nil {
		w.db = pgdatatest.New(w.t, dir)
		w.record()
		return
	}
	rows, last := pgdatatest.Rows(w.t, dir), w.versions[len(w.versions)-1]
	i := slices.IndexFunc(w.versions, func(v dataVersion) bool { return v.rows == rows })
	isReplaced := w.isWaiting && dir != w.db.Dir
	if i < 0 || rows != last.rows && !isReplaced {
		w.t.Errorf("at %s, the database starts with the rows %q, want %q (P13)", presentTime(), rows, last.rows)
		w.pod = ""
		return
	}
	w.db = new(w.versions[i].db)
	w.db.Dir = dir
	if w.record(); isReplaced {
		w.isWaiting, w.replaced = false, w.versions[len(w.versions)-1]
	}
}

// record adds a version. The caller holds mu.
func (w *writer) record() {
	w.versions = append(w.versions, dataVersion{time.Now(), pgdatatest.Rows(w.t, w.db.Dir), *w.db})
}

func (w *writer) run(ctx context.Context) error {
	for backoff.Sleep(ctx, writeInterval) {
		w.mu.Lock()
		node, pod := w.node, w.pod
		w.mu.Unlock()
		if node != "" && isRunningOn(w.cluster.nodes[node], pod) {
			w.write()
		}
	}
	return nil
}

// write commits until there is a new row. One that crosses a page cannot be read.
func (w *writer) write() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for before := w.versions[len(w.versions)-1].rows; pgdatatest.Rows(w.t, w.db.Dir) == before; {
		w.db.Commit(fmt.Sprint(len(w.versions)))
	}
	w.record()
}

// leaveDump puts a file beside the data directory, as people do.
func (w *writer) leaveDump() {
	w.mu.Lock()
	defer w.mu.Unlock()
	must(w.t, os.WriteFile(filepath.Join(filepath.Dir(w.db.Dir), "dump.sql"), []byte(presentTime()), 0o600))
}

// expectReplacement lets the database start once on a volume with earlier rows. The result waits for that start.
func (w *writer) expectReplacement() (found func() (dataVersion, bool)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.isWaiting = true
	return func() (dataVersion, bool) {
		w.mu.Lock()
		defer w.mu.Unlock()
		return w.replaced, !w.isWaiting
	}
}

// at returns the version that the database had at a time.
func (w *writer) at(t time.Time) (found dataVersion) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, v := range w.versions {
		if !v.from.After(t) {
			found = v
		}
	}
	return found
}

// lastReplacement returns when the data last went back to earlier rows, or the zero time.
func (w *writer) lastReplacement() time.Time {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.replaced.from
}
