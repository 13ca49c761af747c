package cli

import (
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/cli/clitest"
	"github.com/mainstay-cluster/mainstay/cli/get"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// declared returns the Source of an object.
func declared(k object.Kind, namespace, name string) *object.Source {
	return &object.Source{
		ObjectMeta: clitest.Meta(namespace, object.SourceName(k, name)),
		Spec: object.SourceSpec{
			APIVersion: k.GroupVersion().String(),
			Kind:       k.Kind,
			Name:       name,
			Commit:     commit1,
			Author:     "Ada Lovelace <ada@example.org>",
			Path:       "apps/web.yaml",
			Line:       12,
		},
	}
}

func TestDescribeTracesAPodToItsCommit(t *testing.T) {
	web, set := clitest.Deployment("web", 1, 1), clitest.ReplicaSet("web-abc")
	set.Spec.Template = web.Spec.Template
	c := startCluster(t,
		web,
		clitest.Owned(set, "Deployment", "apps/v1", "web", "uid-web"),
		clitest.Owned(clitest.ReadyPod("default", "web-abc-1"), "ReplicaSet", "apps/v1", "web-abc", "uid-rs"),
		declared(object.KindOf(web), "default", "web"),
		clitest.Revision(commit1, 1, object.RevisionConverged),
	)
	got := c.run(t, "describe", "pod", "web-abc-1")
	want := `Source:            apps/web.yaml:12 · commit 1111111 by Ada Lovelace
                   "Change 11", 5h ago
                   via its owner deployment/web
Name:              web-abc-1
Namespace:         default
Controlled By:     ReplicaSet/web-abc
`
	if got.code != 0 || !strings.HasPrefix(got.out, want) {
		t.Errorf("code %d, stderr %q, output:\n%s", got.code, got.err, got.out)
	}
}

func TestDescribeMovedObject(t *testing.T) {
	web := clitest.Deployment("web", 1, 1)
	source := declared(object.KindOf(web), "default", "web")
	source.Move("apps/all.yaml", 40)
	c := startCluster(t, web, source)
	got := c.run(t, "describe", "deploy", "web")
	want := `Source:            apps/web.yaml:12 · commit 1111111 by Ada Lovelace
                   now at apps/all.yaml:40
`
	if got.code != 0 || !strings.HasPrefix(got.out, want) {
		t.Errorf("code %d, stderr %q, output:\n%s", got.code, got.err, got.out)
	}
}

func TestDescribeNodeListsPodsInAllNamespaces(t *testing.T) {
	n1 := clitest.Node("n1")
	n1.Status.NodeInfo.ContainerRuntimeVersion = "docker://20.10"
	c := startCluster(t,
		n1,
		&corev1.Namespace{ObjectMeta: clitest.Meta("", "shop")},
		clitest.ReadyPod("default", "here"),
		clitest.ReadyPod("shop", "there"),
	)
	for _, command := range []string{"describe node n1", "describe node", "describe node n1 -n shop"} {
		got := c.run(t, strings.Fields(command)...)
		for _, want := range []string{
			"Container-Runtime: docker://20.10",
			"default     here",
			"shop        there",
		} {
			if got.code != 0 || !strings.Contains(got.out, want) {
				t.Errorf("%s: code %d, stderr %q, want %q in:\n%s", command, got.code, got.err, want, got.out)
			}
		}
	}
}

// A description asks the API for related objects, which must all be of kinds that Mainstay serves.
func TestDescribeWorksForEveryKind(t *testing.T) {
	cluster := clitest.ClusterAt(commit1, commit1[:12])
	cluster.Status.Level = object.Level // so that the newest kinds can be stored
	objects := []object.Object{
		clitest.ReadyPod("default", "x"),
		clitest.Deployment("x", 1, 1),
		clitest.ReplicaSet("x"),
		clitest.Node("x"),
		cluster,
		clitest.Revision(commit1, 1, object.RevisionConverged),
		declared(object.KindFor[*corev1.Pod](), "default", "x"),
		&corev1.ConfigMap{ObjectMeta: clitest.Meta("default", "x"), Data: map[string]string{"k": "v"}},
		&corev1.Secret{ObjectMeta: clitest.Meta("default", "x"), Data: map[string][]byte{"k": []byte("topsecret")}},
		&discoveryv1.EndpointSlice{ObjectMeta: clitest.Meta("default", "x"), AddressType: discoveryv1.AddressTypeIPv4},
	}
	for _, k := range object.Kinds() {
		if slices.ContainsFunc(objects, func(o object.Object) bool { return object.KindOf(o).Kind == k.Kind }) {
			continue
		}
		empty := k.New()
		empty.SetName("x")
		if k.Namespaced {
			empty.SetNamespace("default")
		}
		objects = append(objects, empty)
	}
	c := startCluster(t, objects...)
	unwanted := regexp.MustCompile(`rror|Failed to|topsecret`)
	for _, k := range object.Kinds() {
		got := c.run(t, "describe", k.Resource)
		if got.code != 0 || !strings.Contains(got.out, "Name:") || unwanted.MatchString(got.out) {
			t.Errorf("describe %s: code %d, stderr %q, output:\n%s", k.Resource, got.code, got.err, got.out)
		}
	}
}

func TestDescribeNotFound(t *testing.T) {
	c := startCluster(t)
	got := c.run(t, "describe", "deployment", "web")
	if got.code != 1 || got.err != "deployment \"web\" not found in namespace default\n" {
		t.Errorf("code %d, stderr %q", got.code, got.err)
	}
}

func TestDescribeRevisionListsProblems(t *testing.T) {
	now := time.Date(2026, 11, 21, 12, 0, 0, 0, time.UTC)
	golden(t, "describe-revision", get.DescribeRevision(clitest.Rejected(now), now))
}

func TestDescribeFailedRevisionHasNoDuration(t *testing.T) {
	failed := clitest.Converged(testNow)
	failed.Status.Phase = object.RevisionFailed
	if got := get.DescribeRevision(failed, testNow); !strings.Contains(got, "Took:              -\n") {
		t.Errorf("got:\n%s", got)
	}
}

func TestDescribeShowsRelatedObjects(t *testing.T) {
	web := clitest.Deployment("web", 1, 1)
	other := clitest.ReplicaSet("web-other")
	other.UID = "uid-other"
	ended := clitest.ReadyPod("default", "ended")
	ended.Status.Phase = corev1.PodSucceeded
	slice := &discoveryv1.EndpointSlice{
		ObjectMeta:  clitest.Meta("default", "web-1"),
		AddressType: discoveryv1.AddressTypeIPv4,
	}
	slice.Labels = map[string]string{discoveryv1.LabelServiceName: "web"}
	mine := clitest.Owned(clitest.ReplicaSet("web-mine"), "Deployment", "apps/v1", "web", "uid-web")
	for _, set := range []*appsv1.ReplicaSet{mine, other} {
		set.Labels = map[string]string{"app": "web"}
	}
	user := clitest.ReadyPod("default", "a")
	user.Spec.Volumes = []corev1.Volume{{Name: "v", VolumeSource: corev1.VolumeSource{
		PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: "data"},
	}}}
	service := &corev1.Service{ObjectMeta: clitest.Meta("default", "web")}
	service.Spec.Ports = []corev1.ServicePort{{Port: 80, NodePort: 30080}}
	cluster := clitest.ClusterAt(commit1, commit1[:12])
	cluster.Status.Level = object.Level // so that claims can be stored
	c := startCluster(t,
		cluster,
		clitest.Node("n1"),
		web,
		mine,
		other,
		user,
		&corev1.PersistentVolumeClaim{ObjectMeta: clitest.Meta("default", "data")},
		clitest.ReadyPod("default", "b"),
		ended,
		service,
		slice,
	)
	for what, want := range map[string]struct{ has, lacks string }{
		"deployment web": {
			has:   "ReplicaSets:\n  NAME",
			lacks: "web-other",
		},
		"node n1": {
			has:   "Requested:         2 of 110 Pods, cpu 1 of 2 (50%), memory 0 of 4Gi (0%)\n",
			lacks: "ended",
		},
		"service web": {
			has:   "EndpointSlices:\n  NAME",
			lacks: "NAMESPACE",
		},
		"svc web": {
			has:   "30080 for 80/TCP\n",
			lacks: "all ports",
		},
		"pvc data": {
			has:   "Used By:           a\n",
			lacks: "<unset>",
		},
		"pod a": {
			has:   "Spec:\n  containers:\n  - image: web:1\n",
			lacks: "Pods:",
		},
	} {
		got := c.run(t, append([]string{"describe"}, strings.Fields(what)...)...)
		if got.code != 0 || !strings.Contains(got.out, want.has) || strings.Contains(got.out, want.lacks) {
			t.Errorf("describe %s: code %d, stderr %q, want %q and not %q in:\n%s",
				what, got.code, got.err, want.has, want.lacks, got.out)
		}
	}
}

