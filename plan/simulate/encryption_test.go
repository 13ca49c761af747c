package simulate_test

import (
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object/encryption"
)

func TestPlanNamesTheNodesThatCannotEncrypt(t *testing.T) {
	const cluster = "{apiVersion: mainstay.dev/v1alpha1, kind: Cluster, metadata: {name: test}"
	const plain, encrypted = cluster + "}", cluster + ", spec: {network: {encryption: wireguard}}}"
	objects := nodes("new", "old")
	for _, obj := range objects[:2] {
		obj.(*corev1.Node).Spec.PodCIDR = "10.244.0.0/24"
	}
	objects[0].(*corev1.Node).Status.DeclaredFeatures = []string{encryption.Feature}
	s := clusterWith(t, objects, plain)
	const want = "WireGuard cannot run on old: " + encryption.Remedy + "; until then, no traffic is encrypted"
	if notes := runPlan(t, s, encrypted).Notes; len(notes) != 1 || notes[0].Message != want {
		t.Errorf("notes = %v, want %q", notes, want)
	}
	if notes := runPlan(t, s, plain, settings("b")).Notes; len(notes) > 0 {
		t.Errorf("an unrelated commit has the notes %v", notes)
	}
}
