package node

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	apiequality "k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/node/link"
)

const (
	// urgentGap and calmGap are the minimum times between reports. The first report after an idle period is sent at
	// once.
	urgentGap = 100 * time.Millisecond
	calmGap   = time.Second
)

// urgency is how soon a status must be sent.
type urgency int

const (
	calm urgency = iota
	urgent
)

// reporter sends the latest status of each Pod to a server. It retries a failed status unless a newer one replaces it.
type reporter struct {
	node   string
	client *link.Client
	log    *slog.Logger
	// acknowledged is called for each Pod whose removal a server has made durable.
	acknowledged func(types.UID)
	// lost is called with the error of each report that fails.
	lost func(error)

	mu       sync.Mutex
	statuses map[types.UID]link.PodStatus // newest unsent; guarded by mu
	removed  map[types.UID]link.PodRef    // not yet acknowledged; guarded by mu
	outcomes map[types.UID]link.PodStatus // sent with the removal of these Pods; guarded by mu
	volumes  map[string]link.VolumeReport // newest unsent; guarded by mu
	status   *corev1.NodeStatus           // newest unsent; guarded by mu
	most     urgency                      // highest among the unsent updates; guarded by mu
	wake     chan struct{}                // capacity 1: a token, not a queue
}

func newReporter(node string, client *link.Client, log *slog.Logger) *reporter {
	return &reporter{
		node:         node,
		client:       client,
		log:          log,
		acknowledged: func(types.UID) {},
		lost:         func(error) {},
		statuses:     map[types.UID]link.PodStatus{},
		removed:      map[types.UID]link.PodRef{},
		outcomes:     map[types.UID]link.PodStatus{},
		volumes:      map[string]link.VolumeReport{},
		wake:         make(chan struct{}, 1),
	}
}

// set queues the newest status of a Pod.
func (r *reporter) set(s link.PodStatus, u urgency) {
	r.change(u, func() { r.statuses[s.UID] = s })
}

// setOutcome keeps the last status of a Pod that is about to be removed, so that its Job learns how it ended.
func (r *reporter) setOutcome(s link.PodStatus) {
	r.change(calm, func() { r.outcomes[s.UID] = s })
}

// remove queues a report that nothing of a Pod is left on the node.
func (r *reporter) remove(ref link.PodRef) {
	r.change(urgent, func() {
		delete(r.statuses, ref.UID)
		r.removed[ref.UID] = ref
	})
}

// setVolume queues the newest report about a volume.
func (r *reporter) setVolume(v link.VolumeReport) {
	r.change(urgent, func() { r.volumes[v.Name] = v })
}

// setNode queues the newest status of the node.
func (r *reporter) setNode(s *corev1.NodeStatus, u urgency) {
	r.change(u, func() { r.status = s })
}

// forget drops all unsent updates about a Pod.
func (r *reporter) forget(uid types.UID) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.statuses, uid)
	delete(r.removed, uid)
	delete(r.outcomes, uid)
}

// change applies fn to the unsent updates and wakes run.
func (r *reporter) change(u urgency, fn func()) {
	r.mu.Lock()
	fn()
	r.most = max(r.most, u)
	r.mu.Unlock()
	nudge(r.wake)
}

// run sends until ctx ends.
func (r *reporter) run(ctx context.Context) error {
	var last time.Time
	var delay time.Duration
	for {
		if !r.await(ctx, last, delay) {
			return nil
		}
		report := r.take()
		last = time.Now()
		err := r.client.Report(ctx, report)
		if ctx.Err() != nil {
			return nil
		}
		if err != nil {
			r.putBack(report)
			r.lost(err)
			delay = double(delay, firstRetry, maxRetry)
			r.log.Debug("report not delivered", "err", err, "again", delay)
			continue
		}
		delay = 0
		for _, ref := range report.Removed {
			r.done(ref)
		}
	}
}

