//go:build integration

package docker

import (
	"os"
	"testing"

	corev1 "k8s.io/api/core/v1"
)

// An agent that is killed while it removes a Pod may leave the Pod's files without its containers. They must be listed
// as a Pod, so that they and their mounts can be removed.
func TestPodWithOnlyFilesIsListed(t *testing.T) {
	f := sharedFixture(t)
	p := pod("left", "sleep", "600")
	inMemory := &corev1.EmptyDirVolumeSource{Medium: corev1.StorageMediumMemory}
	withVolume(corev1.VolumeSource{EmptyDir: inMemory}, corev1.VolumeMount{})(&p.Spec, &p.Spec.Containers[0])
	f.run(t, p)
	found := f.listedPod(t, f.Runtime, p)
	for _, id := range []string{found.Containers[0].ID, found.Sandbox.ID} {
		f.host.API(t, "DELETE", "/containers/"+id+"?force=1", nil, nil)
	}
	if left := f.listedPod(t, f.Runtime, p); left.Pod == nil || left.Sandbox.ID != "" || len(left.Containers) > 0 {
		t.Fatalf("%+v, want the Pod without anything", left)
	}
	check(t, f.RemovePod(t.Context(), p.UID))
	if left := f.listedPod(t, f.Runtime, p); left.Pod != nil {
		t.Errorf("%+v after it was removed", left)
	}
	dir, err := f.volumes.PodDir(string(p.UID))
	check(t, err)
	if _, err := os.Stat(dir); !os.IsNotExist(err) {
		t.Errorf("%s: %v, want it gone", dir, err)
	}
}

// An engine that has lost track of its containers for a while can bring back an earlier sandbox of a Pod.
//
// The test is not parallel: the Runtime of the shared engine edits the same Pod network, and may drop the port.
func TestSecondSandboxGivesUpTheHostPort(t *testing.T) {
	f := newFixture(t) // the listings of other tests would choose the first sandbox
	p := pod("twice", "sleep", "600")
	p.Spec.Containers[0].Ports = []corev1.ContainerPort{{ContainerPort: 80, HostPort: 18099}}
	first, err := f.EnsureSandbox(t.Context(), p)
	check(t, err)
	f.host.API(t, "POST", "/containers/"+first.ID+"/rename?name=forgotten", nil, nil)
	second, err := f.sandboxManager.createSandbox(t.Context(), p)
	check(t, err)
	f.host.API(t, "POST", "/containers/"+second+"/start", nil, nil)
	f.sandboxManager.engine.Cache.SetSandbox(p.UID, second)

	if _, err := f.EnsureSandbox(t.Context(), p); err == nil {
		t.Fatal("the first sandbox does not hold the port, so this test shows nothing")
	}
	if got, err := f.EnsureSandbox(t.Context(), p); err != nil || got.ID != second {
		t.Errorf("the next attempt returns %+v, %v", got, err)
	}
}
