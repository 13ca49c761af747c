package status

import (
	"flag"
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

type roundTrip func(*http.Request) (*http.Response, error)

func (f roundTrip) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

// fiveHoursAgo is when all fixtures were created. Their age is printed as 5h even if a test takes minutes.
func fiveHoursAgo() metav1.Time { return metav1.NewTime(time.Now().Add(-5 * time.Hour)) }

func meta(namespace, name string) metav1.ObjectMeta {
	return metav1.ObjectMeta{Namespace: namespace, Name: name, CreationTimestamp: fiveHoursAgo()}
}

func clusterAt(head, revision string) *object.Cluster {
	return &object.Cluster{
		ObjectMeta: meta("", "demo"),
		Status: object.ClusterStatus{
			Repo:     "/srv/app.git",
			Branch:   "main",
			Head:     head,
			Revision: revision,
		},
	}
}

const (
	commit1 = "1111111aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa"
	commit2 = "2222222bbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbb"
)

func revision(commit string, sequence int64, phase string) *object.Revision {
	at := fiveHoursAgo()
	return &object.Revision{
		ObjectMeta: meta("", commit[:12]),
		Spec: object.RevisionSpec{
			Commit:     commit,
			Author:     "Ada Lovelace <ada@example.org>",
			Subject:    "Change " + commit[:2],
			CommitTime: at,
			Branch:     "main",
			Sequence:   sequence,
		},
		Status: object.RevisionStatus{
			Phase:       phase,
			FetchedAt:   &at,
			ActivatedAt: &at,
			Created:     2,
			Changed:     1,
			Untouched:   7,
		},
	}
}

func readyPod(namespace, name string) *corev1.Pod {
	requests := corev1.ResourceList{corev1.ResourceCPU: resource.MustParse("500m")}
	web := corev1.Container{
		Name:      "web",
		Image:     "web:1",
		Resources: corev1.ResourceRequirements{Requests: requests},
	}
	running := corev1.ContainerStatus{
		Name:  "web",
		Ready: true,
		State: corev1.ContainerState{Running: &corev1.ContainerStateRunning{}},
	}
	return &corev1.Pod{
		ObjectMeta: meta(namespace, name),
		Spec:       corev1.PodSpec{NodeName: "n1", Containers: []corev1.Container{web}},
		Status: corev1.PodStatus{
			Phase:             corev1.PodRunning,
			PodIP:             "10.244.0.7",
			Conditions:        []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue}},
			ContainerStatuses: []corev1.ContainerStatus{running},
		},
	}
}

func owned[T object.Object](o T, kind, apiVersion, name, uid string) T {
	yes := true
	o.SetOwnerReferences([]metav1.OwnerReference{{
		APIVersion: apiVersion,
		Kind:       kind,
		Name:       name,
		UID:        typesUID(uid),
		Controller: &yes,
	}})
	return o
}

func deployment(name string, want, ready int32) *appsv1.Deployment {
	labels := map[string]string{"app": name}
	d := &appsv1.Deployment{
		ObjectMeta: meta("default", name),
		Spec: appsv1.DeploymentSpec{
			Replicas: &want,
			Selector: &metav1.LabelSelector{MatchLabels: labels},
			Template: corev1.PodTemplateSpec{
				ObjectMeta: metav1.ObjectMeta{Labels: labels},
				Spec:       corev1.PodSpec{Containers: []corev1.Container{{Name: "web", Image: "web:1"}}},
			},
		},
		Status: appsv1.DeploymentStatus{
			ObservedGeneration: 1,
			Replicas:           want,
			UpdatedReplicas:    want,
			ReadyReplicas:      ready,
			AvailableReplicas:  ready,
		},
	}
	d.UID = typesUID("uid-" + name)
	return d
}

func node(name string) *corev1.Node {
	n := &corev1.Node{ObjectMeta: meta("", name)}
	n.Status.Allocatable = corev1.ResourceList{
		corev1.ResourceCPU:    resource.MustParse("2"),
		corev1.ResourceMemory: resource.MustParse("4Gi"),
		corev1.ResourcePods:   resource.MustParse("110"),
	}
	n.Status.Conditions = []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionTrue}}
	return n
}

// replicaSet returns a ReplicaSet with the UID uid-rs.
func replicaSet(name string) *appsv1.ReplicaSet {
	d := deployment(name, 1, 1)
	set := &appsv1.ReplicaSet{
		ObjectMeta: meta("default", name),
		Spec: appsv1.ReplicaSetSpec{
			Replicas: d.Spec.Replicas,
			Selector: d.Spec.Selector,
			Template: d.Spec.Template,
		},
	}
	set.UID = "uid-rs"
	return set
}

var update = flag.Bool("update", false, "rewrite testdata/*.txt")

// golden compares got with testdata/<name>.txt.
func golden(t *testing.T, name, got string) {
	t.Helper()
	path := filepath.Join("testdata", name+".txt")
	if *update {
		if err := os.WriteFile(path, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(path)
	if err != nil {
		t.Fatalf("%v (go test ./cli/status -update writes it)", err)
	}
	if diff := cmp.Diff(string(want), got); diff != "" {
		t.Errorf("%s differs (-want +got):\n%s", path, diff)
	}
}

func typesUID(s string) types.UID { return types.UID(s) }
