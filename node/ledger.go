package node

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/durable"
)

const (
	// ledgerFile is the file in the data directory that stores the ledger.
	ledgerFile = "pressure.json"
	// aheadKept is how long an image that was pulled for a rollout is protected if no Pod comes to use it. Servers do
	// not say when a rollout is abandoned. If one takes longer, they ask for the image again before they stop a Pod.
	aheadKept = 24 * time.Hour
)

// ledger holds what the agent must remember across a restart, because neither the engine nor a server may know it:
// which Pods it has evicted, and which images wait for a rollout. It is safe for concurrent use.
type ledger struct {
	path string // "" keeps it in memory only
	log  *slog.Logger
	wake chan struct{} // capacity 1: the file is out of date

	mu      sync.Mutex
	evicted map[types.UID]evictionOrder // guarded by mu
	ahead   map[string]time.Time        // when a server last asked for each image; guarded by mu
}

// storedLedger is the content of ledgerFile.
type storedLedger struct {
	Evicted map[types.UID]evictionOrder `json:"evicted,omitempty"`
	Ahead   map[string]time.Time        `json:"ahead,omitempty"`
}

// loadLedger returns the ledger in a data directory, or an empty one if there is none.
func loadLedger(dir string, log *slog.Logger) *ledger {
	l := &ledger{
		log:     log,
		wake:    make(chan struct{}, 1),
		evicted: map[types.UID]evictionOrder{},
		ahead:   map[string]time.Time{},
	}
	if dir == "" {
		return l
	}
	l.path = filepath.Join(dir, ledgerFile)
	var stored storedLedger
	raw, err := os.ReadFile(l.path)
	if err == nil {
		err = json.Unmarshal(raw, &stored)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		log.Warn("the record of evicted Pods cannot be read; they may start again", "file", l.path, "err", err)
		return l
	}
	maps.Copy(l.evicted, stored.Evicted)
	maps.Copy(l.ahead, stored.Ahead)
	return l
}

// evict records an eviction.
func (l *ledger) evict(uid types.UID, order evictionOrder) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.evicted[uid] = order
	nudge(l.wake)
}

// eviction returns how a Pod was evicted. The order is zero if it was not.
func (l *ledger) eviction(uid types.UID) evictionOrder {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.evicted[uid]
}

// forget drops the evictions of the Pods for which gone returns true.
func (l *ledger) forget(gone func(types.UID) bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for uid := range l.evicted {
		if gone(uid) {
			delete(l.evicted, uid)
			nudge(l.wake)
		}
	}
}

// expect records that a server has asked for images because Pods will need them.
func (l *ledger) expect(images []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.expire()
	for _, image := range images {
		l.ahead[image] = time.Now()
		nudge(l.wake)
	}
}

// arrive records that a Pod with these images has arrived. From now on the Pod protects them.
func (l *ledger) arrive(images []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, image := range images {
		if _, expected := l.ahead[image]; expected {
			delete(l.ahead, image)
			nudge(l.wake)
		}
	}
}

// expected returns the images that wait for a rollout.
func (l *ledger) expected() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.expire()
	return slices.Collect(maps.Keys(l.ahead))
}

// expire drops the images that have waited too long. The caller holds mu.
func (l *ledger) expire() {
	maps.DeleteFunc(l.ahead, func(_ string, asked time.Time) bool { return time.Since(asked) > aheadKept })
}

// run writes the file after each change until ctx ends. Nobody waits for it, so a full or slow disk delays no eviction.
func (l *ledger) run(ctx context.Context) error {
	var retry <-chan time.Time // nil unless the last write failed
	for ctx.Err() == nil {
		select {
		case <-l.wake:
		case <-retry:
		case <-ctx.Done():
			if retry == nil && len(l.wake) == 0 {
				return nil
			}
		}
		err := l.save()
		if err != nil && retry == nil {
			l.log.Warn("the record of evicted Pods cannot be written; trying again", "file", l.path, "err", err)
		}
		if retry = nil; err != nil {
			retry = time.After(nodeEvery)
		}
	}
	return nil
}

func (l *ledger) save() error {
	if l.path == "" {
		return nil
	}
	l.mu.Lock()
	raw, err := json.Marshal(storedLedger{Evicted: l.evicted, Ahead: l.ahead})
	l.mu.Unlock()
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(l.path), 0o700); err != nil {
		return err
	}
	return durable.ReplaceFile(l.path, raw)
}
