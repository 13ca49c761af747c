package docker

import (
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// A container may start before its token has arrived, and must see the token when it does.
func (f *fixture) testAccountVolume(t *testing.T) {
	p := pod("account", "sleep", "600")
	check(t, f.WriteFiles(t.Context(), p, runtime.AccountVolume, nil))
	s, err := f.EnsureSandbox(t.Context(), p)
	check(t, err)
	c := &p.Spec.Containers[0]
	id, err := f.EnsureImage(t.Context(), c.Image, corev1.PullIfNotPresent, nil)
	check(t, err)
	check(t, f.StartContainer(t.Context(), s, runtime.ContainerConfig{
		Pod:       p,
		Container: c,
		ImageID:   id,
		Command:   c.Command,
		Account:   true,
	}))
	check(t, f.WriteFiles(t.Context(), p, runtime.AccountVolume, []runtime.File{aFile("token", "abc\n")}))
	check(t, f.WriteFiles(t.Context(), p, runtime.AccountVolume, nil)) // as after a restart of the agent
	const script = "cd " + runtime.AccountPath + "; cat token; grep -o 'serviceaccount tmpfs r[ow]' /proc/mounts"
	if got, want := f.shell(t, f.container(t, p), script), "abc\nserviceaccount tmpfs ro\n"; got != want {
		t.Errorf("the container sees %q, want %q", got, want)
	}
}