// All events have the same timestamp. One is about an earlier Pod of the same name.
func TestDescribeShowsEventsOfAnObjectInOrder(t *testing.T) {
	pod := clitest.ReadyPod("default", "web")
	pod.UID = "uid-now"
	event := func(name, reason, uid string) *corev1.Event {
		e := &corev1.Event{
			ObjectMeta: clitest.Meta("default", name), Reason: reason,
			LastTimestamp: metav1.NewTime(testNow),
		}
		e.InvolvedObject = corev1.ObjectReference{
			Kind:      "Pod",
			Namespace: "default",
			Name:      "web",
			UID:       types.UID(uid),
		}
		return e
	}
	c := startCluster(t,
		pod,
		event("z", "Pulled", "uid-now"),
		event("m", "Created", "uid-now"),
		event("a", "Started", "uid-now"),
		event("b", "Killing", "uid-before"),
	)
	got := c.run(t, "describe", "pod", "web")
	_, events, _ := strings.Cut(got.out, "Events:\n")
	var reasons []string
	for line := range strings.Lines(events) {
		reasons = append(reasons, strings.Fields(line)[1])
	}
	if diff := cmp.Diff([]string{"SEEN", "Pulled", "Created", "Started"}, reasons); diff != "" {
		t.Errorf("%s\n%s", diff, got.out)
	}
}

