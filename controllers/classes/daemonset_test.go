package classes_test

import (
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	nodev1 "k8s.io/api/node/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/controllers/classes"
	"github.com/mainstay-cluster/mainstay/controllers/daemonset"
	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/kube"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/state"
)

func TestDaemonSetFollowsRuntimeClass(t *testing.T) {
	node := func(handler string) *corev1.Node {
		n := &corev1.Node{}
		n.Name, n.Labels = "with-"+handler, map[string]string{podspec.RuntimeLabel(handler): "true"}
		n.Status.Conditions = []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionTrue}}
		return n
	}
	sandbox := &nodev1.RuntimeClass{ObjectMeta: metav1.ObjectMeta{Name: "sandbox"}, Handler: "runsc"}
	set := &appsv1.DaemonSet{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "agent"}}
	set.Spec.Template.Labels = map[string]string{"app": "agent"}
	set.Spec.Selector = &metav1.LabelSelector{MatchLabels: set.Spec.Template.Labels}
	set.Spec.Template.Spec.RuntimeClassName = &sandbox.Name
	kube.Default(set)

	c := newCluster(t, object.Level, sandbox, node("runsc"), node("kata"))
	c.settler = engine.NewSerialRunner(c.store, append(classes.Controllers(), daemonset.Controller(nil)))
	c.change(func(tx *state.Txn) { tx.Create(set) })
	c.expect("at first", "[with-runsc]", podspec.PinnedNode)
	edit(c, sandbox, func(class *nodev1.RuntimeClass) { class.Handler = "kata" })
	c.expect("with a new handler", "[with-kata]", podspec.PinnedNode)
}
