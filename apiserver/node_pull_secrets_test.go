package apiserver_test

import (
	"encoding/json"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/apiserver"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

// servePullSecrets serves a shop in the middle of two updates, each with another pull Secret:
//   - The Deployment's Pods run web:1 with the Secret "old", and are about to be replaced by web:2 with "new".
//   - The Pod "job", which Git declares itself, runs job:1 with "old", and is about to be replaced by job:2 with "job".
func servePullSecrets(t *testing.T) *server {
	t.Helper()
	refs := func(name string) []corev1.LocalObjectReference {
		return []corev1.LocalObjectReference{{Name: name}, {Name: "not-there"}, {}}
	}
	objects := shop()
	for _, obj := range objects {
		switch o := obj.(type) {
		case *object.Cluster:
			o.Status.Level = object.Level
		case *corev1.Node:
			o.Annotations[object.PullAnnotation] = "job:2,web:2"
		case *appsv1.Deployment:
			o.Spec.Template = *o.Spec.Template.DeepCopy() // the ReplicaSet shares the template
			o.Spec.Template.Spec.ImagePullSecrets = refs("new")
			o.Spec.Template.Spec.Containers[0].Image = "web:2"
		case *appsv1.ReplicaSet:
			o.Spec.Template.Spec.ImagePullSecrets = refs("old")
		}
	}
	job := pod("shop", "job", "n1")
	job.Spec.ImagePullSecrets = refs("old")
	job.Spec.Containers = []corev1.Container{{Name: "main", Image: "job:1"}}
	next := job.DeepCopy()
	next.Spec.ImagePullSecrets = refs("job")
	next.Spec.Containers[0].Image = "job:2"
	declared := source(metav1.ObjectMeta{Namespace: "shop", Name: "pods.job"}, "v1", "Pod", "job", "job.yaml", 1)
	var err error
	if declared.Spec.Declared, err = json.Marshal(next); err != nil {
		t.Fatal(err)
	}
	job.Annotations = map[string]string{object.SuccessorNodeAnnotation: "n2"}
	n2 := shopNode(metav1.ObjectMeta{Name: "n2"})
	metav1.SetMetaDataAnnotation(&n2.ObjectMeta, object.PullAnnotation, "db:1,job:1")
	move := &object.VolumeTask{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "data"}}
	move.Spec = object.VolumeTaskSpec{Type: object.TaskMove, Node: "n2", Pod: &corev1.PodTemplateSpec{}}
	move.Spec.Pod.Spec = corev1.PodSpec{ImagePullSecrets: refs("new"), Containers: []corev1.Container{{Image: "db:1"}}}
	objects = append(objects, job, declared, n2, move)
	for _, name := range []string{"old", "new", "job"} {
		objects = append(objects, shopSecret(metav1.ObjectMeta{Namespace: "shop", Name: name}))
	}
	return serve(t, apiserver.Config{}, objects...)
}