// await waits until there is something to send and the gap since the last report is over. It returns false if ctx
// ended.
func (r *reporter) await(ctx context.Context, last time.Time, delay time.Duration) bool {
	for {
		pending, u := r.pending()
		gap := max(calmGap, delay)
		if u == urgent {
			gap = max(urgentGap, delay)
		}
		var due <-chan time.Time
		if pending {
			wait := gap - time.Since(last)
			if last.IsZero() || wait <= 0 {
				return ctx.Err() == nil
			}
			due = time.After(wait)
		}
		select {
		case <-ctx.Done():
			return false
		case <-due:
		case <-r.wake:
		}
	}
}

// pending reports whether there is something to send, and how urgent it is.
func (r *reporter) pending() (bool, urgency) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.statuses)+len(r.removed)+len(r.volumes) > 0 || r.status != nil, r.most
}

// take moves the unsent updates into a report. Removals stay until they are acknowledged.
func (r *reporter) take() link.Report {
	r.mu.Lock()
	defer r.mu.Unlock()
	report := link.Report{Node: r.node, NodeStatus: r.status, Statuses: r.statuses}
	for _, uid := range slices.Sorted(maps.Keys(r.removed)) {
		report.Removed = append(report.Removed, r.removed[uid])
		if outcome, ok := r.outcomes[uid]; ok {
			report.Statuses[uid] = outcome
		}
	}
	for _, name := range slices.Sorted(maps.Keys(r.volumes)) {
		report.Volumes = append(report.Volumes, r.volumes[name])
	}
	r.statuses = map[types.UID]link.PodStatus{}
	r.volumes = map[string]link.VolumeReport{}
	r.status = nil
	r.most = calm
	return report
}

// putBack requeues the content of a failed report, except for parts that newer updates have replaced.
func (r *reporter) putBack(report link.Report) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for uid, s := range report.Statuses {
		_, newer := r.statuses[uid]
		_, gone := r.removed[uid]
		if !newer && !gone {
			r.statuses[uid] = s
		}
	}
	for _, v := range report.Volumes {
		if _, newer := r.volumes[v.Name]; !newer {
			r.volumes[v.Name] = v
		}
	}
	if r.status == nil {
		r.status = report.NodeStatus
	}
	r.most = urgent
}

// done forgets a removal that a server has acknowledged.
func (r *reporter) done(ref link.PodRef) {
	r.mu.Lock()
	delete(r.removed, ref.UID)
	delete(r.outcomes, ref.UID)
	r.mu.Unlock()
	r.acknowledged(ref.UID)
}

// urgencyOf returns how soon servers must know of the change from one status to another.
func urgencyOf(before, after *corev1.PodStatus) urgency {
	if before.Phase != after.Phase || before.PodIP != after.PodIP || readyIn(before) != readyIn(after) {
		return urgent
	}
	if !apiequality.Semantic.DeepEqual(before.EphemeralContainerStatuses, after.EphemeralContainerStatuses) {
		return urgent // somebody is waiting for a prompt
	}
	for i := range after.ContainerStatuses {
		c := &after.ContainerStatuses[i]
		old := statusOf(before, c.Name)
		if old == nil ||
			old.Ready != c.Ready ||
			(old.State.Running == nil) != (c.State.Running == nil) ||
			!apiequality.Semantic.DeepEqual(old.State.Terminated, c.State.Terminated) ||
			reasonOf(old) != reasonOf(c) {
			return urgent
		}
	}
	return calm
}

// readyIn returns the status of the Ready condition.
func readyIn(s *corev1.PodStatus) corev1.ConditionStatus {
	for i := range s.Conditions {
		if s.Conditions[i].Type == corev1.PodReady {
			return s.Conditions[i].Status
		}
	}
	return corev1.ConditionUnknown
}

// reasonOf returns why a container waits, "" if it does not.
func reasonOf(c *corev1.ContainerStatus) string {
	if c.State.Waiting == nil {
		return ""
	}
	return c.State.Waiting.Reason
}
