package simulate_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/controllers/declared"
	"github.com/mainstay-cluster/mainstay/controllers/deployment"
	"github.com/mainstay-cluster/mainstay/controllers/endpoints"
	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/controllers/garbagecollector"
	"github.com/mainstay-cluster/mainstay/controllers/loadbalancer"
	"github.com/mainstay-cluster/mainstay/controllers/prepull"
	"github.com/mainstay-cluster/mainstay/controllers/replicaset"
	"github.com/mainstay-cluster/mainstay/controllers/revision"
	"github.com/mainstay-cluster/mainstay/controllers/service"
	"github.com/mainstay-cluster/mainstay/controllers/statefulset"
	"github.com/mainstay-cluster/mainstay/controllers/volume"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/kube"
	"github.com/mainstay-cluster/mainstay/internal/object/uptime"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/plan/effect"
	"github.com/mainstay-cluster/mainstay/plan/plantest"
	"github.com/mainstay-cluster/mainstay/plan/simulate"
	"github.com/mainstay-cluster/mainstay/sched"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

// liveCluster returns the controllers and rules of the live path.
func liveCluster() simulate.Cluster {
	return simulate.Cluster{
		Controllers: append([]engine.Controller{
			deployment.Controller(sched.PlaceSuccessors), prepull.Controller(), replicaset.Controller(nil),
			statefulset.Controller(sched.PlaceSuccessors),
			service.Controller(), loadbalancer.Controller(), endpoints.Controller(),
			declared.DriftController(kube.Default), declared.PodReplacementController(), revision.Controller(nil),
		}, slices.Concat(volume.Controllers(), garbagecollector.Controllers())...),
		Rules: plan.Rules{Default: kube.Default, ValidateUpdate: kube.ValidateUpdate, Message: kube.Message},
	}
}

// nodes returns a Cluster and Ready nodes with room for four Pods each.
func nodes(names ...string) (out []object.Object) {
	for _, name := range names {
		out = append(out, &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name}, Status: corev1.NodeStatus{
			Conditions:  []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionTrue}},
			Allocatable: corev1.ResourceList{corev1.ResourcePods: resource.MustParse("4")},
		}})
	}
	return append(out, &object.Cluster{
		ObjectMeta: metav1.ObjectMeta{Name: "test"},
		Status:     object.ClusterStatus{Revision: "one", Level: object.Level},
	})
}

func desired(t testing.TB, manifests ...string) (out []plan.Desired) {
	t.Helper()
	for i, manifest := range manifests {
		out = append(out, plantest.Desired(t, fmt.Sprintf("%d.yaml", i), manifest))
	}
	return out
}

func deploy(name, image string, replicas int) string {
	return fmt.Sprintf(`
apiVersion: apps/v1
kind: Deployment
metadata: {name: %[1]s, namespace: default}
spec:
  replicas: %[3]d
  minReadySeconds: 5
  selector: {matchLabels: {app: %[1]s}}
  template:
    metadata: {labels: {app: %[1]s}}
    spec: {containers: [{name: main, image: %[2]q}]}
`, name, image, replicas)
}

// settings returns the ConfigMap of configured.
func settings(value string) string {
	return "{apiVersion: v1, kind: ConfigMap, metadata: {name: s, namespace: default}, data: {a: '" + value + "'}}"
}

// configured returns a Deployment that is rolled out again when its ConfigMap changes.
func configured(name string) string {
	text := strings.Replace(deploy(name, "web:1", 2), "default}",
		`default, annotations: {mainstay.dev/roll-on-config-change: "true"}}`, 1)
	text = strings.Replace(text, "name: main,", "name: main, volumeMounts: [{name: v, mountPath: /v}],", 1)
	const volumes = "volumes: [{name: v, configMap: {name: s}}], "
	return strings.Replace(text, "spec: {containers:", "spec: {"+volumes+"containers:", 1)
}

// stateful returns a StatefulSet. Its updates replace only the Pods whose ordinal is at least partition.
func stateful(name, image string, replicas, partition int) string {
	text := strings.Replace(deploy(name, image, replicas), "Deployment", "StatefulSet", 1)
	return fmt.Sprintf("%s  updateStrategy: {rollingUpdate: {partition: %d}}\n", text, partition)
}

const job = "{apiVersion: v1, kind: Pod, metadata: {name: job, namespace: default}, " +
	"spec: {containers: [{name: main, image: 'job:1'}]}}"

// clusterWith returns a cluster in which the Pods of manifests run.
func clusterWith(t testing.TB, objects []object.Object, manifests ...string) *state.Store {
	t.Helper()
	s := statetest.New(t, objects...)
	if len(manifests) > 0 {
		applyAndConverge(t, s, manifests...)
	}
	return s
}

