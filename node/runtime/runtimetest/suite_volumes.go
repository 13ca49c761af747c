package runtimetest

import (
	"errors"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// podWithClaim returns a Pod whose container mounts the claim "data".
func (s *suite) podWithClaim(name string) *corev1.Pod {
	p := s.pod(name, "sleep", "600")
	p.Spec.Volumes = []corev1.Volume{{Name: "v", VolumeSource: corev1.VolumeSource{
		PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: "data"},
	}}}
	p.Spec.Containers[0].VolumeMounts = []corev1.VolumeMount{{Name: "v", MountPath: "/v"}}
	return p
}

// volume returns a volume on this node for the claim "data".
func volume(name string) map[string]corev1.PersistentVolume {
	v := corev1.PersistentVolume{ObjectMeta: metav1.ObjectMeta{Name: name}}
	v.Spec.Capacity = corev1.ResourceList{corev1.ResourceStorage: resource.MustParse("16Mi")}
	v.Spec.CSI = &corev1.CSIPersistentVolumeSource{Driver: provision.LocalVolumes, VolumeHandle: name}
	return map[string]corev1.PersistentVolume{"data": v}
}

// capacity returns the capacity of a volume as the runtime lists it, or "" if it is not listed.
func (s *suite) capacity(r runtime.Engine, name string) string {
	s.Helper()
	all, err := r.Volumes(s.ctx)
	s.must(err)
	i := slices.IndexFunc(all, func(v corev1.PersistentVolume) bool { return v.Name == name })
	if i < 0 {
		return ""
	}
	return all[i].Spec.Capacity.Storage().String()
}

func testVolumeOutlivesPods(s *suite) {
	p := s.podWithClaim("volume-outlives")
	s.must(s.start(p, 0, volume("pv-outlives")))
	s.must(s.Runtime.RemovePod(s.ctx, p.UID))
	for _, r := range []runtime.Engine{s.Runtime, s.Reopen()} {
		if got := s.capacity(r, "pv-outlives"); got != "16Mi" {
			s.Errorf("after its Pod was removed, the volume has capacity %q", got)
		}
	}
	s.erase("pv-outlives")
}

func testEraseVolume(s *suite) {
	p := s.podWithClaim("volume-erased")
	s.must(s.start(p, 0, volume("pv-erased")))
	if err := s.Reopen().EraseVolume(s.ctx, "pv-erased"); !errors.Is(err, runtime.ErrVolumeInUse) {
		s.Errorf("erase while it is used: %v, want %v", err, runtime.ErrVolumeInUse)
	}
	if got := s.capacity(s.Runtime, "pv-erased"); got != "16Mi" {
		s.Errorf("after the rejected erase, the volume has capacity %q", got)
	}
	s.must(s.Runtime.RemovePod(s.ctx, p.UID))
	s.erase("pv-erased")
	s.erase("pv-erased")
}

// erase erases a volume, which must not be in use.
func (s *suite) erase(name string) {
	s.Helper()
	if err := s.Runtime.EraseVolume(s.ctx, name); err != nil {
		s.Error(err)
	}
	if got := s.capacity(s.Runtime, name); got != "" {
		s.Errorf("volume %s was erased, and is listed with capacity %s", name, got)
	}
}

func testVolumeIsRemembered(s *suite) {
	p := s.podWithClaim("volume-remembered")
	failed := new(runtime.MountError)
	if err := s.start(p, 0, nil); !errors.As(err, &failed) || failed.Volume != "v" {
		s.Errorf("start without a volume: %v, want a MountError", err)
	}
	s.must(s.start(p, 0, volume("pv-remembered")))
	s.must(s.Runtime.StopContainer(s.ctx, s.newest(p.UID).ID, 0))
	s.Runtime = s.Reopen()
	s.must(s.Runtime.Configure(s.ctx, runtime.Network{PodCIDR: s.PodCIDR}))
	s.must(s.start(p, 1, nil))
	s.must(s.Runtime.RemovePod(s.ctx, p.UID))
	s.erase("pv-remembered")
}

func testGrowVolume(s *suite) {
	p := s.podWithClaim("volume-grows")
	s.must(s.start(p, 0, volume("pv-grows")))
	size := resource.MustParse("32Mi")
	if _, err := s.Runtime.GrowVolume(s.ctx, "pv-grows", size); err != nil {
		s.Errorf("grow while it is used: %v", err)
	}
	s.must(s.Runtime.RemovePod(s.ctx, p.UID))
	got, err := s.Runtime.GrowVolume(s.ctx, "pv-grows", size)
	if err != nil || got.Cmp(size) != 0 || s.capacity(s.Runtime, "pv-grows") != "32Mi" {
		s.Errorf("capacity %s, %v, want 32Mi", got.String(), err)
	}
	s.erase("pv-grows")
}
