// Package claims reports, erases, enlarges and repairs the volumes of a node's claims, and keeps a second writer from
// starting. Package volume has their files. Start at Manager.
package claims

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/wakeup"
	"github.com/mainstay-cluster/mainstay/node/hook"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

const (
	// volumeCheckInterval is how often a node with volumes checks that they still exist.
	volumeCheckInterval = 10 * time.Second
	// growRetryInterval is how often a node tries again to enlarge a volume. Its Pod may have stopped in the meantime.
	growRetryInterval = time.Minute
)

// Runtime is what claims need of the engine. Package runtime describes the methods.
type Runtime interface {
	runtime.Volumes
	SealVolume(ctx context.Context, pv *corev1.PersistentVolume, replacedBy string) error
	RecordDataLosses(ctx context.Context, name string, losses []object.DataLoss) error
}

// Manager erases and enlarges volumes at a server's request, and reports which volumes exist and how large they
// are. Nothing else in the agent deletes a volume.
type Manager struct {
	node    *hook.Node
	rt      Runtime
	checked wakeup.Signal // the volumes have been checked

	mu      sync.Mutex
	toErase []string                     // volumes to erase, from the last poll; guarded by mu
	toGrow  map[string]resource.Quantity // target capacity by volume, from the last poll; guarded by mu
	lineage []corev1.PersistentVolume    // from the last poll; guarded by mu
	present []string                     // the volumes last reported, sorted; initially nil; guarded by mu
	relists int                          // how often Report has begun; guarded by mu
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

// New returns a Manager that does nothing until its Feature is attached.
func New(node *hook.Node, rt Runtime) *Manager {
	return &Manager{
		node:     node,
		rt:       rt,
		wake:     wakeup.New(),
		checked:  wakeup.New(),
		reported: map[string]reportedSize{},
		tried:    map[string]growAttempt{},
	}
}

// Feature attaches the Manager to its agent.
func (m *Manager) Feature() hook.Feature {
	return hook.Feature{
		Tasks: []hook.Task{m.run, m.runVolumeRepair},
		Servers: hook.Servers{
			Register: m.register,
			Request:  func(req *nodeproto.PodsRequest) { req.Erase = m.pendingErase() },
			Response: func(resp *nodeproto.PodsResponse) {
				m.setRequests(resp.Erase, resp.Grow)
				m.setLineage(resp.Lineage)
			},
		},
		Steps: hook.Steps{
			BeforeCreate: m.checkClaimsReleased,
			AfterStart: func(s *hook.Start) {
				if runtime.UsesClaim(s.Pod, s.Container) {
					m.wake.Send()
				}
			},
		},
	}
}

func (m *Manager) register(ctx context.Context, r *nodeproto.Registration) {
	var err error
	if r.Volumes, err = m.rt.Volumes(ctx); err != nil {
		m.node.Log.Warn("cannot read some volumes of this node, so they are not registered", "err", err)
	}
}

// setRequests sets which volumes must be erased and which must grow. A server repeats a request in each response until
// the node reports it as done.
func (m *Manager) setRequests(erase []string, grow map[string]resource.Quantity) {
	m.mu.Lock()
	m.toErase = erase
	m.toGrow = grow
	m.mu.Unlock()
	if len(erase)+len(grow) > 0 {
		m.wake.Send()
	}
}

// pendingErase returns the volumes that a server last wanted erased.
func (m *Manager) pendingErase() []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Clone(m.toErase)
}

// run erases, grows and checks volumes until ctx is done.
func (m *Manager) run(ctx context.Context) error {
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
			delay = runtime.RetryBackoff.Next(delay)
			retry = time.After(delay)
		}
		if !m.wake.WaitOr(ctx, retry) {
			return nil
		}
	}
}

// eraseVolumes erases the volumes listed in the last poll response. It returns false if any of those volumes still
// exists.
func (m *Manager) eraseVolumes(ctx context.Context) (done bool) {
	done = true
	for _, name := range m.pendingErase() {
		switch err := m.rt.EraseVolume(ctx, name); {
		case err == nil:
			if _, existed := m.reported[name]; existed { // the server may repeat the request before it gets the report
				m.node.Log.Info("volume erased at a server's request", "volume", name)
			}
			delete(m.reported, name)
			delete(m.tried, name)
			m.node.Status.SetVolume(nodeproto.VolumeReport{Name: name, Erased: true})
		case ctx.Err() != nil:
			return false
		case errors.Is(err, runtime.ErrVolumeInUse):
			m.node.Log.Debug("volume not erased yet", "volume", name, "err", err)
			done = false
		default:
			m.node.Log.Warn("volume not erased yet", "volume", name, "err", err)
			done = false
		}
	}
	return done
}

// growVolumes enlarges the volumes listed in the last poll response. A volume that cannot grow now grows when a
// container next starts with it, or at a later attempt if no Pod uses it.
func (m *Manager) growVolumes(ctx context.Context) {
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
func (m *Manager) growVolume(ctx context.Context, name string, size resource.Quantity) {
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
		m.node.Log.Warn("cannot expand volume", "volume", name, "to", size.String(), "err", err)
	default:
		m.node.Log.Info("expanding volume at a server's request",
			"volume", name, "to", size.String(), "now", newSize.String())
	}
}

// checkVolumes protects the node's volumes and reports what has changed. It returns false if there is nothing to check
// later.
func (m *Manager) checkVolumes(ctx context.Context) (recheck bool) {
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
		m.node.Log.Warn("cannot check some volumes of this node", "err", err)
	}
	m.failing = err != nil
	m.checked.Send()
	return len(m.reported) > 0 || m.failing || len(m.lastLineage()) > 0 // a missing disk may be mounted
}

// Report returns once a server has the list of volumes. No list that was read before the call is reported after it.
func (m *Manager) Report(ctx context.Context) error {
	relists := m.countRelists(1)
	if volumes, err := m.rt.Volumes(ctx); err == nil { // checkVolumes logs errors
		m.reportNames(relists, volumes)
	}
	m.wake.Send()
	return m.node.Status.Flush(ctx)
}

// countRelists adds n to the number of relists, and returns the result.
func (m *Manager) countRelists(n int) int {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.relists += n
	return m.relists
}

// reportNames reports which volumes exist, if the list has changed. Servers detect lost volumes from this list.
// relists is the number of relists when the list was read.
func (m *Manager) reportNames(relists int, volumes []corev1.PersistentVolume) {
	names := make([]string, 0, len(volumes))
	for i := range volumes {
		names = append(names, volumes[i].Name)
	}
	slices.Sort(names)
	m.mu.Lock()
	defer m.mu.Unlock()
	if relists == m.relists && (m.present == nil || !slices.Equal(names, m.present)) {
		m.present = names
		m.node.Status.SetAllVolumes(names)
	}
}

// reportSizes reports the capacity of each volume that is new, has grown, or has failed to grow.
func (m *Manager) reportSizes(volumes []corev1.PersistentVolume) {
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
			m.node.Status.SetVolume(report)
		}
	}
}
