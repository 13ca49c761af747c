package leader

import (
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	apimeta "k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/server/peers"
	"github.com/mainstay-cluster/mainstay/state/statetest"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// startAwaitNodes runs awaitNodes on a store with these objects, and sends its result to done.
func startAwaitNodes(t *testing.T, objects ...object.Object) (d *Runner, done chan error) {
	t.Helper()
	p := &peers.Peers{Store: statetest.New(t, objects...), Log: slog.New(slog.DiscardHandler)}
	d = &Runner{Peers: p, QuietPeriod: DefaultQuietPeriod}
	done = make(chan error, 1)
	go func() { done <- d.awaitNodes(t.Context()) }()
	synctest.Wait()
	return d, done
}

func recoveringCluster() *object.Cluster {
	cluster := &object.Cluster{ObjectMeta: metav1.ObjectMeta{Name: "home"}}
	cluster.Status.Conditions = []metav1.Condition{awaitingNodes("nodes may have joined before")}
	return cluster
}

func joinedNode(name string) *corev1.Node {
	return &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name}, Spec: corev1.NodeSpec{PodCIDR: "10.1.0.0/24"}}
}

// Each node that joins restarts the quiet period.
func TestAwaitNodesReturnsAfterQuietPeriod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, done := startAwaitNodes(t, recoveringCluster(), joinedNode("n1"))
		for _, name := range []string{"n2", "n3"} {
			time.Sleep(DefaultQuietPeriod - time.Second)
			statetest.Put(t, d.Store, joinedNode(name))
		}
		last := time.Now()
		if err := <-done; err != nil {
			t.Fatal(err)
		}
		if waited := time.Since(last); waited != DefaultQuietPeriod {
			t.Errorf("it ended %v after the last node came, want %v", waited, DefaultQuietPeriod)
		}
	})
}

// awaitNodes waits for the declared nodes first, and then for any others: undeclared nodes may still be missing when
// all declared ones have joined.
func TestAwaitNodesWaitsForDeclaredNodesFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		declared := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "n2"}}
		d, done := startAwaitNodes(t, recoveringCluster(), joinedNode("n1"), declared)
		waiting := apimeta.FindStatusCondition(tables.Cluster(d.Store.View()).Status.Conditions, object.Recovering)
		if !strings.Contains(waiting.Message, ": n2;") {
			t.Errorf("it waits for %q, want n2", waiting.Message)
		}
		start := time.Now()
		if err := <-done; err != nil {
			t.Fatal(err)
		}
		if waited := time.Since(start); waited != knownNodesTimeout+DefaultQuietPeriod {
			t.Errorf("it ended after %v, want %v", waited, knownNodesTimeout+DefaultQuietPeriod)
		}
	})
}

// A new cluster has no Pods anywhere, so it waits for nobody.
func TestAwaitNodesDoesNotDelayNewCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		declared := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "n2"}}
		_, done := startAwaitNodes(t, &object.Cluster{ObjectMeta: metav1.ObjectMeta{Name: "home"}}, joinedNode("n1"),
			declared)
		start := time.Now()
		if err := <-done; err != nil || time.Since(start) > 0 {
			t.Errorf("it ended after %v with %v, want immediately", time.Since(start), err)
		}
	})
}
