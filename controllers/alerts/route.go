package alerts

import (
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/controllers/alerts/receiver"
	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/redact"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// route is a receiver of mainstay.yaml or of --webhooks, or the heartbeat.
type route struct {
	object.AlertReceiver
	webhook *Webhook // nil unless it is from --webhooks
}

// settings returns spec.alerts. It is never nil.
func settings(view state.Reader) *object.AlertsSpec {
	if cluster := tables.Cluster(view); cluster != nil && cluster.Spec.Alerts != nil {
		return cluster.Spec.Alerts
	}
	return &object.AlertsSpec{}
}

func clusterName(view state.Reader) string {
	if cluster := tables.Cluster(view); cluster != nil {
		return cluster.Name
	}
	return "Mainstay" // a server that has restarted without a quorum may not know the name
}

func (s *Service) routes(view state.Reader) (routes []route) {
	spec := settings(view)
	for _, r := range spec.Receivers {
		routes = append(routes, route{AlertReceiver: r})
	}
	for _, hook := range s.Webhooks {
		routes = append(routes, route{object.AlertReceiver{Name: hook.Name, Type: hook.Target.Type}, &hook})
	}
	if h := spec.Heartbeat; h != nil {
		r := object.AlertReceiver{Name: object.HeartbeatName, Type: receiver.TypeHeartbeat, SecretRef: h.SecretRef}
		routes = append(routes, route{AlertReceiver: r})
	}
	return routes
}

func (s *Service) route(view state.Reader, name string) (route, bool) {
	for _, r := range s.routes(view) {
		if r.Name == name {
			return r, true
		}
	}
	return route{}, false
}

// target returns a route's address, if it exists and is well formed.
func (s *Service) target(view state.Reader, r route) (receiver.Target, error) {
	if r.webhook != nil {
		return r.webhook.Target, nil
	}
	key := state.Key{Namespace: r.SecretRef.Namespace, Name: r.SecretRef.Name}
	secret, ok := state.Get[*corev1.Secret](view, key)
	if !ok {
		return receiver.Target{}, fmt.Errorf("its Secret %s does not exist", key)
	}
	address, ok := secret.Data[r.SecretRef.Key]
	if !ok {
		return receiver.Target{}, fmt.Errorf("its Secret %s has no key %s", key, r.SecretRef.Key)
	}
	target := receiver.Target{Type: r.Type, Address: redact.NewSecret(string(address)), Dial: s.Dial}
	return target, target.Check()
}

// filter returns what a route may and should hear of from the leader.
func (r route) filter(checks *health.Checks) health.Filter {
	return func(ref health.Ref) bool {
		switch {
		case len(r.Namespaces) > 0:
			return slices.Contains(r.Namespaces, ref.Namespace)
		case ref.Kind == kindRevision:
			return r.webhook == nil // a webhook is already told of each commit's outcome
		case ref.Kind == kindCluster && ref.Part == partQuorum:
			return checks.StateOf(ref) != health.Down // see WatchQuorum
		}
		return ref.Kind != kindCluster || ref.Part != r.part()
	}
}

// covers reports whether the route includes everything that a route for these namespaces does.
func (r route) covers(namespaces []string) bool {
	isOutside := func(namespace string) bool { return !slices.Contains(r.Namespaces, namespace) }
	return len(r.Namespaces) == 0 || len(namespaces) > 0 && !slices.ContainsFunc(namespaces, isOutside)
}

// part names the route in health.
func (r route) part() string {
	if r.Type == receiver.TypeHeartbeat {
		return r.Name
	}
	return "receiver " + r.Name
}

// failureChecks returns a check for each route whose deliveries keep failing.
func failureChecks(view state.Reader, routes []route) (checks []health.Check) {
	for _, r := range routes {
		record := recordOf(view, r.Name)
		if record.FailingSince == nil {
			continue
		}
		ref := health.Ref{Kind: kindCluster, Part: r.part()}
		text := fmt.Sprintf("alerts do not reach the receiver %s: %s", r.Name, record.Error)
		if r.Type == receiver.TypeHeartbeat {
			text = "the heartbeat does not reach its URL: " + record.Error
		}
		checks = append(checks, health.Check{
			Subject:  ref,
			State:    health.Degraded,
			Reason:   "DeliveryFailing",
			Since:    record.FailingSince.Time,
			Advisory: true,
			Steps:    []health.Step{{Ref: ref, Text: text, Command: "mainstay alerts test " + r.Name}},
		})
	}
	return checks
}
