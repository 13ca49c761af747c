// Package status queues the statuses of a node, its Pods and its volumes, and sends the newest to the servers.
package status

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"golang.org/x/time/rate"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/wakeup"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

const (
	// urgentReportInterval and routineReportInterval are the minimum times between reports. The first report after an
	// idle period is sent immediately.
	urgentReportInterval  = 100 * time.Millisecond
	routineReportInterval = time.Second
	// urgentBurst urgent reports need no pause. That is enough to replace one Pod.
	urgentBurst = 10
)

// Urgency is how soon a status must be sent.
type Urgency int

const (
	Routine Urgency = iota
	Urgent
)

// Manager sends the latest status of each Pod to a server. If a status cannot be sent, it is retried until a
// newer status replaces it.
type Manager struct {
	node   string
	client *nodeproto.Client
	log    *slog.Logger
	burst  *rate.Limiter // regains one report in each routineReportInterval
	// OnAcknowledged is called for each Pod whose removal a server has made durable.
	OnAcknowledged func(types.UID)
	// OnError is called with the error of each report that fails.
	OnError func(error)

	mu            sync.Mutex
	statuses      map[types.UID]nodeproto.PodStatus // newest unsent; guarded by mu
	removed       map[types.UID]nodeproto.PodRef    // not yet acknowledged; guarded by mu
	finalStatuses map[types.UID]nodeproto.PodStatus // sent with the removal of these Pods; guarded by mu
	volumes       map[string]nodeproto.VolumeReport // newest unsent; guarded by mu
	volumeNames   *[]string                         // the names of all volumes, newest unsent; guarded by mu
	nodeStatus    *corev1.NodeStatus                // newest unsent; guarded by mu
	flushes       []chan struct{}                   // closed when the next report has been delivered; guarded by mu
	urgency       Urgency                           // highest among the unsent updates; guarded by mu
	wake          wakeup.Signal
}

// NewManager returns a Manager that sends nothing before Run.
func NewManager(node string, client *nodeproto.Client, log *slog.Logger) *Manager {
	return &Manager{
		node:           node,
		client:         client,
		log:            log,
		burst:          rate.NewLimiter(rate.Every(routineReportInterval), urgentBurst),
		OnAcknowledged: func(types.UID) {},
		OnError:        func(error) {},
		statuses:       map[types.UID]nodeproto.PodStatus{},
		removed:        map[types.UID]nodeproto.PodRef{},
		finalStatuses:  map[types.UID]nodeproto.PodStatus{},
		volumes:        map[string]nodeproto.VolumeReport{},
		wake:           wakeup.New(),
	}
}

// SetPodStatus queues the newest status of a Pod.
func (m *Manager) SetPodStatus(s nodeproto.PodStatus, u Urgency) {
	m.enqueue(u, func() { m.statuses[s.UID] = s })
}

// SetFinalStatus keeps the last status of a Pod that is about to be removed, so that its Job learns how it ended.
func (m *Manager) SetFinalStatus(s nodeproto.PodStatus) {
	m.enqueue(Routine, func() { m.finalStatuses[s.UID] = s })
}

// SetPodRemoved queues a report that nothing of a Pod is left on the node.
func (m *Manager) SetPodRemoved(ref nodeproto.PodRef) {
	m.enqueue(Urgent, func() {
		delete(m.statuses, ref.UID)
		m.removed[ref.UID] = ref
	})
}

// SetVolume queues the newest report about a volume.
func (m *Manager) SetVolume(v nodeproto.VolumeReport) {
	m.enqueue(Urgent, func() { m.volumes[v.Name] = v })
}

// SetAllVolumes queues the names of all volumes on the node.
func (m *Manager) SetAllVolumes(names []string) {
	m.enqueue(Urgent, func() { m.volumeNames = &names })
}

// SetNodeStatus queues the newest status of the node.
func (m *Manager) SetNodeStatus(s *corev1.NodeStatus, u Urgency) {
	m.enqueue(u, func() { m.nodeStatus = s })
}

// Flush returns when a server has everything that was queued before the call.
func (m *Manager) Flush(ctx context.Context) error {
	delivered := make(chan struct{})
	m.enqueue(Urgent, func() { m.flushes = append(m.flushes, delivered) })
	select {
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-delivered:
		return nil
	}
}

// countFlushes returns how many calls of flush the next report completes.
func (m *Manager) countFlushes() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return len(m.flushes)
}

// completeFlushes completes the n oldest calls of flush.
func (m *Manager) completeFlushes(n int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, delivered := range m.flushes[:n] {
		close(delivered)
	}
	m.flushes = m.flushes[n:]
}

