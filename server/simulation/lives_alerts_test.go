package simulation

import (
	"cmp"
	"encoding/json"
	"fmt"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/controllers/alerts/receiver"
	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/server"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// alertAudit checks each alert against the cluster at the moment when it arrives.
type alertAudit struct {
	mu       sync.Mutex
	store    string
	open     map[string]receiver.PayloadAlert // by ID
	messages map[string]bool                  // a new leader may repeat one
	faults   []string
}

func (a *alertAudit) receive(s *server.InProcess, body []byte) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if store := tables.Cluster(s.Store.View()).Status.Store; store != a.store { // a new disk knows no earlier alert
		a.store = store
		a.open, a.messages = map[string]receiver.PayloadAlert{}, map[string]bool{}
	}
	var message receiver.Payload
	if err := json.Unmarshal(body, &message); err != nil || a.messages[message.ID] {
		return // an incomplete one is sent again
	}
	a.messages[message.ID] = true
	for _, alert := range message.Alerts {
		if !alert.EndsAt.IsZero() {
			delete(a.open, alert.ID)
			continue
		}
		if fault := cmp.Or(a.whyRedundant(alert), whyUntrue(s, alert)); fault != "" {
			a.faults = append(a.faults, fmt.Sprintf("at %s, %s: %+v", time.Now().Format(time.TimeOnly), fault, alert))
		}
		a.open[alert.ID] = alert
	}
}

func (a *alertAudit) whyRedundant(alert receiver.PayloadAlert) string {
	for _, open := range a.open {
		if open.Subject == alert.Subject && open.Reason == alert.Reason && open.Severity == alert.Severity {
			return "an open alert says the same"
		}
	}
	return ""
}

func whyUntrue(s *server.InProcess, alert receiver.PayloadAlert) string {
	checks := s.Health.Current()
	for _, f := range checks.Report(nil).Findings {
		if f.NameOf(f.Root) != alert.Subject || f.Reason != alert.Reason || !f.State.IsFailing() {
			continue
		}
		node, isNode := state.Get[*corev1.Node](s.Store.View(), state.Key{Name: f.Root.Name})
		// A container that keeps failing may be back before its last failure is reported.
		recoveredAt := checks.RecoveredAt(f)
		hasJustFailedAgain := time.Since(recoveredAt) < 2*time.Second
		saysNotReady := f.IsNodeDown() || f.Reason == "NotJoined"
		switch {
		case !recoveredAt.IsZero() && !hasJustFailedAgain:
			return "the problem is over"
		case isNode && f.Root == health.RefOf(node) && object.NodeReady(node) == saysNotReady:
			return "the node is in another state"
		}
		return ""
	}
	return "nothing fails for that reason"
}

// checkAlerts checks that each alert has said what was broken when it arrived, once.
func (l *life) checkAlerts() {
	audit := &l.cluster.audit
	audit.mu.Lock()
	defer audit.mu.Unlock()
	for _, fault := range audit.faults {
		l.t.Error("a wrong alert arrived " + fault)
	}
	audit.faults = nil
}
