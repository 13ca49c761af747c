// Package checkpoint keeps what an agent must remember across a restart in one file. Start at Load.
package checkpoint

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"maps"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/atomicfile"
	"github.com/mainstay-cluster/mainstay/internal/wakeup"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

const (
	// FileName is the file in the data directory that stores the checkpoint.
	FileName = "pressure.json"
	// prePulledImageTTL is how long an image that was pulled for a rollout is protected if no Pod uses it.
	// Servers do not say when a rollout is abandoned. If a rollout takes longer, the servers ask for the image again
	// before they stop a Pod.
	prePulledImageTTL = 24 * time.Hour
)

// File holds what the agent must remember across a restart, because the engine and the servers may not know it:
// which Pods the agent has evicted, which containers it has stopped for a copy, which one-shot containers have
// completed, which Pods Fallback must not restart, and which images were pre-pulled for a rollout. It is safe for
// concurrent use.
type File struct {
	path string // if "", the checkpoint is kept only in memory
	log  *slog.Logger
	wake wakeup.Signal // the file is out of date

	mu          sync.Mutex
	evicted     map[types.UID]Eviction          // guarded by mu
	stopped     map[types.UID][]string          // keys of instances; guarded by mu
	completed   map[types.UID][]string          // keys of instances; guarded by mu
	completions map[types.UID][]Completion      // the newest of each container; guarded by mu
	held        map[types.UID]bool              // see Hold; guarded by mu
	prePulled   map[string]time.Time            // when a server last asked for each image; guarded by mu
	nameOwners  map[string]types.NamespacedName // see ReserveNames; guarded by mu
}

// Data is the content of FileName.
type Data struct {
	Evicted     map[types.UID]Eviction          `json:"evicted,omitempty"`
	Stopped     map[types.UID][]string          `json:"stoppedForCopy,omitempty"`
	Completed   map[types.UID][]string          `json:"completed,omitempty"`
	Completions map[types.UID][]Completion      `json:"completions,omitempty"`
	Held        map[types.UID]bool              `json:"held,omitempty"`
	PrePulled   map[string]time.Time            `json:"ahead,omitempty"`
	NameOwners  map[string]types.NamespacedName `json:"nameOwners,omitempty"`
}

// Load returns the checkpoint in a data directory, or an empty one if there is none.
func Load(dir string, log *slog.Logger) *File {
	c := &File{
		log:         log,
		wake:        wakeup.New(),
		evicted:     map[types.UID]Eviction{},
		stopped:     map[types.UID][]string{},
		completed:   map[types.UID][]string{},
		completions: map[types.UID][]Completion{},
		held:        map[types.UID]bool{},
		prePulled:   map[string]time.Time{},
	}
	if dir == "" {
		return c
	}
	c.path = filepath.Join(dir, FileName)
	var stored Data
	err := atomicfile.ReadJSON(c.path, &stored)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		log.Warn("cannot read the eviction checkpoint; evicted Pods may start again", "file", c.path, "err", err)
		return c
	}
	maps.Copy(c.evicted, stored.Evicted)
	maps.Copy(c.stopped, stored.Stopped)
	maps.Copy(c.completed, stored.Completed)
	maps.Copy(c.completions, stored.Completions)
	maps.Copy(c.held, stored.Held)
	maps.Copy(c.prePulled, stored.PrePulled)
	c.nameOwners = stored.NameOwners
	return c
}

// RecordEviction records an eviction.
func (c *File) RecordEviction(uid types.UID, request Eviction) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.evicted[uid] = request
	c.wake.Send()
}

// Eviction returns the request that evicted a Pod, or the zero value if the Pod was not evicted.
func (c *File) Eviction(uid types.UID) Eviction {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.evicted[uid]
}

// RecordCopyStop sets the container instances of a Pod that tasks have stopped.
func (c *File) RecordCopyStop(uid types.UID, ids []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.stopped[uid] = ids
	c.wake.Send()
}

// StoppedForCopy returns what RecordCopyStop has set.
func (c *File) StoppedForCopy(uid types.UID) []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.stopped[uid]
}

// RecordCompleted sets the one-shot instances of a Pod that have completed.
func (c *File) RecordCompleted(uid types.UID, keys []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.completed[uid] = keys
	c.wake.Send()
}

// CompletedIn returns what RecordCompleted has set.
func (c *File) CompletedIn(uid types.UID) []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.completed[uid]
}

// RecordCompletion sets the newest instance of a container that stays exited.
func (c *File) RecordCompletion(uid types.UID, done Completion) {
	c.mu.Lock()
	defer c.mu.Unlock()
	all := c.completions[uid]
	if !slices.ContainsFunc(all, func(other Completion) bool { return other.Key == done.Key }) {
		all = slices.DeleteFunc(slices.Clone(all), func(other Completion) bool { return other.Name == done.Name })
		c.completions[uid] = append(all, done)
		c.wake.Send()
	}
}