// applyAndConverge applies manifests to the store itself, and waits until the rollouts have finished.
func applyAndConverge(t testing.TB, s *state.Store, manifests ...string) {
	t.Helper()
	if err := simulate.ApplyAndConverge(t.Context(), s, liveCluster(), desired(t, manifests...)); err != nil {
		t.Fatal(err)
	}
}

// runPlan simulates a commit of manifests. It fails the test if that changes the store or does not converge.
func runPlan(t testing.TB, s *state.Store, manifests ...string) effect.Report {
	t.Helper()
	before := s.View()
	report, err := simulate.Run(t.Context(), before, liveCluster(), desired(t, manifests...), simulate.Commit{
		Hash:    "abc",
		Subject: "try",
	})
	if err != nil {
		t.Fatal(err)
	}
	if s.View() != before {
		t.Error("the store itself was changed")
	}
	if report.Pods.Unfinished != "" {
		t.Errorf("unfinished: %s", report.Pods.Unfinished)
	}
	return report
}

func TestSimulate(t *testing.T) {
	two := nodes("n1", "n2")
	for name, tc := range map[string]struct {
		before, manifests []string // what is declared before and after the commit
		want              effect.PodReport
	}{
		"a new deployment": {
			manifests: []string{deploy("web", "web:1", 6)},
			want: effect.PodReport{Created: 6, Workloads: []effect.Workload{
				{
					Kind:      "Deployment",
					Namespace: "default",
					Name:      "web",
					Created:   6,
					Nodes:     []effect.NodePodCount{{Node: "n1", Pods: 3}, {Node: "n2", Pods: 3}},
				},
			}},
		},
		"another image": {
			before:    []string{deploy("web", "web:1", 2), deploy("db", "db:1", 1)},
			manifests: []string{deploy("web", "web:2", 2), deploy("db", "db:1", 1)},
			want: effect.PodReport{Kept: 1, Replaced: 2, Workloads: []effect.Workload{
				{
					Kind:      "Deployment",
					Namespace: "default",
					Name:      "web",
					Replaced:  2,
					Nodes:     []effect.NodePodCount{{Node: "n1", Pods: 1}, {Node: "n2", Pods: 1}},
				},
			}},
		},
		"another configuration": {
			before:    []string{settings("1"), configured("web"), deploy("db", "db:1", 1)},
			manifests: []string{settings("2"), configured("web"), deploy("db", "db:1", 1)},
			want: effect.PodReport{Kept: 1, Replaced: 2, Workloads: []effect.Workload{
				{
					Kind:      "Deployment",
					Namespace: "default",
					Name:      "web",
					Replaced:  2,
					Nodes:     []effect.NodePodCount{{Node: "n1", Pods: 1}, {Node: "n2", Pods: 1}},
				},
			}},
		},
		"a StatefulSet with a partition": {
			before:    []string{stateful("db", "db:1", 3, 1)},
			manifests: []string{stateful("db", "db:2", 3, 1)},
			want: effect.PodReport{Kept: 1, Replaced: 2, Workloads: []effect.Workload{
				{
					Kind:      "StatefulSet",
					Namespace: "default",
					Name:      "db",
					Kept:      1,
					Replaced:  2,
					Nodes:     []effect.NodePodCount{{Node: "n1", Pods: 1}, {Node: "n2", Pods: 1}},
				},
			}},
		},
		"more replicas than fit": {
			before:    []string{deploy("web", "web:1", 6)},
			manifests: []string{deploy("web", "web:1", 11)},
			want: effect.PodReport{
				Kept:          6,
				Created:       5,
				Unschedulable: 3,
				Workloads: []effect.Workload{{
					Kind:      "Deployment",
					Namespace: "default",
					Name:      "web",
					Kept:      6,
					Created:   5,
					Nodes:     []effect.NodePodCount{{Node: "n1", Pods: 1}, {Node: "n2", Pods: 1}},
					Unschedulable: []effect.Unschedulable{
						{Reason: "0/2 nodes are available: 2 Too many pods.", Pods: 3},
					},
				}},
			},
		},
		"fewer replicas and a Pod that is no longer declared": {
			before:    []string{deploy("web", "web:1", 3), job},
			manifests: []string{deploy("web", "web:1", 1)},
			want: effect.PodReport{Kept: 1, Deleted: 3, Workloads: []effect.Workload{
				{Kind: "Deployment", Namespace: "default", Name: "web", Kept: 1, Deleted: 2},
				{Kind: "Pod", Namespace: "default", Name: "job", Deleted: 1},
			}},
		},
		"a bare Pod with another image": {
			before:    []string{job},
			manifests: []string{strings.Replace(job, "job:1", "job:2", 1)},
			want: effect.PodReport{Replaced: 1, Workloads: []effect.Workload{
				{
					Kind:      "Pod",
					Namespace: "default",
					Name:      "job",
					Replaced:  1,
					Nodes:     []effect.NodePodCount{{Node: "n1", Pods: 1}},
				},
			}},
		},
		"only a label": {
			before: []string{deploy("web", "web:1", 3)},
			manifests: []string{
				strings.Replace(deploy("web", "web:1", 3), "default}", "default, labels: {a: b}}", 1),
			},
			want: effect.PodReport{Kept: 3, Workloads: []effect.Workload{}},
		},
		"nothing": {
			before:    []string{deploy("web", "web:1", 3)},
			manifests: []string{deploy("web", "web:1", 3)},
			want:      effect.PodReport{Kept: 3, Workloads: []effect.Workload{}},
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := clusterWith(t, two, tc.before...)
			got := runPlan(t, s, tc.manifests...)
			if diff := cmp.Diff(tc.want, got.Pods, cmpopts.EquateEmpty()); diff != "" {
				t.Errorf("pods (-want +got):\n%s", diff)
			}
			// P8: the commit does what the simulation reported.
			before := uids(s)
			applyAndConverge(t, s, tc.manifests...)
			kept := 0
			for uid := range uids(s) {
				if before[uid] {
					kept++
				}
			}
			if kept != got.Pods.Kept || len(uids(s)) != kept+got.Pods.Replaced+got.Pods.Created {
				t.Errorf("afterwards there are %d Pods, %d of them kept, but the report said %+v",
					len(uids(s)), kept, got.Pods)
			}
		})
	}
}

