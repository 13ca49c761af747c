package issuer

import (
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/controllers/certificate/acme"
	"github.com/mainstay-cluster/mainstay/internal/hostport"
	"github.com/mainstay-cluster/mainstay/internal/object/traffic"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

func nodeWithStartingRouter() *corev1.Node {
	node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "n1"}}
	node.Status.Conditions = []corev1.NodeCondition{{
		Type:    hostport.RouterUnavailable,
		Status:  corev1.ConditionTrue,
		Reason:  hostport.ReasonRouterStarting,
		Message: traffic.PortList{"80/TCP": "the router is starting"}.Encode(),
	}}
	return node
}

func TestValidationWaitsUntilARouterListens(t *testing.T) {
	withFakeEnv(t, func(w *fakeEnv) {
		statetest.Put(w.T, w.store, nodeWithStartingRouter())
		time.AfterFunc(time.Minute, func() {
			if status := w.certificate("web").Status; status.NotAfter != nil || len(status.Validated) > 0 {
				w.Errorf("the host was validated without a router: %+v", status)
			}
			statetest.Update(w.T, w.store, func(tx *state.Txn) {
				node, _ := state.Get[*corev1.Node](tx, state.Key{Name: "n1"})
				node = node.DeepCopy()
				node.Status.Conditions = nil
				tx.SetStatus(node)
			})
		})
		w.runLeader(time.Minute + 45*time.Second)
		if status := w.certificate("web").Status; status.NotAfter == nil {
			w.Errorf("there is no certificate soon after the router has started: %+v", status)
		}
	}, "web")
}

func TestFailureNamesTheMissingRouterAndTheNextAttempt(t *testing.T) {
	withFakeEnv(t, func(w *fakeEnv) {
		statetest.Put(w.T, w.store, nodeWithStartingRouter())
		w.runLeader(routerStartTimeout + 30*time.Second)
		status := w.certificate("web").Status
		want := errNoRouter.Message + " (next attempt: " + status.RetryAt.UTC().Format("2 Jan 15:04")
		if !strings.HasPrefix(status.Message, want) || status.RetryAt.Time.Before(time.Now()) {
			w.Errorf("the next attempt is at %s: %s", status.RetryAt, status.Message)
		}
	}, "web")
}

func TestFailedValidationNamesTheProgramOnPort80(t *testing.T) {
	withFakeEnv(t, func(w *fakeEnv) {
		node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "n1"}}
		node.Status.Conditions = []corev1.NodeCondition{{
			Type:    traffic.PortsInUse,
			Status:  corev1.ConditionTrue,
			Message: traffic.PortList{"80/TCP": "nginx"}.Encode(),
		}}
		statetest.Put(w.T, w.store, node)
		w.reject = func(acme.Order) error { return &acme.Error{Message: "404", ValidationFailed: true} }
		w.runLeader(30 * time.Second)
		const want = "port 80 of node n1 is used by nginx, and not by the router; 404"
		if got := w.certificate("web").Status.Message; !strings.HasPrefix(got, want) {
			w.Errorf("the message is %q", got)
		}
	}, "web")
}