func TestDescribeNamesTheCommitOfAnOldPodsTemplate(t *testing.T) {
	web, old := clitest.Deployment("web", 1, 1), clitest.ReplicaSet("web-abc")
	old.Spec.Template.Spec.Hostname = "old"
	source := declared(object.KindOf(web), "default", "web")
	first := source.OriginOf(old)
	first.Commit, first.Line = strings.Repeat("7", 40), 3
	for want, templates := range map[string][]object.TemplateOrigin{
		"apps/web.yaml:3 · commit 7777777 by Ada Lovelace\n": {
			first, source.OriginOf(web),
		},
		"apps/web.yaml:12 · an earlier commit that is no longer in the cluster's history\n": {source.OriginOf(web)},
	} {
		source := source.DeepCopy()
		source.SetTemplates(templates)
		c := startCluster(t, web.DeepCopy(), source,
			clitest.Owned(old.DeepCopy(), "Deployment", "apps/v1", "web", "uid-web"),
			clitest.Owned(clitest.ReadyPod("default", "web-abc-1"), "ReplicaSet", "apps/v1", "web-abc", "uid-rs"))
		got := c.run(t, "describe", "pod", "web-abc-1").out
		if !strings.Contains(got, want) || !strings.Contains(got, "the manifest last changed in 1111111") {
			t.Errorf("got\n%s\nwant %s", got, want)
		}
	}
}