// uids returns the uids of all Pods.
func uids(s *state.Store) map[string]bool {
	out := map[string]bool{}
	for pod := range state.List[*corev1.Pod](s.View(), "") {
		out[string(pod.UID)] = true
	}
	return out
}

// Pods that an earlier commit is still replacing are not counted as changes of this one.
func TestPlanExcludesRolloutInProgress(t *testing.T) {
	s := clusterWith(t, nodes("n1"), deploy("web", "web:1", 2))
	if err := simulate.Activate(t.Context(), s, liveCluster(), desired(t, deploy("web", "web:2", 2))); err != nil {
		t.Fatal(err)
	}
	got := runPlan(t, s, deploy("web", "web:2", 2),
		"{apiVersion: v1, kind: ConfigMap, metadata: {name: c, namespace: default}}")
	if len(got.Pods.Workloads) != 0 || got.Pods.Kept != 2 || got.Counts.Created != 1 {
		t.Errorf("report = %+v, want one created object, and both Pods kept", got)
	}
}

func TestRunNamesServicesThatLoseTheirLastPod(t *testing.T) {
	web := deploy("web", "web:1", 2)
	labelled := strings.Replace(job, "name: job,", "name: job, labels: {app: job},", 1)
	s := clusterWith(t, nodes("n1", "n2"),
		web, serviceFor("web", "web"), serviceFor("idle", "nobody"), labelled, serviceFor("job", "job"))
	for name, tc := range map[string]struct {
		manifests []string
		want      []string
	}{
		"a typo in its selector": {
			[]string{web, serviceFor("web", "wbe"), serviceFor("idle", "nobody")},
			[]string{"default/web"},
		},
		"no replicas": {
			[]string{deploy("web", "web:1", 0), serviceFor("web", "web")},
			[]string{"default/web"},
		},
		"its Pod fits nowhere any more": {
			[]string{
				web,
				strings.Replace(labelled, "spec: {", "spec: {nodeSelector: {disk: none}, ", 1),
				serviceFor("job", "job"),
			},
			[]string{"default/job"},
		},
		"it is new":               {[]string{web, serviceFor("new", "nobody")}, nil},
		"its Pods are replaced":   {[]string{deploy("web", "web:2", 1), serviceFor("web", "web")}, nil},
		"it is deleted with them": {[]string{serviceFor("idle", "nobody")}, nil},
		"it never had a Pod":      {[]string{web, serviceFor("web", "web"), serviceFor("idle", "still-nobody")}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			if got := runPlan(t, s, tc.manifests...).Pods.ServicesWithoutPods; !slices.Equal(got, tc.want) {
				t.Errorf("Services without Pods = %v, want %v", got, tc.want)
			}
		})
	}
}