// ForgetCompletion undoes RecordCompletion for a container.
func (c *File) ForgetCompletion(uid types.UID, container string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	all := c.completions[uid]
	if i := slices.IndexFunc(all, func(done Completion) bool { return done.Name == container }); i >= 0 {
		c.completions[uid] = slices.Concat(all[:i], all[i+1:])
		c.wake.Send()
	}
}

// CompletionsIn returns what RecordCompletion has set.
func (c *File) CompletionsIn(uid types.UID) []Completion {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.completions[uid]
}

// ForgetCompleted is like ForgetPods for completions. They outlast a Pod's containers, which a prune may remove.
func (c *File) ForgetCompleted(gone func(types.UID) bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	before := len(c.completed) + len(c.completions)
	maps.DeleteFunc(c.completed, func(uid types.UID, _ []string) bool { return gone(uid) })
	maps.DeleteFunc(c.completions, func(uid types.UID, _ []Completion) bool { return gone(uid) })
	if len(c.completed)+len(c.completions) < before {
		c.wake.Send()
	}
}

// ReserveNames sets the service that each container name is reserved for.
func (c *File) ReserveNames(owners map[string]types.NamespacedName) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !maps.Equal(c.nameOwners, owners) {
		c.nameOwners = maps.Clone(owners)
		c.wake.Send()
	}
}

// ReservedNames returns what ReserveNames has set. The caller must not modify it.
func (c *File) ReservedNames() map[string]types.NamespacedName {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.nameOwners
}

// Hold records that a Pod's containers must stay stopped.
func (c *File) Hold(uid types.UID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.held[uid] {
		c.held[uid] = true
		c.wake.Send()
	}
}

// Release undoes hold.
func (c *File) Release(uid types.UID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.held[uid] {
		delete(c.held, uid)
		c.wake.Send()
	}
}

// IsHeld reports whether Hold is in effect for a Pod.
func (c *File) IsHeld(uid types.UID) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.held[uid]
}

// ForgetPods drops the records of the Pods for which gone returns true.
func (c *File) ForgetPods(gone func(types.UID) bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.stopped, func(uid types.UID, _ []string) bool { return gone(uid) })
	maps.DeleteFunc(c.held, func(uid types.UID, _ bool) bool { return gone(uid) })
	for uid := range c.evicted {
		if gone(uid) {
			delete(c.evicted, uid)
			c.wake.Send()
		}
	}
}

// ProtectImages records that a server has asked for images because Pods will need them.
func (c *File) ProtectImages(images []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.expireImages()
	for _, image := range images {
		c.prePulled[image] = time.Now()
		c.wake.Send()
	}
}

// ReleaseImages records that a Pod with these images has arrived. From now on, the Pod itself protects the images from
// garbage collection.
func (c *File) ReleaseImages(images []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, image := range images {
		if _, ok := c.prePulled[image]; ok {
			delete(c.prePulled, image)
			c.wake.Send()
		}
	}
}

// ProtectedImages returns the images that were pre-pulled for a pending rollout.
func (c *File) ProtectedImages() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.expireImages()
	return slices.Collect(maps.Keys(c.prePulled))
}

// expireImages stops protecting images after prePulledImageTTL. The caller holds mu.
func (c *File) expireImages() {
	maps.DeleteFunc(c.prePulled, func(_ string, requestedAt time.Time) bool {
		return time.Since(requestedAt) > prePulledImageTTL
	})
}

// Run writes the file after each change until ctx is done. Callers do not wait for the write, so a full or slow disk
// never delays an eviction.
func (c *File) Run(ctx context.Context) error {
	var retry <-chan time.Time // nil unless the last write failed
	for ctx.Err() == nil {
		select {
		case <-c.wake:
		case <-retry:
		case <-ctx.Done():
			if retry == nil && len(c.wake) == 0 {
				return nil
			}
		}
		err := c.save()
		if err != nil && retry == nil {
			c.log.Warn("cannot write the eviction checkpoint; retrying", "file", c.path, "err", err)
		}
		retry = nil
		if err != nil {
			retry = time.After(runtime.RetryBackoff.Max)
		}
	}
	return nil
}

func (c *File) save() error {
	if c.path == "" {
		return nil
	}
	c.mu.Lock()
	data := Data{
		Evicted:     maps.Clone(c.evicted),
		Stopped:     maps.Clone(c.stopped),
		Completed:   maps.Clone(c.completed),
		Completions: maps.Clone(c.completions),
		Held:        maps.Clone(c.held),
		PrePulled:   maps.Clone(c.prePulled),
		NameOwners:  maps.Clone(c.nameOwners),
	}
	c.mu.Unlock()
	return atomicfile.WriteJSON(c.path, data)
}
