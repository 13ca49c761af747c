package health

import (
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podproblem"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// shop is a cluster with a site, two web Pods and a database on the node n1. It has no controllers: its methods write
// what controllers and nodes would.
type shop struct {
	t       testing.TB
	store   *state.Store
	monitor *Monitor
}

func newShop(t testing.TB) *shop {
	cluster := &object.Cluster{ObjectMeta: metav1.ObjectMeta{Name: "prod"}}
	cluster.Status = object.ClusterStatus{Level: object.Level, Revision: "first"}
	s := &shop{t: t, store: statetest.New(t, cluster)}
	s.monitor = NewMonitor(s.store)
	s.create(readyNode("n1"), readyNode("n2"))

	claim := &corev1.PersistentVolumeClaim{ObjectMeta: inShop("data")}
	claim.Spec.VolumeName, claim.Status.Phase = "pv1", corev1.ClaimBound
	volume := &corev1.PersistentVolume{ObjectMeta: metav1.ObjectMeta{Name: "pv1"}}
	volume.Spec.NodeAffinity, volume.Status.Phase = provision.VolumeAffinityFor("n1"), corev1.VolumeBound
	volume.Spec.ClaimRef = &corev1.ObjectReference{Namespace: "shop", Name: "data"}
	s.create(claim, volume, siteFor("web"))

	data := corev1.VolumeSource{PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: "data"}}
	s.addApp("db", 1, corev1.PodSpec{
		NodeName:   "n1",
		Containers: []corev1.Container{{Name: "app"}},
		Volumes:    []corev1.Volume{{Name: "data", VolumeSource: data}},
	})
	s.addApp("web", 2, corev1.PodSpec{
		NodeName:   "n2",
		Containers: []corev1.Container{{Name: "app", Env: []corev1.EnvVar{{Name: "DB_HOST", Value: "db"}}}},
	})
	s.expect(Healthy)
	return s
}

func inShop(name string) metav1.ObjectMeta { return metav1.ObjectMeta{Namespace: "shop", Name: name} }

func readyNode(name string) *corev1.Node {
	node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name}}
	node.Status.Conditions = []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionTrue}}
	return node
}

func siteFor(service string) *networkingv1.Ingress {
	backend := &networkingv1.IngressServiceBackend{Name: service, Port: networkingv1.ServiceBackendPort{Number: 80}}
	rule := networkingv1.IngressRule{Host: "shop.example.com"}
	rule.HTTP = &networkingv1.HTTPIngressRuleValue{Paths: []networkingv1.HTTPIngressPath{{
		Path:     "/",
		PathType: new(networkingv1.PathTypePrefix),
		Backend:  networkingv1.IngressBackend{Service: backend},
	}}}
	site := &networkingv1.Ingress{ObjectMeta: inShop("site")}
	site.Spec.Rules = []networkingv1.IngressRule{rule}
	return site
}

// addApp adds a ReplicaSet with the Ready Pods NAME-0, NAME-1 and so on, and its Service.
func (s *shop) addApp(name string, replicas int32, spec corev1.PodSpec) {
	labels := map[string]string{"app": name}
	set := &appsv1.ReplicaSet{ObjectMeta: inShop(name)}
	set.Spec.Replicas = &replicas
	set.Spec.Template = corev1.PodTemplateSpec{ObjectMeta: metav1.ObjectMeta{Labels: labels}, Spec: spec}
	svc := &corev1.Service{ObjectMeta: inShop(name), Spec: corev1.ServiceSpec{Selector: labels}}
	slice := &discoveryv1.EndpointSlice{ObjectMeta: inShop(name)}
	slice.Labels = map[string]string{discoveryv1.LabelServiceName: name}
	s.create(set, svc, slice)
	var pods []object.Object
	for i := range replicas {
		pods = append(pods, s.newPod(name, fmt.Sprintf("%s-%d", name, i), podIsReady))
	}
	s.create(pods...)
	s.syncApp(name)
}

func (s *shop) newPod(app, name string, status func(*corev1.Pod)) *corev1.Pod {
	set, _ := state.Get[*appsv1.ReplicaSet](s.store.View(), state.Key{Namespace: "shop", Name: app})
	pod := &corev1.Pod{ObjectMeta: inShop(name), Spec: set.Spec.Template.Spec}
	pod.Labels = set.Spec.Template.Labels
	pod.OwnerReferences = []metav1.OwnerReference{*metav1.NewControllerRef(set, object.KindOf(set).GroupVersionKind)}
	status(pod)
	return pod
}

func (s *shop) create(objects ...object.Object) {
	statetest.Update(s.t, s.store, func(tx *state.Txn) {
		for _, obj := range objects {
			tx.Create(obj)
		}
	})
}

// change edits an object and its status. Nodes and the Cluster have no namespace.
func change[T object.Object](s *shop, name string, edit func(T)) {
	s.t.Helper()
	key := state.Key{Name: name}
	if object.KindFor[T]().Namespaced {
		key.Namespace = "shop"
	}
	writes := []func(*state.Txn, object.Object){(*state.Txn).Update}
	if _, hasStatus := reflect.TypeFor[T]().Elem().FieldByName("Status"); hasStatus {
		writes = append(writes, (*state.Txn).SetStatus)
	}
	for _, write := range writes {
		statetest.Update(s.t, s.store, func(tx *state.Txn) {
			stored, ok := state.Get[T](tx, key)
			if !ok {
				s.t.Fatalf("%s does not exist", name)
			}
			edited := stored.DeepCopyObject().(T)
			edit(edited)
			write(tx, edited)
		})
	}
}

