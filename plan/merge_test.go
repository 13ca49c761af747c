package plan_test

import (
	"fmt"
	"testing"

	"github.com/google/go-cmp/cmp"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
	"sigs.k8s.io/yaml"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/kube"
	"github.com/mainstay-cluster/mainstay/plan/fielddiff"
)

// declared returns the object that a manifest declares, with defaults.
func declared[T any, P interface {
	*T
	object.Object
}](t *testing.T, text string) P {
	t.Helper()
	obj := P(new(T))
	if err := yaml.UnmarshalStrict([]byte(text), obj); err != nil {
		t.Fatalf("bad manifest in this test: %v", err)
	}
	kube.Default(obj)
	return obj
}

const web = `
metadata: {name: web, namespace: default, labels: {app: web}}
spec:
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      containers: [{name: web, image: "web:1"}]
`

func deployment(t *testing.T, text string, change func(*appsv1.Deployment)) *appsv1.Deployment {
	t.Helper()
	d := declared[appsv1.Deployment](t, text)
	if change != nil {
		change(d)
	}
	return d
}

func TestMergeKeepsFieldsThatGitNeverSet(t *testing.T) {
	base := deployment(t, web, nil)
	want := deployment(t, web, func(d *appsv1.Deployment) { d.Spec.Template.Spec.Containers[0].Image = "web:2" })
	live := deployment(t, web, func(d *appsv1.Deployment) {
		d.Spec.Replicas = new(int32(7)) // set by an autoscaler
		d.Annotations = map[string]string{"deployment.kubernetes.io/revision": "3"}
		d.ResourceVersion = "12"
		d.UID = "u"
		d.Status.Replicas = 7
	})
	got := fielddiff.Merge(base, want, live)
	expected := live.DeepCopy()
	expected.Spec.Template.Spec.Containers[0].Image = "web:2"
	if diff := cmp.Diff(expected, got); diff != "" {
		t.Errorf("merged (-want +got):\n%s", diff)
	}
}

func TestMergeRemovesFieldsThatGitNoLongerSets(t *testing.T) {
	base := deployment(t, web, func(d *appsv1.Deployment) {
		d.Labels["old"] = "x"
		d.Annotations = map[string]string{"old": "x"}
		d.Spec.Replicas = new(int32(4))
		d.Spec.Template.Spec.Containers[0].Env = []corev1.EnvVar{{Name: "A", Value: "1"}, {Name: "B", Value: "2"}}
	})
	want := deployment(t, web, func(d *appsv1.Deployment) {
		d.Spec.Template.Spec.Containers[0].Env = []corev1.EnvVar{{Name: "B", Value: "2"}}
	})
	live := base.DeepCopy()
	live.Labels["by-hand"] = "y"
	got := fielddiff.Merge(base, want, live).(*appsv1.Deployment)
	if diff := cmp.Diff(map[string]string{"app": "web", "by-hand": "y"}, got.Labels); diff != "" {
		t.Errorf("labels (-want +got):\n%s", diff)
	}
	if len(got.Annotations) > 0 {
		t.Errorf("annotations = %v, want none", got.Annotations)
	}
	if diff := cmp.Diff(want.Spec, got.Spec); diff != "" {
		t.Errorf("spec (-want +got):\n%s", diff)
	}
}

// A default that depends on another field must change with that field. Otherwise a cluster that is rebuilt from the
// repository differs from one that went through every commit, and does not recognise its Pods.
func TestMergeUpdatesDependentDefaults(t *testing.T) {
	base := deployment(t, web, func(d *appsv1.Deployment) {
		d.Spec.Template.Spec.Containers[0].Image = "web"
		d.Spec.Template.Spec.Containers[0].ImagePullPolicy = ""
		kube.Default(d)
	})
	if base.Spec.Template.Spec.Containers[0].ImagePullPolicy != corev1.PullAlways {
		t.Fatal("the default pull policy no longer depends on the tag, so this test proves nothing")
	}
	want := deployment(t, web, func(d *appsv1.Deployment) {
		d.Spec.Strategy = appsv1.DeploymentStrategy{Type: appsv1.RecreateDeploymentStrategyType}
	})
	got := fielddiff.Merge(base, want, base.DeepCopy())
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("merged (-want +got):\n%s", diff)
	}
}

func TestMergeDistinguishesPortsByProtocol(t *testing.T) {
	const dns = `
metadata: {name: dns, namespace: default}
spec:
  selector: {app: dns}
  ports: [{name: udp, port: 53, protocol: UDP}, {name: tcp, port: 53, protocol: TCP}]
`
	base := declared[corev1.Service](t, dns)
	want := base.DeepCopy()
	want.Spec.Ports[1].TargetPort.IntVal = 5353
	live := base.DeepCopy()
	live.Spec.ClusterIP = "10.96.0.10"
	live.Spec.Ports[0].NodePort, live.Spec.Ports[1].NodePort = 30053, 30054
	got := fielddiff.Merge(base, want, live)
	expected := live.DeepCopy()
	expected.Spec.Ports[1].TargetPort.IntVal = 5353
	if diff := cmp.Diff(expected, got); diff != "" {
		t.Errorf("merged (-want +got):\n%s", diff)
	}
}

