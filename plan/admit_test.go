package plan_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

// admittedPod is a Pod that gets something from each of the kinds that take part in admission.
var admittedPod = tree{
	{"ns.yaml", namespaceShop},
	{"pod.yaml", strings.Replace(podShop, "spec: {", "spec: {runtimeClassName: sandbox, ", 1)},
	{"priority.yaml", `{apiVersion: scheduling.k8s.io/v1, kind: PriorityClass, metadata: {name: usual},
		value: 10, globalDefault: true}`},
	{"runtime.yaml", `{apiVersion: node.k8s.io/v1, kind: RuntimeClass, metadata: {name: sandbox}, handler: runsc,
		overhead: {podFixed: {cpu: 1}}, scheduling: {tolerations: [{key: sandbox, operator: Exists}]}}`},
	{"limits.yaml", `{apiVersion: v1, kind: LimitRange, metadata: {name: l, namespace: shop},
		spec: {limits: [{type: Container, defaultRequest: {cpu: 250m}}]}}`},
}

// edited returns the files with one text replaced by another.
func (files tree) edited(old, replacement string) tree {
	files = slices.Clone(files)
	for i := range files {
		files[i][1] = strings.Replace(files[i][1], old, replacement, 1)
	}
	return files
}

func storeOf(t *testing.T, objects ...object.Object) *state.Store {
	return statetest.Run(t, state.New(statetest.Schema(), time.Now), objects...)
}

func joinedNode(name string, labels map[string]string, taints ...corev1.Taint) *corev1.Node {
	return &corev1.Node{
		ObjectMeta: metav1.ObjectMeta{Name: name, Labels: labels},
		Spec:       corev1.NodeSpec{PodCIDR: "10.0.0.0/24", PodCIDRs: []string{"10.0.0.0/24"}, Taints: taints},
	}
}

// runAdmitted returns a store in which admittedPod is bound to a node, and that Pod.
func runAdmitted(t *testing.T) (*state.Store, *corev1.Pod) {
	s := storeOf(t, joinedNode("n1", nil))
	activate(t, s, admittedPod, commitA)
	statetest.Update(t, s, func(tx *state.Txn) {
		pod, _ := state.Get[*corev1.Pod](tx, jobKey)
		pod = pod.DeepCopy()
		pod.Spec.NodeName = "n1"
		tx.Update(pod)
	})
	pod, _ := state.Get[*corev1.Pod](s.View(), jobKey)
	return s, pod
}

func TestAdmissionUsesClassesOfSameCommit(t *testing.T) {
	_, pod := runAdmitted(t)
	got := fmt.Sprint(pod.Spec.PriorityClassName, " ", pod.Annotations[podspec.RuntimeHandlerAnnotation], " ",
		pod.Spec.Containers[0].Resources.Requests.Cpu(), " ", pod.Status.QOSClass)
	if want := "usual runsc 250m Burstable"; got != want {
		t.Errorf("class, handler, request and QoS class = %q, want %q", got, want)
	}
}

// P4
func TestAdmittedFieldsAreNotDrift(t *testing.T) {
	for name, tc := range map[string]struct{ old, replacement, want string }{
		"a label":         {"name: job,", "name: job, labels: {a: b},", "update Pod shop/job"},
		"the default":     {`"job:1"`, `"job:1", resources: {requests: {cpu: 250m}}`, "update Pod shop/job"},
		"an image":        {"job:1", "job:2", "replace Pod shop/job"},
		"another default": {"250m", "500m", "update LimitRange shop/l"},
		"another value":   {"value: 10", "value: 20", "update PriorityClass usual"},
	} {
		t.Run(name, func(t *testing.T) {
			s, before := runAdmitted(t)
			p := activate(t, s, admittedPod.edited(tc.old, tc.replacement), commitB)
			if diff := cmp.Diff([]string{tc.want}, steps(p)); diff != "" {
				t.Errorf("steps (-want +got):\n%s", diff)
			}
			after, _ := state.Get[*corev1.Pod](s.View(), jobKey)
			if diff := cmp.Diff(before.Spec, after.Spec); diff != "" {
				t.Errorf("spec of the running Pod (-before +after):\n%s", diff)
			}
			if handler := after.Annotations[podspec.RuntimeHandlerAnnotation]; handler != "runsc" {
				t.Errorf("handler = %q, want runsc", handler)
			}
		})
	}
}

func TestRebuildKeepsAdmittedPod(t *testing.T) {
	_, reported := runAdmitted(t)
	s := storeOf(t, joinedNode("n1", nil), reported)
	got := steps(activate(t, s, admittedPod.edited("250m", "500m"), commitB))
	if !slices.Contains(got, "record Pod shop/job") {
		t.Errorf("steps = %v, want the Pod only recorded", got)
	}
}

func TestRuntimeHandlerIsImmutableWhileInUse(t *testing.T) {
	changed := admittedPod.edited("runsc", "kata")
	s, _ := runAdmitted(t)
	const want = "cannot be changed while Pods such as shop/job are running with runsc"
	if problems := rejected(t, s, changed); problems[0].Path != "runtime.yaml" ||
		!strings.HasPrefix(problems[0].Message, want) {
		t.Errorf("problems = %v, want %q in runtime.yaml", problems, want)
	}
	waiting := storeOf(t)
	activate(t, waiting, admittedPod, commitA)
	activate(t, waiting, changed, commitB)
}

func TestRuntimeMustExistOnNamedNode(t *testing.T) {
	s := storeOf(t, joinedNode("old", nil), joinedNode("new", map[string]string{podspec.RuntimeLabel("runsc"): "true"}))
	problems := rejected(t, s, admittedPod.edited("runtimeClassName", "nodeName: old, runtimeClassName"))
	if problems[0].Field != "spec.nodeName" || problems[0].Code != object.CodeAdmissionDenied {
		t.Errorf("problems = %v, want one with spec.nodeName", problems)
	}
	activate(t, s, admittedPod.edited("runtimeClassName", "nodeName: new, runtimeClassName"), commitA)
}