// setPods changes the status of Pods of one application.
func (s *shop) setPods(status func(*corev1.Pod), pods ...string) {
	for _, name := range pods {
		change(s, name, status)
	}
	app, _, _ := strings.Cut(pods[0], "-")
	s.syncApp(app)
}

// replacePod deletes a Pod, and creates another one of the same name.
func (s *shop) replacePod(name string, status func(*corev1.Pod)) {
	app, _, _ := strings.Cut(name, "-")
	s.deletePod(name)
	s.create(s.newPod(app, name, status))
	s.syncApp(app)
}

func (s *shop) deletePod(name string) {
	statetest.Update(s.t, s.store, func(tx *state.Txn) {
		pod, _ := state.Get[*corev1.Pod](tx, state.Key{Namespace: "shop", Name: name})
		tx.Delete(pod)
	})
}

// syncApp derives the status of a ReplicaSet and the endpoints of its Service from its Pods.
func (s *shop) syncApp(name string) {
	var endpoints []discoveryv1.Endpoint
	change(s, name, func(set *appsv1.ReplicaSet) {
		set.Status, endpoints = appsv1.ReplicaSetStatus{ObservedGeneration: set.Generation}, nil
		for pod := range tables.PodsOf(s.store.View(), set) {
			set.Status.Replicas++
			if podstatus.PodReady(pod) {
				set.Status.ReadyReplicas++
				set.Status.AvailableReplicas++
				endpoints = append(endpoints, discoveryv1.Endpoint{})
			}
		}
	})
	change(s, name, func(slice *discoveryv1.EndpointSlice) { slice.Endpoints = endpoints })
}

// commit changes the template of an application.
func (s *shop) commit(app string) {
	image := fmt.Sprint("app:", s.store.View().Version)
	change(s, app, func(set *appsv1.ReplicaSet) { set.Spec.Template.Spec.Containers[0].Image = image })
}

// declare records the commit that last changed an object.
func (s *shop) declare(obj object.Object, commit string) {
	source := &object.Source{Spec: object.SourceSpec{Kind: RefOf(obj).Kind, Name: obj.GetName(), Commit: commit}}
	source.Namespace, source.Name = obj.GetNamespace(), object.SourceName(object.KindOf(obj), obj.GetName())
	s.create(source)
}

func (s *shop) report() Report { return s.monitor.Current().Report(nil) }

// expect checks the cluster's state, and the causes of its findings.
func (s *shop) expect(want State, causes ...string) {
	s.t.Helper()
	expectReport(s.t, s.report(), want, causes...)
}

func expectReport(t testing.TB, report Report, want State, causes ...string) {
	t.Helper()
	var got []string
	for _, f := range report.Findings {
		got = append(got, f.Cause)
	}
	if diff := cmp.Diff(causes, got); diff != "" || report.State != want {
		t.Fatalf("the cluster is %s, want %s; causes (-want +got):\n%s", report.State, want, diff)
	}
}

func (s *shop) expectState(want State) {
	s.t.Helper()
	if report := s.report(); report.State != want {
		s.t.Fatalf("at %s, the cluster is %s, want %s: %s", time.Now().Format(time.TimeOnly), report.State, want,
			report.Cause)
	}
}

// The states of a Pod.

func setPodStatus(pod *corev1.Pod, phase corev1.PodPhase, ready corev1.ConditionStatus, c corev1.ContainerStatus) {
	c.Name, c.Ready = "app", ready == corev1.ConditionTrue
	condition := corev1.PodCondition{Type: corev1.PodReady, Status: ready, LastTransitionTime: metav1.Now()}
	pod.Status = corev1.PodStatus{
		Phase:             phase,
		Conditions:        []corev1.PodCondition{condition},
		ContainerStatuses: []corev1.ContainerStatus{c},
	}
}

func runningSince(pod *corev1.Pod) corev1.ContainerStatus {
	if all := pod.Status.ContainerStatuses; len(all) > 0 && all[0].State.Running != nil {
		return all[0]
	}
	return corev1.ContainerStatus{
		State: corev1.ContainerState{Running: &corev1.ContainerStateRunning{StartedAt: metav1.Now()}},
	}
}

func podIsReady(pod *corev1.Pod) {
	setPodStatus(pod, corev1.PodRunning, corev1.ConditionTrue, runningSince(pod))
}

func podIsNotReady(pod *corev1.Pod) {
	setPodStatus(pod, corev1.PodRunning, corev1.ConditionFalse, runningSince(pod))
}

func podIsCreating(pod *corev1.Pod) {
	waiting := corev1.ContainerState{Waiting: &corev1.ContainerStateWaiting{Reason: "ContainerCreating"}}
	setPodStatus(pod, corev1.PodPending, corev1.ConditionFalse, corev1.ContainerStatus{State: waiting})
}

func podIsCrashing(pod *corev1.Pod) {
	exit := &corev1.ContainerStateTerminated{ExitCode: 1, Reason: "Error", Message: "wrong password hunter2"}
	setPodStatus(pod, corev1.PodRunning, corev1.ConditionFalse, corev1.ContainerStatus{
		RestartCount: 3,
		State: corev1.ContainerState{
			Waiting: &corev1.ContainerStateWaiting{Reason: podproblem.CrashLoop},
		},
		LastTerminationState: corev1.ContainerState{Terminated: exit},
	})
}

func podIsUnschedulable(pod *corev1.Pod) {
	pod.Spec.NodeName = ""
	pod.Status = corev1.PodStatus{Phase: corev1.PodPending, Conditions: []corev1.PodCondition{{
		Type:    corev1.PodScheduled,
		Status:  corev1.ConditionFalse,
		Reason:  corev1.PodReasonUnschedulable,
		Message: "0/2 nodes are available",
	}}}
}