func TestMergeDistinguishesTaintsByEffect(t *testing.T) {
	node := func(effects ...corev1.TaintEffect) *corev1.Node {
		n := &corev1.Node{}
		for _, effect := range effects {
			n.Spec.Taints = append(n.Spec.Taints, corev1.Taint{Key: "repair", Effect: effect})
		}
		return n
	}
	got := fielddiff.Merge(node(), node(corev1.TaintEffectNoExecute), node(corev1.TaintEffectNoSchedule))
	if diff := cmp.Diff(node(corev1.TaintEffectNoExecute, corev1.TaintEffectNoSchedule), got); diff != "" {
		t.Errorf("merged (-want +got):\n%s", diff)
	}
}

// An element that Git adds may exist already, because somebody else has added it.
func TestMergeAddsNoElementTwice(t *testing.T) {
	base := deployment(t, web, nil)
	want := deployment(t, web, func(d *appsv1.Deployment) {
		d.Spec.Template.Spec.Containers[0].Env = []corev1.EnvVar{{Name: "A", Value: "1"}}
	})
	live := deployment(t, web, func(d *appsv1.Deployment) {
		d.Spec.Template.Spec.Containers[0].Env = []corev1.EnvVar{{Name: "A", Value: "2"}}
	})
	if diff := cmp.Diff(want, fielddiff.Merge(base, want, live)); diff != "" {
		t.Errorf("merged (-want +got):\n%s", diff)
	}
}

// Elements with the same key cannot be matched, so the declared list replaces the live one.
func TestMergeReplacesAListWithDuplicateKeys(t *testing.T) {
	withEnv := func(names ...string) *appsv1.Deployment {
		return deployment(t, web, func(d *appsv1.Deployment) {
			for i, name := range names {
				env := &d.Spec.Template.Spec.Containers[0].Env
				*env = append(*env, corev1.EnvVar{Name: name, Value: fmt.Sprint(i)})
			}
		})
	}
	for name, tc := range map[string]struct{ base, want, live *appsv1.Deployment }{
		"declared now":    {withEnv("A"), withEnv("A", "A"), withEnv("A", "B")},
		"declared before": {withEnv("A", "A"), withEnv("A"), withEnv("A", "B")},
		"live":            {withEnv("A"), withEnv("B"), withEnv("A", "A")},
	} {
		if diff := cmp.Diff(tc.want, fielddiff.Merge(tc.base, tc.want, tc.live)); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}

func TestMergeKeepsOtherFieldsOfAnOptionalStruct(t *testing.T) {
	strategy := func(surge, unavailable int32) *appsv1.Deployment {
		return deployment(t, web, func(d *appsv1.Deployment) {
			d.Spec.Strategy.RollingUpdate.MaxSurge = new(intstr.FromInt32(surge))
			d.Spec.Strategy.RollingUpdate.MaxUnavailable = new(intstr.FromInt32(unavailable))
		})
	}
	got := fielddiff.Merge(strategy(1, 1), strategy(1, 2), strategy(5, 1))
	if diff := cmp.Diff(strategy(5, 2), got); diff != "" {
		t.Errorf("merged (-want +got):\n%s", diff)
	}
}

func TestMergeReplacesTheTypeOfAVolume(t *testing.T) {
	volume := func(v corev1.VolumeSource) func(d *appsv1.Deployment) {
		return func(d *appsv1.Deployment) {
			d.Spec.Template.Spec.Volumes = []corev1.Volume{{Name: "data", VolumeSource: v}}
		}
	}
	base := deployment(t, web, volume(corev1.VolumeSource{EmptyDir: &corev1.EmptyDirVolumeSource{}}))
	want := deployment(t, web, volume(corev1.VolumeSource{HostPath: &corev1.HostPathVolumeSource{Path: "/data"}}))
	got := fielddiff.Merge(base, want, base.DeepCopy())
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("merged (-want +got):\n%s", diff)
	}
}

func TestMergeKeepsEmptyEntriesOfMaps(t *testing.T) {
	config := func(data map[string]string) *corev1.ConfigMap { return &corev1.ConfigMap{Data: data} }
	base := config(map[string]string{"a": "1"})
	want := config(map[string]string{"a": "", "b": ""})
	live := config(map[string]string{"a": "1", "b": "2", "c": "3"})
	got := fielddiff.Merge(base, want, live)
	if diff := cmp.Diff(config(map[string]string{"a": "", "b": "", "c": "3"}), got); diff != "" {
		t.Errorf("merged (-want +got):\n%s", diff)
	}
}

func TestMergeWithoutAPreviousDeclaration(t *testing.T) {
	want := deployment(t, web, nil)
	live := deployment(t, web, func(d *appsv1.Deployment) {
		d.Spec.Template.Spec.Containers[0].Image = "other"
		d.Spec.Paused = true
	})
	got := fielddiff.Merge(nil, want, live).(*appsv1.Deployment)
	if image := got.Spec.Template.Spec.Containers[0].Image; image != "web:1" || !got.Spec.Paused {
		t.Errorf("image = %q, paused = %v; want the declared image, and paused as it was", image, got.Spec.Paused)
	}
}