// Forget drops all unsent updates about a Pod.
func (m *Manager) Forget(uid types.UID) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.statuses, uid)
	delete(m.removed, uid)
	delete(m.finalStatuses, uid)
}

// enqueue applies fn to the unsent updates and wakes run.
func (m *Manager) enqueue(u Urgency, fn func()) {
	m.mu.Lock()
	fn()
	m.urgency = max(m.urgency, u)
	m.mu.Unlock()
	m.wake.Send()
}

// Run sends reports until ctx is done.
func (m *Manager) Run(ctx context.Context) error {
	var last time.Time
	var delay time.Duration
	for {
		if !m.waitUntilDue(ctx, last, delay) {
			return nil
		}
		flushes := m.countFlushes()
		report := m.takeReport()
		last = time.Now()
		err := m.client.Report(ctx, report)
		if ctx.Err() != nil {
			return nil
		}
		if err != nil {
			m.requeue(report)
			m.OnError(err)
			delay = runtime.RetryBackoff.Next(delay)
			m.log.Debug("report not delivered", "err", err, "again", delay)
			continue
		}
		delay = 0
		m.completeFlushes(flushes)
		for _, ref := range report.Removed {
			m.acknowledge(ref)
		}
	}
}

// waitUntilDue waits until there is something to send and the minimum interval since the last report has passed. It
// returns false if ctx is done.
func (m *Manager) waitUntilDue(ctx context.Context, last time.Time, delay time.Duration) bool {
	for {
		pending, u := m.pending()
		gap := max(routineReportInterval, delay)
		if u == Urgent {
			gap = max(urgentReportInterval, delay)
		}
		var due <-chan time.Time
		if pending {
			wait := gap - time.Since(last)
			mayHurry := u == Urgent && delay == 0
			if last.IsZero() || wait <= 0 || mayHurry && m.burst.Allow() {
				return ctx.Err() == nil
			}
			due = time.After(wait)
		}
		if !m.wake.WaitOr(ctx, due) {
			return false
		}
	}
}

// pending reports whether there is something to send, and how urgent it is.
func (m *Manager) pending() (bool, Urgency) {
	m.mu.Lock()
	defer m.mu.Unlock()
	queued := len(m.statuses) + len(m.removed) + len(m.volumes) + len(m.flushes)
	return queued > 0 || m.nodeStatus != nil || m.volumeNames != nil, m.urgency
}

// takeReport moves the unsent updates into a report. Removals stay until they are acknowledged.
func (m *Manager) takeReport() nodeproto.Report {
	m.mu.Lock()
	defer m.mu.Unlock()
	report := nodeproto.Report{Node: m.node, NodeStatus: m.nodeStatus, Statuses: m.statuses}
	for _, uid := range slices.Sorted(maps.Keys(m.removed)) {
		report.Removed = append(report.Removed, m.removed[uid])
		if outcome, ok := m.finalStatuses[uid]; ok {
			report.Statuses[uid] = outcome
		}
	}
	for _, name := range slices.Sorted(maps.Keys(m.volumes)) {
		report.Volumes = append(report.Volumes, m.volumes[name])
	}
	m.statuses = map[types.UID]nodeproto.PodStatus{}
	m.volumes = map[string]nodeproto.VolumeReport{}
	report.AllVolumes, m.volumeNames = m.volumeNames, nil
	m.nodeStatus = nil
	m.urgency = Routine
	return report
}

// requeue queues the content of a failed report again, except for parts that newer updates have replaced.
func (m *Manager) requeue(report nodeproto.Report) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for uid, s := range report.Statuses {
		_, newer := m.statuses[uid]
		_, gone := m.removed[uid]
		if !newer && !gone {
			m.statuses[uid] = s
		}
	}
	for _, v := range report.Volumes {
		if _, newer := m.volumes[v.Name]; !newer {
			m.volumes[v.Name] = v
		}
	}
	if m.volumeNames == nil {
		m.volumeNames = report.AllVolumes
	}
	if m.nodeStatus == nil {
		m.nodeStatus = report.NodeStatus
	}
	m.urgency = Urgent
}

// acknowledge forgets a removal that a server has acknowledged.
func (m *Manager) acknowledge(ref nodeproto.PodRef) {
	m.mu.Lock()
	delete(m.removed, ref.UID)
	delete(m.finalStatuses, ref.UID)
	m.mu.Unlock()
	m.OnAcknowledged(ref.UID)
}
