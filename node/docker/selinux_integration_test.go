//go:build integration

package docker

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
)

// Without SELinux the engine ignores the option, so this shows only which labels are requested.
func TestSELinuxLabelIsRequestedOnlyForOwnFiles(t *testing.T) {
	f := newFixture(t).withPV(localVolume("labelled", "16Mi", nil))
	settings := f.engine.CurrentSettings()
	settings.HasSELinux = true
	f.engine.Settings.Store(&settings)
	hostDir := t.TempDir()
	check(t, os.Mkdir(filepath.Join(hostDir, "sub"), 0o755))
	p := pod("labelled", "touch", "/claim/f", "/claim-part/f", "/scratch/f", "/host/f", "/host-part/f")
	c := &p.Spec.Containers[0]
	withClaim(corev1.VolumeMount{MountPath: "/claim"})(&p.Spec, c)
	p.Spec.Volumes = append(p.Spec.Volumes,
		corev1.Volume{Name: "scratch", VolumeSource: corev1.VolumeSource{EmptyDir: &corev1.EmptyDirVolumeSource{}}},
		corev1.Volume{Name: "host", VolumeSource: corev1.VolumeSource{
			HostPath: &corev1.HostPathVolumeSource{Path: hostDir},
		}},
	)
	c.VolumeMounts = append(c.VolumeMounts,
		corev1.VolumeMount{Name: "v", MountPath: "/claim-part", SubPath: "sub"},
		corev1.VolumeMount{Name: "scratch", MountPath: "/scratch"},
		corev1.VolumeMount{Name: "host", MountPath: "/host"},
		corev1.VolumeMount{Name: "host", MountPath: "/host-part", SubPath: "sub"},
	)

	if out := f.output(t, p); out != "" {
		t.Errorf("the mounts are not writable: %s", out)
	}
	inspected, err := f.engine.Inspect(t.Context(), f.container(t, p).ID)
	check(t, err)
	var labelled []string
	for _, m := range inspected.Mounts {
		if slices.Contains(strings.Split(m.Mode, ","), sharedLabel) {
			labelled = append(labelled, m.Destination)
		}
	}
	slices.Sort(labelled)
	want := []string{"/claim", "/claim-part", corev1.TerminationMessagePathDefault, hostsPath, resolvPath, "/scratch"}
	if diff := cmp.Diff(want, labelled); diff != "" {
		t.Errorf("labelled mounts (-want +got):\n%s", diff)
	}
}
