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

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/node/runtime"
	"github.com/mainstay-cluster/mainstay/node/wakeup"
)

const (
	// volumeCheckInterval is how often a node with volumes checks that they still exist.
	volumeCheckInterval = 10 * time.Second
	// growRetryInterval is how often a node tries again to enlarge a volume. Its Pod may have stopped in the meantime.
	growRetryInterval = time.Minute
)

// volumeManager erases and enlarges volumes at a server's request, and reports which volumes exist and how large they
// are. Nothing else in the agent deletes a volume.
type volumeManager struct {
	rt        runtime.Runtime
	log       *slog.Logger
	report    func(nodeproto.VolumeReport)
	reportAll func(names []string)

	mu      sync.Mutex
	toErase []string                     // volumes to erase, from the last poll; guarded by mu
	toGrow  map[string]resource.Quantity // target capacity by volume, from the last poll; guarded by mu
	lineage []corev1.PersistentVolume    // from the last poll; guarded by mu
	present []string                     // the volumes last passed to reportAll, sorted; initially nil; guarded by mu
	relists int                          // how often relist has begun; guarded by mu
	wake    wakeup.Signal                // a request arrived, or a container mounted a volume

	failing  bool                    // the last check has failed; belongs to run
	reported map[string]reportedSize // by volume; belongs to run
	tried    map[string]growAttempt  // the last attempt for each volume, successful or not; belongs to run
}

// reportedSize is what a nodeproto.VolumeReport says, in a form that can be compared.
type reportedSize struct{ capacity, stuckAt, problem string }

type growAttempt struct {
	at      time.Time
	outcome nodeproto.ResizeProblem // means nothing once the volume has the size
}

func newVolumeManager(deps *workerDeps) *volumeManager {
	return &volumeManager{
		rt:        deps.rt,
		log:       deps.log,
		report:    deps.statusManager.setVolume,
		reportAll: deps.statusManager.setAllVolumes,
		wake:      deps.claimMounted,
		reported:  map[string]reportedSize{},
		tried:     map[string]growAttempt{},
	}
}

// setRequests sets which volumes must be erased and which must grow. A server repeats a request in each response until
// the node reports it as done.
func (m *volumeManager) setRequests(erase []string, grow map[string]resource.Quantity) {
	m.mu.Lock()
	m.toErase = erase
	m.toGrow = grow
	m.mu.Unlock()
	if len(erase)+len(grow) > 0 {
		m.wake.Send()
	}
}

// pendingErase returns the volumes that a server last wanted erased.
func (m *volumeManager) pendingErase() []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Clone(m.toErase)
}

// run erases, grows and checks volumes until ctx is done.
func (m *volumeManager) run(ctx context.Context) error {
	var delay time.Duration
	for {
		m.growVolumes(ctx)
		var retry <-chan time.Time
		if m.checkVolumes(ctx) {
			retry = time.After(volumeCheckInterval)
		}
		if m.eraseVolumes(ctx) {
			delay = 0
		} else {
			delay = retryBackoff.Next(delay)
			retry = time.After(delay)
		}
		if !m.wake.WaitOr(ctx, retry) {
			return nil
		}
	}
}

// eraseVolumes erases the volumes listed in the last poll response. It returns false if any of those volumes still
// exists.
func (m *volumeManager) eraseVolumes(ctx context.Context) (done bool) {
	done = true
	for _, name := range m.pendingErase() {
		switch err := m.rt.EraseVolume(ctx, name); {
		case err == nil:
			if _, existed := m.reported[name]; existed { // the server may repeat the request before it gets the report
				m.log.Info("volume erased at a server's request", "volume", name)
			}
			delete(m.reported, name)
			delete(m.tried, name)
			m.report(nodeproto.VolumeReport{Name: name, Erased: true})
		case ctx.Err() != nil:
			return false
		case errors.Is(err, runtime.ErrVolumeInUse):
			m.log.Debug("volume not erased yet", "volume", name, "err", err)
			done = false
		default:
			m.log.Warn("volume not erased yet", "volume", name, "err", err)
			done = false
		}
	}
	return done
}

// growVolumes enlarges the volumes listed in the last poll response. A volume that cannot grow now grows when a
// container next starts with it, or at a later attempt if no Pod uses it.
func (m *volumeManager) growVolumes(ctx context.Context) {
	m.mu.Lock()
	toGrow := m.toGrow
	m.mu.Unlock()
	for name, size := range toGrow {
		if last := m.tried[name]; !last.outcome.To.Equal(size) || time.Since(last.at) >= growRetryInterval {
			m.growVolume(ctx, name, size)
		}
	}
}

// growVolume makes one attempt to enlarge a volume. It logs only the first attempt for each size.
func (m *volumeManager) growVolume(ctx context.Context, name string, size resource.Quantity) {
	isRetry := size.Equal(m.tried[name].outcome.To)
	newSize, err := m.rt.GrowVolume(ctx, name, size)
	attempt := growAttempt{at: time.Now(), outcome: nodeproto.ResizeProblem{To: size}}
	if err != nil {
		attempt.outcome.Error = err.Error()
	}
	m.tried[name] = attempt
	switch {
	case isRetry:
	case err != nil:
		m.log.Warn("cannot expand volume", "volume", name, "to", size.String(), "err", err)
	default:
		m.log.Info("expanding volume at a server's request",
			"volume", name, "to", size.String(), "now", newSize.String())
	}
}