// P11: a node gets only the pull Secrets of images that it has to pull.
func TestP11PullSecretsAreForTheNodeThatPulls(t *testing.T) {
	s := servePullSecrets(t)
	job, _ := state.Get[*corev1.Pod](s.store.View(), state.Key{Namespace: "shop", Name: "job"})
	web := &nodeproto.PodRef{Namespace: "shop", Name: "web-5d4f8-aaaaa", UID: "uid-web-5d4f8-aaaaa"}
	bare := &nodeproto.PodRef{Namespace: "shop", Name: "job", UID: job.UID}
	for name, tc := range map[string]struct {
		node  string
		image string
		pod   *nodeproto.PodRef // nil for a pull in advance
		want  string            // the Secret's name, "" for none, or "forbidden"
	}{
		"for a Deployment's Pod":                {"n1", "shop/web:1", web, "old"},
		"for a declared Pod":                    {"n1", "job:1", bare, "old"},
		"for an image that the Pod lacks":       {"n1", "web:2", web, ""},
		"for a Pod of another node":             {"n2", "shop/web:1", web, "forbidden"},
		"in advance for a Deployment":           {"n1", "web:2", nil, "new"},
		"in advance for a declared Pod":         {"n1", "job:2", nil, "job"},
		"in advance, but no server wants that":  {"n1", "shop/web:1", nil, "forbidden"},
		"in advance, but only n1 is to pull it": {"n2", "web:2", nil, "forbidden"},
		"in advance for a Pod that moves":       {"n2", "job:1", nil, "old"},
		"in advance for a volume that moves":    {"n2", "db:1", nil, "new"},
		"for an unknown node":                   {"n3", "web:2", nil, "forbidden"},
	} {
		t.Run(name, func(t *testing.T) {
			ask := nodeproto.PullRequest{Node: tc.node, Image: tc.image, Pod: tc.pod}
			got, err := s.agent(tc.node).PullSecrets(t.Context(), ask)
			names := ""
			for _, secret := range got.Secrets {
				names += secret.Name
			}
			if apierrors.IsForbidden(err) {
				names, err = "forbidden", nil
			}
			if err != nil || names != tc.want {
				t.Errorf("%q, %v, want %q", names, err, tc.want)
			}
		})
	}
	ask := nodeproto.PullRequest{Node: "n1", Image: "web:2"}
	if _, err := s.agent("n2").PullSecrets(t.Context(), ask); !apierrors.IsForbidden(err) {
		t.Errorf("another node's name: %v, want forbidden", err)
	}
}

// A Pod's config holds only the Secrets that its containers use in their environment.
func TestPullSecretsAreNotInAPodsConfig(t *testing.T) {
	s := servePullSecrets(t)
	ref := nodeproto.PodRef{Namespace: "shop", Name: "web-5d4f8-aaaaa", UID: "uid-web-5d4f8-aaaaa"}
	got, err := s.agent("n1").Config(t.Context(), nodeproto.ConfigRequest{Node: "n1", Pod: ref})
	if err != nil || len(got.Secrets) != 1 || got.Secrets[0].Name != "db" {
		t.Errorf("%d Secrets, %v, want only db", len(got.Secrets), err)
	}
}

// A node cannot get a Secret by registering a made-up Pod that names it.
func TestForgedPodGetsNoPullSecrets(t *testing.T) {
	s := servePullSecrets(t)
	forged := runningPod("forged", "n3", "forged", "")
	forged.Namespace = "shop"
	forged.Spec = webSpec("n3")
	forged.Spec.ImagePullSecrets = []corev1.LocalObjectReference{{Name: "old"}}
	forged.Annotations = map[string]string{object.ReplaceAnnotation: "web:2"}
	if _, err := s.agent("n3").Register(t.Context(), registration("n3", forged)); err != nil {
		t.Fatal(err)
	}
	ref := nodeproto.PodRef{Namespace: "shop", Name: "forged", UID: "forged"}
	ask := nodeproto.PullRequest{Node: "n3", Image: "shop/web:1", Pod: &ref}
	if got, err := s.agent("n3").PullSecrets(t.Context(), ask); !apierrors.IsServiceUnavailable(err) {
		t.Errorf("%d Secrets, %v, want the request rejected", len(got.Secrets), err)
	}
	statetest.Update(t, s.store, func(tx *state.Txn) { // as if the servers trusted the Pod's annotation
		n, _ := state.Get[*corev1.Node](tx, state.Key{Name: "n3"})
		n = n.DeepCopy()
		n.Annotations[object.PullAnnotation] = "web:2"
		tx.Update(n)
	})
	ask = nodeproto.PullRequest{Node: "n3", Image: "web:2"}
	if got, err := s.agent("n3").PullSecrets(t.Context(), ask); err != nil || len(got.Secrets) > 0 {
		t.Errorf("in advance: %d Secrets, %v, want none", len(got.Secrets), err)
	}
}
