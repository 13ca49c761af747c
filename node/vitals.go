package node

import (
	"context"
	"time"

	corev1 "k8s.io/api/core/v1"
	apiequality "k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/node/link"
)

// nodeEvery is how often the node's own status is refreshed.
const nodeEvery = 10 * time.Second

// reportSoon triggers an immediate refresh and report of the node's status.
func (a *agent) reportSoon() { nudge(a.news) }

// watchNode keeps the node's own status up to date until ctx ends.
func (a *agent) watchNode(ctx context.Context) error {
	regular := time.NewTicker(nodeEvery)
	defer regular.Stop()
	for {
		u := calm
		select {
		case <-ctx.Done():
			return nil
		case <-regular.C:
		case <-a.news:
			u = urgent
		}
		a.refreshNode(ctx, u)
	}
}

// refreshNode measures the node, and reports its status if that has changed.
func (a *agent) refreshNode(ctx context.Context, u urgency) {
	info, err := a.info(ctx)
	if ctx.Err() != nil {
		return
	}
	a.noteEngine(err)
	used := a.portsInUse()
	a.mu.Lock()
	a.vitals.PortsInUse = used
	if err == nil {
		a.vitals.Info = info
		a.notePressure(info.Room, time.Now())
	}
	a.mu.Unlock()
	a.reportNode(u)
}

// reportNode reports the status that follows from the facts known now, if it has changed.
func (a *agent) reportNode(u urgency) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.vitals.Ahead = a.pull.ahead()
	a.vitals.RoutingError = a.tools.routes.Problem()
	s := nodeStatus(&a.cfg, a.tools.hostIPs, a.vitals, time.Now())
	keepTimes(&s, &a.sent)
	if !apiequality.Semantic.DeepEqual(s, a.sent) {
		a.tools.reporter.setNode(&s, u)
	}
	a.sent = s
}

// reportSilence reports that the engine does not answer. The node cannot register because of that, but a server may
// know it from an earlier run. It returns whether a server accepted the report.
func (a *agent) reportSilence(ctx context.Context, why error) bool {
	now := metav1.NewTime(time.Now().Truncate(time.Second))
	ready, engine := readyAndEngine(vitals{EngineError: why.Error(), Silent: silentIsNotReady})
	status := &corev1.NodeStatus{Conditions: []corev1.NodeCondition{ready, engine}}
	for i := range status.Conditions {
		status.Conditions[i].LastHeartbeatTime = now
		status.Conditions[i].LastTransitionTime = now
	}
	err := a.cfg.Client.Report(ctx, link.Report{Node: a.cfg.Name, NodeStatus: status})
	if err != nil {
		a.cfg.Log.Debug("cannot report that the engine does not answer", "err", err)
	}
	return err == nil
}

// noteEngine records whether the engine answers: err is the outcome of the last call.
func (a *agent) noteEngine(err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	now := time.Now()
	was := a.vitals.EngineError
	switch {
	case err == nil && was != "":
		a.cfg.Log.Info("the container engine answers again", "after", now.Sub(a.answered).Round(time.Second))
	case err != nil && was == "":
		a.cfg.Log.Warn("the container engine does not answer; containers are left as they are", "err", err)
	}
	if err == nil {
		a.answered = now
		a.vitals.EngineError = ""
		a.vitals.Silent = 0
	} else {
		a.vitals.EngineError = err.Error()
		a.vitals.Silent = now.Sub(a.answered)
	}
	if (err == nil) != (was == "") {
		a.reportSoon()
	}
}
