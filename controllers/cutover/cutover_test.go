package cutover

import (
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

// addService adds a Compose service that is being updated from v1 to v2. Only the Pod of v1 is ready.
func addService(t *testing.T, store *state.Store, name, subnet string) {
	labels := map[string]string{object.ComposeProjectLabel: "shop", object.ComposeServiceLabel: name}
	template := func(release string) corev1.PodTemplateSpec {
		spec := corev1.PodSpec{NodeName: "n1", Containers: []corev1.Container{{Name: name, Image: release}}}
		return corev1.PodTemplateSpec{ObjectMeta: metav1.ObjectMeta{Labels: labels}, Spec: spec}
	}
	create := func(obj object.Object, name string, owner object.Object) {
		obj.SetNamespace("shop")
		obj.SetName(name)
		if owner != nil {
			kind := object.KindOf(owner)
			stored, _ := state.GetKind(store.View(), kind, state.KeyOf(owner))
			obj.SetOwnerReferences([]metav1.OwnerReference{*metav1.NewControllerRef(stored, kind.GroupVersionKind)})
		}
		statetest.Update(t, store, func(tx *state.Txn) { tx.Create(obj) })
	}
	create(&corev1.Service{Spec: corev1.ServiceSpec{Selector: labels}}, name, nil)
	d := &appsv1.Deployment{Spec: appsv1.DeploymentSpec{Template: template("v2")}}
	d.Spec.Strategy.RollingUpdate = &appsv1.RollingUpdateDeployment{MaxSurge: new(intstr.FromInt32(1))}
	create(d, name, nil)
	for _, number := range []string{"1", "2"} {
		rs := &appsv1.ReplicaSet{Spec: appsv1.ReplicaSetSpec{Template: template("v" + number)}}
		create(rs, name+"-v"+number, d)
		pod := &corev1.Pod{ObjectMeta: rs.Spec.Template.ObjectMeta, Spec: rs.Spec.Template.Spec}
		pod.Status.PodIP = subnet + number
		create(pod, rs.Name, rs)
	}
	setReady(t, store, name+"-v1")
}

// setReady makes a Pod ready, and runs only the cutover controller.
func setReady(t *testing.T, store *state.Store, name string) {
	pod, _ := state.Get[*corev1.Pod](store.View(), state.Key{Namespace: "shop", Name: name})
	pod = pod.DeepCopy()
	pod.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue}}
	statetest.Update(t, store, func(tx *state.Txn) { tx.SetStatus(pod) })
	if err := engine.RunUntilIdle(t.Context(), store, []engine.Controller{Controller()}, time.Now()); err != nil {
		t.Fatal(err)
	}
}

func wantTraffic(t *testing.T, store *state.Store, want ...string) {
	t.Helper()
	var got []string
	for slice := range state.List[*discoveryv1.EndpointSlice](store.View(), "") {
		for _, e := range slice.Endpoints {
			if *e.Conditions.Ready {
				got = append(got, e.TargetRef.Name)
			}
		}
	}
	slices.Sort(got)
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("the Pods that get traffic (-want +got):\n%s", diff)
	}
}

// The EndpointSlice controller would write one Service at a time, so a node could see half of the switch.
func TestSwitchWritesAllEndpointSlicesItself(t *testing.T) {
	store := statetest.New(t)
	addService(t, store, "app", "10.0.1.")
	addService(t, store, "nginx", "10.0.2.")
	setReady(t, store, "nginx-v2")
	wantTraffic(t, store, "app-v1", "nginx-v1")
	setReady(t, store, "app-v2")
	wantTraffic(t, store, "app-v2", "nginx-v2")
}