// checkVolumes protects the node's volumes and reports what has changed. It returns false if there is nothing to check
// later.
func (m *volumeManager) checkVolumes(ctx context.Context) (recheck bool) {
	relists := m.countRelists(0)
	volumes, err := m.rt.Volumes(ctx)
	m.reportSizes(volumes)
	if err == nil { // an incomplete list must not make a volume seem lost
		m.reportNames(relists, volumes)
	}
	if len(volumes) > 0 {
		err = errors.Join(err, m.rt.ProtectVolumes(ctx), m.storeLineage(ctx, volumes))
	}
	if err != nil && !m.failing && ctx.Err() == nil {
		m.log.Warn("cannot check some volumes of this node", "err", err)
	}
	m.failing = err != nil
	return len(m.reported) > 0 || m.failing || len(m.lastLineage()) > 0 // a missing disk may be mounted
}

// relist reports the volumes after one was published. No list that was read before the call is reported after it.
func (m *volumeManager) relist(ctx context.Context) {
	relists := m.countRelists(1)
	if volumes, err := m.rt.Volumes(ctx); err == nil { // checkVolumes logs errors
		m.reportNames(relists, volumes)
	}
	m.wake.Send()
}

// countRelists adds n to the number of relists, and returns the result.
func (m *volumeManager) countRelists(n int) int {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.relists += n
	return m.relists
}

// reportNames reports which volumes exist, if the list has changed. Servers detect lost volumes from this list.
// relists is the number of relists when the list was read.
func (m *volumeManager) reportNames(relists int, volumes []corev1.PersistentVolume) {
	names := make([]string, 0, len(volumes))
	for i := range volumes {
		names = append(names, volumes[i].Name)
	}
	slices.Sort(names)
	m.mu.Lock()
	defer m.mu.Unlock()
	if relists == m.relists && (m.present == nil || !slices.Equal(names, m.present)) {
		m.present = names
		m.reportAll(names)
	}
}

// reportSizes reports the capacity of each volume that is new, has grown, or has failed to grow.
func (m *volumeManager) reportSizes(volumes []corev1.PersistentVolume) {
	for i := range volumes {
		name := volumes[i].Name
		size := volumes[i].Spec.Capacity.Storage()
		report, summary := nodeproto.VolumeReport{Name: name, Capacity: *size}, reportedSize{capacity: size.String()}
		if last := m.tried[name].outcome; last.To.Cmp(*size) > 0 {
			report.Resize = &last
			summary.stuckAt, summary.problem = last.To.String(), last.Error
		}
		if m.reported[name] != summary {
			m.reported[name] = summary
			m.report(report)
		}
	}
}

// checkClaimsReleased returns an error while a terminating Pod still uses one of the container's volumes, unless the
// servers allow that. Two databases that write to the same files corrupt them. Servers also wait for a terminating
// Pod, but not if they gave up on that Pod while the node was unreachable.
func (w *podWorker) checkClaimsReleased(s startRequest, config nodeproto.ConfigResponse) error {
	if config.Predecessor != "" && s.attempt == 0 && usesClaim(s.pod, s.container) {
		message := "waiting until " + config.Predecessor + " has stopped, because both write to a volume"
		return &runtime.WaitError{Reason: defaultWaitingReason(s.pod), Message: message}
	}
	if !s.isFirstStart {
		return nil // the Pod is already using its volumes
	}
	for volume, claim := range provision.Claims(s.pod) {
		pv, known := config.Volumes[claim]
		if !known || provision.IsSharedVolume(pv.Spec.AccessModes) {
			continue
		}
		for _, other := range w.workers() {
			isCompanion := other == w || slices.Contains(config.Companions[claim], other.ref.UID)
			if !isCompanion && other.terminatingWithClaim(s.pod.Namespace, claim) {
				err := fmt.Errorf("pod %s is still terminating and uses claim %s", other.ref.Name, claim)
				return &runtime.MountError{Volume: volume, Err: err}
			}
		}
	}
	return nil
}

// terminatingWithClaim reports whether the Pod is being removed and uses a claim.
func (w *podWorker) terminatingWithClaim(namespace, claim string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.terminating && w.pod.DeletionTimestamp == nil || w.ref.Namespace != namespace {
		return false
	}
	for _, used := range provision.Claims(w.pod) {
		if used == claim {
			return true
		}
	}
	return false
}

// usesClaim reports whether a container uses a claim of its Pod.
func usesClaim(pod *corev1.Pod, c *corev1.Container) bool {
	for volume := range provision.Claims(pod) {
		if volume == dockeropts.ImageVolume(pod.Annotations, c.Name) ||
			slices.ContainsFunc(c.VolumeMounts, func(m corev1.VolumeMount) bool { return m.Name == volume }) {
			return true
		}
	}
	return false
}