func quotaShop(hard string) string {
	return "{apiVersion: v1, kind: ResourceQuota, metadata: {name: q, namespace: shop}, spec: {hard: {" + hard + "}}}"
}

func TestQuotaCountsDaemonSetPerNode(t *testing.T) {
	pool := map[string]string{"pool": "a"}
	s := storeOf(t,
		joinedNode("plain", pool),
		joinedNode("lost", pool, corev1.Taint{Key: corev1.TaintNodeUnreachable, Effect: corev1.TaintEffectNoExecute}),
		joinedNode("reserved", pool, corev1.Taint{Key: "reserved", Effect: corev1.TaintEffectNoSchedule}),
		joinedNode("other", nil))
	files := tree{{"ns.yaml", namespaceShop}, {"q.yaml", quotaShop("pods: 2")}, {"d.yaml", webShop}}.
		edited("kind: Deployment", "kind: DaemonSet").
		edited("spec: {containers", "spec: {nodeSelector: {pool: a}, containers")
	problems := rejected(t, s, files.edited("pods: 2", "pods: 1"))
	const want = "is 1, but the namespace needs 2: 2 for DaemonSet web (d.yaml:1; 2 Pods, one per node)"
	if problems[0].Path != "q.yaml" || !strings.HasPrefix(problems[0].Message, want) {
		t.Errorf("problems = %v, want %q in q.yaml", problems, want)
	}
	activate(t, s, files, commitA)

	// A new node exceeds the quota. Only commits that add to the excess are rejected.
	statetest.Put(t, s, joinedNode("new", pool))
	activate(t, s, files.edited("web:1", "web:2"), commitB)
	rejected(t, s, append(slices.Clone(files), [2]string{"pod.yaml", podShop}))
	label := "{apiVersion: v1, kind: Node, metadata: {name: other, labels: {pool: a}}}"
	problems = rejected(t, s, append(slices.Clone(files), [2]string{"node.yaml", label}))
	if len(problems) != 1 || !strings.Contains(problems[0].Message, "needs 4") {
		t.Errorf("problems with one more node in the pool = %v, want that 4 Pods are needed", problems)
	}
}

func TestQuotaIsSkippedDuringRebuild(t *testing.T) {
	cluster := &object.Cluster{ObjectMeta: metav1.ObjectMeta{Name: "prod"}}
	cluster.Status.Conditions = []metav1.Condition{{Type: object.Recovering, Status: metav1.ConditionTrue}}
	s := storeOf(t, cluster, joinedNode("n1", nil))
	files := tree{{"ns.yaml", namespaceShop}, {"q.yaml", quotaShop("pods: 0")}, {"d.yaml", webShop}}.
		edited("kind: Deployment", "kind: DaemonSet")
	if _, problems := plan.Compute(files.desired(t), rules, s.View()); len(problems) > 0 {
		t.Errorf("problems = %v, want none", problems)
	}
}

func TestQuotaCountsLeftoverClaims(t *testing.T) {
	claim := func(name string) *corev1.PersistentVolumeClaim {
		c := &corev1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: name}}
		c.Spec.Resources.Requests = corev1.ResourceList{corev1.ResourceStorage: resource.MustParse("2Gi")}
		return c
	}
	s := storeOf(t, claim("data-web-0"), claim("data-web-1"))
	const template = "  volumeClaimTemplates: [{metadata: {name: data}, spec: {resources: {requests: {storage: 2Gi}}}}]"
	files := tree{{"ns.yaml", namespaceShop}, {"q.yaml", quotaShop("requests.storage: 3Gi")}, {"s.yaml", webShop}}.
		edited("kind: Deployment", "kind: StatefulSet").
		edited("  selector:", template+"\n  selector:")
	const want = "needs 4Gi: 2Gi for StatefulSet web (s.yaml:1), " +
		"2Gi for PersistentVolumeClaim data-web-1 (left over from an earlier commit)"
	if problems := rejected(t, s, files); !strings.Contains(problems[0].Message, want) {
		t.Errorf("problems = %v, want %q", problems, want)
	}
	const shrinks = "  persistentVolumeClaimRetentionPolicy: {whenScaled: Delete}\n  selector:"
	activate(t, s, files.edited("  selector:", shrinks), commitA)
}

func TestQuotaCanBeChangedAndRemoved(t *testing.T) {
	s := storeOf(t)
	files := tree{{"ns.yaml", namespaceShop}, {"pod.yaml", podShop}, {"q.yaml", quotaShop("pods: 1")}}
	activate(t, s, files, commitA)
	got := steps(activate(t, s, files.edited("spec: {hard", "spec: {scopes: [BestEffort], hard"), commitB))
	got = append(got, steps(activate(t, s, files[:2], commitA))...)
	if diff := cmp.Diff([]string{"update ResourceQuota shop/q", "delete ResourceQuota shop/q"}, got); diff != "" {
		t.Errorf("steps (-want +got):\n%s", diff)
	}
}

func TestAdmissionAppliesNewDefaultsToChangedPod(t *testing.T) {
	s, _ := runAdmitted(t)
	p := activate(t, s, admittedPod.edited("job:1", "job:2").edited("250m", "500m"), commitB)
	after := p.Changes[0].After.(*corev1.Pod)
	if request := after.Spec.Containers[0].Resources.Requests.Cpu().String(); request != "500m" {
		t.Errorf("planned request = %s, want 500m", request)
	}
}
