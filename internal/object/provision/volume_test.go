package provision_test

import (
	"maps"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
)

func TestClaimsOfAPod(t *testing.T) {
	pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Name: "db-0"}}
	pod.Spec.Volumes = []corev1.Volume{
		{Name: "data", VolumeSource: corev1.VolumeSource{
			PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: "data-db-0"},
		}},
		{Name: "scratch", VolumeSource: corev1.VolumeSource{Ephemeral: &corev1.EphemeralVolumeSource{}}},
		{Name: "tmp", VolumeSource: corev1.VolumeSource{EmptyDir: &corev1.EmptyDirVolumeSource{}}},
	}
	want := map[string]string{"data": "data-db-0", "scratch": "db-0-scratch"}
	if diff := cmp.Diff(want, maps.Collect(provision.Claims(pod))); diff != "" {
		t.Errorf("claims by volume (-want +got):\n%s", diff)
	}
}

func TestVolumeNodeFollowsAffinity(t *testing.T) {
	volume := &corev1.PersistentVolume{}
	if node := provision.VolumeNode(volume); node != "" {
		t.Errorf("a volume without affinity is on node %q", node)
	}
	volume.Spec.NodeAffinity = provision.VolumeAffinityFor("n1")
	if node := provision.VolumeNode(volume); node != "n1" {
		t.Errorf("node = %q, want n1", node)
	}
}

func TestPodImagesSkipsUnmountedVolumes(t *testing.T) {
	spec := &corev1.PodSpec{Containers: []corev1.Container{{
		Image:        "app",
		VolumeMounts: []corev1.VolumeMount{{Name: "mounted"}},
	}}}
	for _, name := range []string{"mounted", "unmounted"} {
		source := corev1.VolumeSource{Image: &corev1.ImageVolumeSource{Reference: name}}
		spec.Volumes = append(spec.Volumes, corev1.Volume{Name: name, VolumeSource: source})
	}
	if diff := cmp.Diff([]string{"app", "mounted"}, object.PodImages(spec)); diff != "" {
		t.Errorf("images (-want +got):\n%s", diff)
	}
}
