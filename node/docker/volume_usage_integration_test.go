//go:build integration

package docker

import (
	"slices"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/internal/usage"
)

// usageOf measures a volume. It tries again if another test is measuring it at the same moment.
func (f *fixture) usageOf(t *testing.T, name string) usage.Volume {
	t.Helper()
	for began := time.Now(); time.Since(began) < 2*time.Minute; time.Sleep(10 * time.Millisecond) {
		all := f.VolumeUsage(t.Context())
		if i := slices.IndexFunc(all, func(v usage.Volume) bool { return v.Name == name }); i >= 0 {
			return all[i]
		}
	}
	t.Fatalf("volume %s is not measured", name)
	return usage.Volume{}
}

// The test passes whether or not the kernel can resize a mounted volume.
func TestFullVolumeGrowsBeforeItsContainerRestarts(t *testing.T) {
	f := sharedFixture(t).withPV(localVolume("pv-full", "16Mi", nil))
	p := pod("fills", "sh", "-c", "dd if=/dev/zero of=/v/big bs=1M count=24; sync")
	withClaim(corev1.VolumeMount{MountPath: "/v"})(&p.Spec, &p.Spec.Containers[0])
	f.output(t, p)
	if got := f.usageOf(t, "pv-full").Bytes; got.Available > 2<<20 {
		t.Errorf("the full volume has %+v", got)
	}
	_, err := f.GrowVolume(t.Context(), "pv-full", resource.MustParse("64Mi"))
	check(t, err)
	// Any container that is starting holds all mounts for a while, so a busy machine may need several restarts.
	for attempt := 1; f.usageOf(t, "pv-full").Bytes.Capacity < 48<<20; attempt++ {
		if attempt > 30 {
			t.Fatal("the volume does not grow")
		}
		check(t, f.start(t, p, attempt))
	}
	check(t, f.RemovePod(t.Context(), p.UID))
	check(t, f.EraseVolume(t.Context(), "pv-full"))
}

func TestDriverVolumeIsMeasured(t *testing.T) {
	pv := localVolume("pv-measured", "1Gi", map[string]string{"type": "tmpfs", "device": "tmpfs", "o": "size=4m"})
	pv.Spec.CSI.Driver = provision.DockerVolumes
	f := sharedFixture(t).withPV(pv)
	p := pod("measured", "sleep", "3600")
	withClaim(corev1.VolumeMount{})(&p.Spec, &p.Spec.Containers[0])
	f.run(t, p)
	if got := f.usageOf(t, pv.Name).Bytes; got.Capacity != 4<<20 {
		t.Errorf("got %+v, want 4 MiB", got)
	}
	check(t, f.RemovePod(t.Context(), p.UID))
	check(t, f.EraseVolume(t.Context(), pv.Name))
}