// A Pod that has only just become Ready holds up a rollout for minReadySeconds. The simulation lets that time pass.
func TestRolloutFinishesDespiteMinReadySeconds(t *testing.T) {
	s := clusterWith(t, nodes("n1"), deploy("web", "web:1", 1))
	if err := simulate.Activate(t.Context(), s, liveCluster(), desired(t, deploy("web", "web:2", 1))); err != nil {
		t.Fatal(err)
	}
	if err := engine.RunUntilIdle(t.Context(), s, liveCluster().Controllers, time.Now()); err != nil {
		t.Fatal(err)
	}
	statetest.Update(t, s, func(tx *state.Txn) {
		for pod := range state.List[*corev1.Pod](s.View(), "") {
			if pod.Spec.NodeName == "" {
				pod = pod.DeepCopy()
				pod.Spec.NodeName = "n1"
				tx.Update(pod)
				pod.Status.Conditions = []corev1.PodCondition{{
					Type:               corev1.PodReady,
					Status:             corev1.ConditionTrue,
					LastTransitionTime: metav1.Now(),
				}}
				tx.SetStatus(pod)
			}
		}
	})
	if n := len(uids(s)); n != 2 {
		t.Fatalf("%d Pods, want the old one and a Ready new one; without them this test proves nothing", n)
	}
	applyAndConverge(t, s, deploy("web", "web:2", 1))
	if n := len(uids(s)); n != 1 {
		t.Errorf("%d Pods after the rollout, want 1", n)
	}
}

func TestRunReportsOnlyProblemsIfThereAreAny(t *testing.T) {
	s := clusterWith(t, nodes("n1"), deploy("web", "web:1", 2))
	got := runPlan(t, s, deploy("web", "web:1", -1))
	if len(got.Problems) == 0 || len(got.Objects) != 0 || got.Empty() {
		t.Errorf("report = %+v, want problems and nothing else", got)
	}
}

func TestNodesThatAreNotReadyRunNoPods(t *testing.T) {
	s := clusterWith(t, nodes("n1"), deploy("web", "web:1", 1))
	statetest.Update(t, s, func(tx *state.Txn) {
		node, _ := state.Get[*corev1.Node](tx, state.Key{Name: "n1"})
		node = node.DeepCopy()
		node.Status.Conditions[0].Status = corev1.ConditionUnknown
		tx.SetStatus(node)
	})
	got := runPlan(t, s, deploy("web", "web:2", 1))
	want := effect.PodReport{
		Kept:          1,
		Created:       1,
		Unschedulable: 1,
		Workloads: []effect.Workload{{
			Kind:      "Deployment",
			Namespace: "default",
			Name:      "web",
			Kept:      1,
			Created:   1,
			Unschedulable: []effect.Unschedulable{{
				Reason: "0/1 nodes are available: 1 node(s) were not ready.",
				Pods:   1,
			}},
		}},
	}
	if diff := cmp.Diff(want, got.Pods); diff != "" {
		t.Errorf("pods (-want +got):\n%s", diff)
	}
}

// BenchmarkRun simulates a commit that declares 4 000 existing objects and changes 200 of them.
func BenchmarkRun(b *testing.B) {
	manifests := func(image string) (out []string) {
		for i := range 1000 {
			tag := "1"
			if i%10 == 0 {
				tag = image
			}
			out = append(out, deploy(fmt.Sprintf("web-%d", i), "web:"+tag, 0),
				fmt.Sprintf("{apiVersion: v1, kind: ConfigMap, metadata: {name: c-%d, namespace: default}, "+
					"data: {a: %q}}", i, tag),
				fmt.Sprintf("{apiVersion: v1, kind: Secret, metadata: {name: s-%d, namespace: default}}", i),
				fmt.Sprintf("{apiVersion: v1, kind: Service, metadata: {name: web-%d, namespace: default}, "+
					"spec: {selector: {app: web-%d}, ports: [{port: 80}]}}", i, i))
		}
		return out
	}
	s := clusterWith(b, nodes("n1", "n2"), manifests("1")...)
	changed := desired(b, manifests("2")...)
	for b.Loop() {
		report, err := simulate.Run(b.Context(), s.View(), liveCluster(), changed, simulate.Commit{})
		if err != nil || report.Counts.Changed != 200 {
			b.Fatalf("%+v, %v", report.Counts, err)
		}
	}
}

func TestSimulateAssumesThatStartedPodsStayUp(t *testing.T) {
	s := clusterWith(t, nodes("n1"), stateful("db", "db:1", 2, 0))
	want := runPlan(t, s, stateful("db", "db:2", 2, 0)).Pods
	statetest.Update(t, s, func(tx *state.Txn) {
		for pod := range state.List[*corev1.Pod](s.View(), "") {
			pod = pod.DeepCopy()
			for i := range pod.Status.Conditions {
				pod.Status.Conditions[i].Reason = uptime.ReasonJustStarted
			}
			tx.SetStatus(pod)
		}
	})
	got := runPlan(t, s, stateful("db", "db:2", 2, 0)).Pods
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("Pods (-want +got):\n%s", diff)
	}
}
