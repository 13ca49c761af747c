// Package logarchive keeps the logs of deleted Pods on a node, within the limits of package podlog. Each Pod has one
// file. Files are not synced, because that would slow down rollouts: a power cut may lose the newest ones.
// Start at Archive.Save. Builds keeps the output of builds.
package logarchive

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net/url"
	"os"
	"path/filepath"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/podlog"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

const (
	// Dir is the archive's directory, below the agent's own.
	Dir = "logs"
	// DefaultSize holds several logs as long as the engine keeps them, or those of a hundred Pods in a crash loop.
	DefaultSize = 256 << 20 // bytes
	// pruneInterval is how long the file of an expired Pod may stay on the disk.
	pruneInterval = 10 * time.Minute
)

// Archive holds the logs of deleted Pods. A nil Archive keeps nothing. Safe for concurrent use.
type Archive struct {
	dir   string
	limit int64 // bytes
	log   *slog.Logger
	long  chan longLogs // waiting to be read by Run

	mu    sync.Mutex
	files map[types.UID]header // guarded by mu
}

// Open returns the archive in the agent's directory. It keeps at most limit bytes. It deletes files that are damaged.
func Open(agentDir string, limit int64, log *slog.Logger) *Archive {
	a := &Archive{
		dir:   filepath.Join(agentDir, Dir),
		limit: limit,
		log:   log,
		long:  make(chan longLogs, maxWaitingPods),
		files: map[types.UID]header{},
	}
	entries, err := os.ReadDir(a.dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		log.Warn("cannot read the logs of deleted Pods", "err", err)
	}
	for _, entry := range entries {
		path := filepath.Join(a.dir, entry.Name())
		if h, err := readHeader(path); err == nil && path == a.path(h.Pod.UID) {
			a.files[h.Pod.UID] = h
		} else {
			a.removeFile(path)
		}
	}
	a.prune(limit)
	return a
}

func (a *Archive) path(uid types.UID) string {
	return filepath.Join(a.dir, url.PathEscape(string(uid))+".log")
}

// Run completes long logs and deletes expired ones, until ctx is done.
func (a *Archive) Run(ctx context.Context) error {
	if a == nil {
		return nil
	}
	prune := time.NewTicker(pruneInterval)
	defer prune.Stop()
	for {
		select {
		case logs := <-a.long:
			if err := a.complete(ctx, logs); err != nil && ctx.Err() == nil {
				a.log.Warn("keeping only the end of a deleted Pod's logs", "pod", logs.pod.Name, "err", err)
			}
		case <-prune.C:
			a.prune(a.limit)
		case <-ctx.Done():
			for len(a.long) > 0 {
				(<-a.long).close()
			}
			return nil
		}
	}
}

// Save saves the logs of a Pod's stopped containers, which are given newest first. It keeps the logs that it can read
// before ctx ends. Of a long one it saves only the end, because a successor may be waiting, and leaves the rest to Run.
// It does nothing if the Pod is saved already, because its containers may be partly removed by now.
func (a *Archive) Save(
	ctx context.Context, rt runtime.LogReader, pod podlog.Pod, containers []runtime.Container,
) error {
	if a == nil || a.limit <= 0 || len(containers) == 0 || a.Has(pod.UID) {
		return nil
	}
	tails, readErr := collect(ctx, rt, pod, containers)
	if len(tails) == 0 {
		return readErr
	}
	var sections []content
	for _, t := range tails {
		sections = append(sections, t.content())
	}
	if err := a.store(pod, sections); err != nil {
		return fmt.Errorf("save logs: %w", err)
	}
	a.openLong(ctx, rt, pod, tails)
	return readErr
}

// store writes or replaces the file of a Pod.
func (a *Archive) store(pod podlog.Pod, sections []content) error {
	temporary, h, err := writeFile(a.dir, pod, sections)
	if err != nil {
		return err
	}
	a.mu.Lock()
	if err = os.Rename(temporary, a.path(pod.UID)); err == nil {
		a.files[pod.UID] = h
	}
	a.mu.Unlock()
	a.removeFile(temporary)
	a.prune(a.limit)
	return err
}

// Has reports whether the archive has the logs of a Pod.
func (a *Archive) Has(uid types.UID) bool {
	_, ok := a.header(uid)
	return ok
}

func (a *Archive) header(uid types.UID) (header, bool) {
	if a == nil {
		return header{}, false
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	h, ok := a.files[uid]
	return h, ok && !h.Pod.Expired(time.Now())
}

// Pods lists the Pods in the archive, in no order.
func (a *Archive) Pods() (pods []podlog.Pod) {
	if a == nil {
		return nil
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.podsLocked()
}

func (a *Archive) podsLocked() (pods []podlog.Pod) {
	for _, h := range a.files {
		pods = append(pods, h.Pod)
	}
	return pods
}

// Remove deletes the logs of a Pod, if there are any.
func (a *Archive) Remove(uid types.UID) {
	if !a.Has(uid) {
		return
	}
	a.mu.Lock()
	delete(a.files, uid)
	a.mu.Unlock()
	a.removeFile(a.path(uid))
}

// Clear deletes all logs.
func (a *Archive) Clear() {
	if a != nil {
		a.prune(0)
	}
}

// prune deletes expired logs, and then others until at most limit bytes are left.
func (a *Archive) prune(limit int64) {
	a.mu.Lock()
	// A minimum size bounds the number of files.
	size := func(p podlog.Pod) int64 { return max(a.files[p.UID].fileSize(), a.limit/podlog.MaxPodsPerNode) }
	excess := podlog.Excess(a.podsLocked(), size, limit, time.Now())
	for _, p := range excess {
		delete(a.files, p.UID)
	}
	a.mu.Unlock()
	for _, p := range excess {
		a.removeFile(a.path(p.UID))
	}
}

func (a *Archive) removeFile(path string) {
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		a.log.Warn("cannot delete the logs of a deleted Pod", "err", err)
	}
}
