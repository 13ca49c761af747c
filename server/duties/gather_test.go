package duties

import (
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	apimeta "k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/server/peers"
	"github.com/mainstay-cluster/mainstay/state/statetest"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// gathering runs gather on a store with these objects, and sends its result to done.
func gathering(t *testing.T, objects ...object.Object) (d *Duties, done chan error) {
	t.Helper()
	p := &peers.Peers{Store: statetest.New(t, objects...), Log: slog.New(slog.DiscardHandler)}
	d = &Duties{Peers: p, Quiet: QuietTime}
	done = make(chan error, 1)
	go func() { done <- d.gather(t.Context()) }()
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

// Each node that joins restarts the quiet time.
func TestGatherEndsOnceNoNodeHasComeForAWhile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, done := gathering(t, recoveringCluster(), joinedNode("n1"))
		for _, name := range []string{"n2", "n3"} {
			time.Sleep(QuietTime - time.Second)
			statetest.Put(t, d.Store, joinedNode(name))
		}
		last := time.Now()
		if err := <-done; err != nil {
			t.Fatal(err)
		}
		if waited := time.Since(last); waited != QuietTime {
			t.Errorf("it ended %v after the last node came, want %v", waited, QuietTime)
		}
	})
}

// gather waits for the declared nodes first, and then for any others: undeclared nodes may still be missing when all
// declared ones have joined.
func TestGatherWaitsForDeclaredNodesAndThenForOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		declared := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "n2"}}
		d, done := gathering(t, recoveringCluster(), joinedNode("n1"), declared)
		waiting := apimeta.FindStatusCondition(tables.Cluster(d.Store.View()).Status.Conditions, object.Recovering)
		if !strings.HasSuffix(waiting.Message, ": n2") {
			t.Errorf("it waits for %q, want n2", waiting.Message)
		}
		start := time.Now()
		if err := <-done; err != nil {
			t.Fatal(err)
		}
		if waited := time.Since(start); waited != patience+QuietTime {
			t.Errorf("it ended after %v, want %v", waited, patience+QuietTime)
		}
	})
}

// A new cluster has no Pods anywhere, so it waits for nobody.
func TestGatherDoesNotDelayANewCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		declared := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "n2"}}
		_, done := gathering(t, &object.Cluster{ObjectMeta: metav1.ObjectMeta{Name: "home"}}, joinedNode("n1"),
			declared)
		start := time.Now()
		if err := <-done; err != nil || time.Since(start) > 0 {
			t.Errorf("it ended after %v with %v, want at once", time.Since(start), err)
		}
	})
}
