package admission_test

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"

	"github.com/mainstay-cluster/mainstay/cluster/admission"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

// parse returns an object of the kind with a name in the default namespace. body holds its other fields.
func parse(t *testing.T, kind, name, body string) object.Object {
	t.Helper()
	k, _ := object.ByName(kind)
	obj := k.New()
	if err := yaml.UnmarshalStrict([]byte("{"+body+"}"), obj); err != nil {
		t.Fatal(err)
	}
	obj.SetName(name)
	if k.Namespaced {
		obj.SetNamespace("default")
	}
	return obj
}

func podOf(t *testing.T, spec string) *corev1.Pod {
	return parse(t, "Pod", "p", "spec: {"+spec+"}").(*corev1.Pod)
}

func viewOf(t *testing.T, objects ...object.Object) state.Reader {
	return statetest.Run(t, state.New(statetest.Schema(), time.Now), objects...).View()
}

func TestPodAdmissionAndUndo(t *testing.T) {
	classes := []object.Object{
		parse(t, "PriorityClass", "usual", "value: 10, globalDefault: true"),
		parse(t, "PriorityClass", "polite", "value: 20, preemptionPolicy: Never"),
	}
	sandbox := []object.Object{parse(t, "RuntimeClass", "sandbox", `handler: runsc, overhead: {podFixed: {cpu: 1}},
		scheduling: {nodeSelector: {pool: a}, tolerations: [{key: a}, {key: b}]}`)}
	ranges := []object.Object{
		parse(t, "LimitRange", "a", "spec: {limits: [{type: Container, default: {cpu: 2}, defaultRequest: {cpu: 1}}]}"),
		parse(t, "LimitRange", "b", "spec: {limits: [{type: Container, default: {cpu: 9, memory: 1Gi}}]}"),
	}
	for name, tc := range map[string]struct {
		policy              []object.Object
		spec, want, handler string
	}{
		"the default class": {
			policy: classes,
			want:   "priorityClassName: usual, priority: 10, preemptionPolicy: PreemptLowerPriority",
		},
		"a named class": {
			policy: classes,
			spec:   "priorityClassName: polite",
			want:   "priorityClassName: polite, priority: 20, preemptionPolicy: Never",
		},
		"a built-in class": {
			spec: "priorityClassName: system-cluster-critical",
			want: `priorityClassName: system-cluster-critical, priority: 2000000000,
				preemptionPolicy: PreemptLowerPriority`,
		},
		"a PriorityClass that is gone": {policy: classes, spec: "priorityClassName: x", want: "priorityClassName: x"},
		"a RuntimeClass": {
			policy: sandbox,
			spec:   "runtimeClassName: sandbox, nodeSelector: {pool: a, disk: ssd}, tolerations: [{key: b}]",
			want: `runtimeClassName: sandbox, overhead: {cpu: 1}, tolerations: [{key: b}, {key: a}],
				nodeSelector: {pool: a, disk: ssd, runtime.mainstay.dev/runsc: "true"}`,
			handler: "runsc",
		},
		"a RuntimeClass that is gone": {
			spec:    "runtimeClassName: runc",
			want:    `runtimeClassName: runc, nodeSelector: {runtime.mainstay.dev/undeclared.runc: "true"}`,
			handler: "undeclared.runc",
		},
		"LimitRanges": {
			policy: ranges,
			spec:   "initContainers: [{name: i}], containers: [{name: c, resources: {requests: {cpu: 1m}}}]",
			want: `initContainers: [{name: i, resources: {requests: {cpu: 1}, limits: {cpu: 2, memory: 1Gi}}}],
				containers: [{name: c, resources: {requests: {cpu: 1m}, limits: {cpu: 2, memory: 1Gi}}}]`,
		},
	} {
		t.Run(name, func(t *testing.T) {
			view, declared := viewOf(t, tc.policy...), podOf(t, tc.spec)
			pod := *declared
			admission.AdmitPod(view, &pod)
			if diff := cmp.Diff(podOf(t, tc.want).Spec, pod.Spec); diff != "" {
				t.Errorf("spec (-want +got):\n%s", diff)
			}
			if handler := pod.Annotations[podspec.RuntimeHandlerAnnotation]; handler != tc.handler {
				t.Errorf("handler = %q, want %q", handler, tc.handler)
			}
			if diff := cmp.Diff(podOf(t, tc.spec), declared); diff != "" {
				t.Errorf("the shared Pod was changed:\n%s", diff)
			}
			if _, outdated := admission.Readmit(view, &pod); outdated {
				t.Error("the Pod is outdated right after admission")
			}
			undone := admission.Undo(&pod)
			if diff := cmp.Diff(declared.Spec, undone.Spec); diff != "" || len(undone.Annotations) > 0 {
				t.Errorf("after Undo: annotations %v, spec (-want +got):\n%s", undone.Annotations, diff)
			}
		})
	}
}

// Otherwise an upgrade would make new Pods differ from those that older servers know.
func TestPodIsUnchangedWithoutPolicy(t *testing.T) {
	elsewhere := parse(t, "LimitRange", "l", "spec: {limits: [{type: Container, default: {cpu: 2}}]}")
	elsewhere.SetNamespace("other")
	const spec = "containers: [{name: c}]"
	pod := podOf(t, spec)
	admission.AdmitPod(viewOf(t, elsewhere, admission.SystemClasses()[0]), pod)
	want := podOf(t, spec)
	want.Status.QOSClass = corev1.PodQOSBestEffort
	if diff := cmp.Diff(want, pod); diff != "" {
		t.Errorf("Pod (-want +got):\n%s", diff)
	}
}
