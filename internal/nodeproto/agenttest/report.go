package agenttest

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/wakeup"
)

// minReportInterval is the shortest time between two reports, as in a real agent.
const minReportInterval = 100 * time.Millisecond

// SetReady makes a Pod Ready and reports it with this message. It ignores an unknown uid.
func (a *Agent) SetReady(uid types.UID, message string) { a.setReady(uid, true, message) }

// SetNotReady makes a Pod not Ready and reports it with this message. It ignores an unknown uid.
func (a *Agent) SetNotReady(uid types.UID, message string) { a.setReady(uid, false, message) }

func (a *Agent) setReady(uid types.UID, ready bool, message string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if p := a.pods[uid]; p != nil {
		p.ready = ready
		p.message = message
		p.since = metav1.Now().Rfc3339Copy()
		p.started = cmp.Or(p.started, p.since)
		a.unsent[uid] = true
		a.signal()
	}
}

// ReadyPods returns the Pods that are Ready, in no particular order.
func (a *Agent) ReadyPods() (uids []types.UID) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for uid, p := range a.pods {
		if p.ready {
			uids = append(uids, uid)
		}
	}
	return uids
}

func (a *Agent) signal() {
	wakeup.Send(a.wake)
}

// reportLoop sends all unsent statuses, at most one report every minReportInterval. After an error, it retries those
// statuses.
func (a *Agent) reportLoop(ctx context.Context) {
	for ctx.Err() == nil {
		select {
		case <-a.wake:
		case <-ctx.Done():
			return
		}
		report, empty := a.takeReport()
		if empty {
			continue
		}
		if err := a.post(ctx, nodeproto.PathReport, report, nil); err != nil {
			a.requeue(report)
			a.backOff(ctx, err)
			continue
		}
		a.acknowledge(report)
		backoff.Sleep(ctx, minReportInterval)
	}
}

// takeReport returns a report of everything that is unsent, and marks it as sent.
func (a *Agent) takeReport() (r nodeproto.Report, empty bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	r = nodeproto.Report{Node: a.Name, Statuses: make(map[types.UID]nodeproto.PodStatus, len(a.unsent))}
	for uid := range a.unsent {
		r.Statuses[uid] = nodeproto.PodStatus{PodRef: a.pods[uid].ref, Status: a.pods[uid].status()}
	}
	clear(a.unsent)
	r.Removed = slices.Collect(maps.Values(a.removed))
	return r, len(r.Statuses)+len(r.Removed) == 0
}

// requeue marks the statuses of a failed report as unsent again.
func (a *Agent) requeue(r nodeproto.Report) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for uid := range r.Statuses {
		if a.pods[uid] != nil {
			a.unsent[uid] = true
		}
	}
	a.signal()
}

// acknowledge drops the removed Pods of a report that the server has accepted.
func (a *Agent) acknowledge(r nodeproto.Report) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, ref := range r.Removed {
		delete(a.removed, ref.UID)
	}
}
