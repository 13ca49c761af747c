package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/mainstay-cluster/mainstay/node/link"
	"github.com/mainstay-cluster/mainstay/node/runtime"
	"github.com/mainstay-cluster/mainstay/object"
)

// keeper erases and enlarges volumes when a server orders that, and reports how large they are. Nothing else in the
// agent deletes a volume.
type keeper struct {
	rt     runtime.Runtime
	log    *slog.Logger
	report func(link.VolumeReport)

	mu      sync.Mutex
	toErase []string                     // volumes to erase, from the last poll; guarded by mu
	toGrow  map[string]resource.Quantity // target capacity by volume, from the last poll; guarded by mu
	wake    chan struct{}                // capacity 1: there are orders, or a container has started with a volume

	reported map[string]string // capacities by volume; belongs to run
	tried    map[string]string // last capacity attempted for each volume, successful or not; belongs to run
}

func newKeeper(t *tools) *keeper {
	return &keeper{
		rt:       t.rt,
		log:      t.log,
		report:   t.reporter.setVolume,
		wake:     t.mounted,
		reported: map[string]string{},
		tried:    map[string]string{},
	}
}

// order sets which volumes must be erased and which must grow. A server repeats an order with each answer until it
// knows that it was carried out.
func (k *keeper) order(erase []string, grow map[string]resource.Quantity) {
	k.mu.Lock()
	k.toErase = erase
	k.toGrow = grow
	k.mu.Unlock()
	if len(erase)+len(grow) > 0 {
		nudge(k.wake)
	}
}

// pendingErase returns the volumes that a server last wanted erased.
func (k *keeper) pendingErase() []string {
	k.mu.Lock()
	defer k.mu.Unlock()
	return slices.Clone(k.toErase)
}

// run works until ctx ends.
func (k *keeper) run(ctx context.Context) error {
	var delay time.Duration
	for {
		k.growVolumes(ctx)
		k.reportSizes(ctx)
		var again <-chan time.Time
		if k.eraseVolumes(ctx) {
			delay = 0
		} else {
			delay = double(delay, firstRetry, maxRetry)
			again = time.After(delay)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-again:
		case <-k.wake:
		}
	}
}

// eraseVolumes erases the volumes listed in the last poll response. It returns false if some are still there.
func (k *keeper) eraseVolumes(ctx context.Context) (done bool) {
	done = true
	for _, name := range k.pendingErase() {
		switch err := k.rt.EraseVolume(ctx, name); {
		case err == nil:
			if k.reported[name] != "" { // the server may repeat the order before it gets the report
				k.log.Info("volume erased, as a server ordered", "volume", name)
			}
			delete(k.reported, name)
			k.report(link.VolumeReport{Name: name, Erased: true})
		case ctx.Err() != nil:
			return false
		case errors.Is(err, runtime.ErrVolumeInUse):
			k.log.Debug("volume not erased yet", "volume", name, "err", err)
			done = false
		default:
			k.log.Warn("volume not erased yet", "volume", name, "err", err)
			done = false
		}
	}
	return done
}

// growVolumes enlarges the volumes listed in the last poll response. It tries each capacity once. A volume that cannot
// grow now grows when a Pod next starts with it.
func (k *keeper) growVolumes(ctx context.Context) {
	k.mu.Lock()
	toGrow := k.toGrow
	k.mu.Unlock()
	for name, size := range toGrow {
		if k.tried[name] == size.String() {
			continue
		}
		k.tried[name] = size.String()
		if now, err := k.rt.GrowVolume(ctx, name, size); err != nil {
			k.log.Warn("volume cannot grow", "volume", name, "to", size.String(), "err", err)
		} else {
			k.log.Info("volume grows, as a server ordered", "volume", name, "to", size.String(), "now", now.String())
		}
	}
}

// reportSizes reports the capacity of each volume that is new or has grown.
func (k *keeper) reportSizes(ctx context.Context) {
	volumes, err := k.rt.Volumes(ctx)
	if err != nil && ctx.Err() == nil {
		k.log.Warn("some volumes of this node cannot be read", "err", err)
	}
	for i := range volumes {
		name := volumes[i].Name
		size := volumes[i].Spec.Capacity.Storage()
		if k.reported[name] != size.String() {
			k.reported[name] = size.String()
			k.report(link.VolumeReport{Name: name, Capacity: *size})
		}
	}
}

// volumesOf returns the volumes of a Pod's claims as a server gave them. Without an answer the runtime knows them from
// earlier containers of the Pod.
func volumesOf(config *link.ConfigResponse) map[string]corev1.PersistentVolume {
	if config == nil {
		return nil
	}
	return config.Volumes
}

// awaitUsers returns an error while a terminating Pod still uses one of the container's volumes, unless the volume may
// be shared. Two databases that write to the same files corrupt them. Servers wait for this too, but not for Pods that
// they gave up on while the node was unreachable.
func (w *worker) awaitUsers(s start, volumes map[string]corev1.PersistentVolume) error {
	if !s.first {
		return nil // the Pod has already used the volumes alongside the others
	}
	for volume, claim := range object.Claims(s.pod) {
		pv, known := volumes[claim]
		if !known || object.SharedVolume(pv.Spec.AccessModes) {
			continue
		}
		for _, other := range w.workers() {
			if other != w && other.leaves(s.pod.Namespace, claim) {
				err := fmt.Errorf("pod %s is still being stopped, and uses claim %s", other.ref.Name, claim)
				return &runtime.MountError{Volume: volume, Err: err}
			}
		}
	}
	return nil
}

// leaves reports whether the Pod is being removed and uses a claim.
func (w *worker) leaves(namespace, claim string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.unwanted && w.pod.DeletionTimestamp == nil || w.ref.Namespace != namespace {
		return false
	}
	for _, used := range object.Claims(w.pod) {
		if used == claim {
			return true
		}
	}
	return false
}

// usesClaim reports whether a container uses a claim of its Pod.
func usesClaim(pod *corev1.Pod, c *corev1.Container) bool {
	for volume := range object.Claims(pod) {
		if slices.ContainsFunc(c.VolumeMounts, func(m corev1.VolumeMount) bool { return m.Name == volume }) {
			return true
		}
	}
	return false
}
