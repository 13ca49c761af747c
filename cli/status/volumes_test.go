package status

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/mainstay-cluster/mainstay/cli/clitest"
	"github.com/mainstay-cluster/mainstay/cli/output"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
)

func TestStatusShowsVolumeLocationAndRetention(t *testing.T) {
	summary := (&statusInput{volumes: []*corev1.PersistentVolume{
		clitest.VolumeFor("a", "n1", corev1.VolumeBound, ""),
		clitest.VolumeFor("b", "n2", corev1.VolumeBound, ""),
		clitest.VolumeFor("c", "n2", corev1.VolumeBound, ""),
		clitest.VolumeFor("shared", "", corev1.VolumeBound, ""),
		clitest.VolumeFor("forever", "", corev1.VolumeReleased, ""),
		clitest.VolumeFor("late", "n1", corev1.VolumeReleased, "2027-02-01T08:00:00Z"),
		clitest.VolumeFor("soon", "n1", corev1.VolumeReleased, "2027-01-01T08:00:00Z"),
		clitest.VolumeFor("last", "n1", corev1.VolumeReleased, "2027-03-01T08:00:00Z"),
	}}).volumeSummary()
	var out strings.Builder
	p := &printer{w: &out}
	p.grid("", output.Labeled("Volumes", volumeCells(summary)...))
	const want = `Volumes   4 bound (2 on n2, 1 on n1) · 4 released (data retained)
          shop/soon 2Gi on n1 until 2027-01-01
          shop/late 2Gi on n1 until 2027-02-01
          shop/last 2Gi on n1 until 2027-03-01
          … and 1 more: ` + "`mainstay get pv`\n"
	if out.String() != want {
		t.Errorf("got:\n%s\nwant:\n%s", &out, want)
	}
	if rows := volumeCells((&statusInput{}).volumeSummary()); len(rows) > 0 {
		t.Errorf("a cluster without volumes has rows about them: %v", rows)
	}
}

func TestStatusShowsVolumeWarnings(t *testing.T) {
	unwanted := clitest.VolumeFor("data-db-0", "n1", corev1.VolumeBound, "")
	unwanted.Annotations = map[string]string{provision.PendingDeletionAnnotation: "true"}
	huge := clitest.VolumeFor("huge", "n1", corev1.VolumeBound, "")
	huge.Spec.CSI = &corev1.CSIPersistentVolumeSource{Driver: provision.LocalVolumes}
	small := clitest.Node("n1")
	small.Status.Capacity = corev1.ResourceList{provision.VolumesDisk: resource.MustParse("1Gi")}
	db := clitest.ReadyPod("shop", "db-0")
	db.Spec.Volumes = []corev1.Volume{{Name: "data"}}
	db.Spec.Volumes[0].PersistentVolumeClaim = &corev1.PersistentVolumeClaimVolumeSource{ClaimName: "data-db-0"}
	volumes := []*corev1.PersistentVolume{unwanted, huge}
	var out strings.Builder
	p := &printer{w: &out}
	in := &statusInput{volumes: volumes, nodes: []*corev1.Node{small, clitest.Node("n2")}, pods: []*corev1.Pod{db}}
	p.grid("", output.Labeled("Volumes", volumeCells(in.volumeSummary())...))
	const want = `Volumes   2 bound (2 on n1)
          shop/data-db-0 2Gi on n1 will be deleted once Pod db-0 has stopped
          shop/huge requests 2Gi, but the disk of node n1 is only 1Gi
`
	if out.String() != want {
		t.Errorf("got:\n%s\nwant:\n%s", &out, want)
	}
}

func TestStatusShowsNodeOfDeclaredVolume(t *testing.T) {
	v := clitest.VolumeFor("a", "", corev1.VolumeBound, "")
	host := corev1.NodeSelectorRequirement{Key: corev1.LabelHostname, Operator: "In", Values: []string{"n1"}}
	v.Spec.NodeAffinity = &corev1.VolumeNodeAffinity{Required: &corev1.NodeSelector{
		NodeSelectorTerms: []corev1.NodeSelectorTerm{{MatchExpressions: []corev1.NodeSelectorRequirement{host}}},
	}}
	in := &statusInput{volumes: []*corev1.PersistentVolume{v}}
	if got := in.volumeSummary().countsByNode(); got != "1 on n1" {
		t.Errorf("got %q, want 1 on n1", got)
	}
}

func TestStatusNamesMissingVolumes(t *testing.T) {
	pruned := clitest.VolumeFor("pruned", "n1", corev1.VolumeFailed, "")
	pruned.Annotations = map[string]string{provision.MissingAnnotation: "true"}
	db := clitest.ReadyPod("shop", "db")
	db.Spec.NodeName = "n2"
	db.Spec.Volumes = []corev1.Volume{{Name: "data"}}
	db.Spec.Volumes[0].PersistentVolumeClaim = &corev1.PersistentVolumeClaimVolumeSource{ClaimName: "forgotten"}
	volumes := []*corev1.PersistentVolume{pruned}
	var out strings.Builder
	p := &printer{w: &out}
	p.grid("", output.Labeled("Volumes", volumeCells((&statusInput{volumes: volumes,
		pods: []*corev1.Pod{db}}).volumeSummary())...))
	const want = `Volumes   0 bound · 2 missing
          shop/pruned is missing on n1: copy volume v-pruned back, or discard it with Delete-Volume: shop/pruned
          shop/forgotten is missing on n2: copy its volume back, or change the claim's Pod to get an empty volume
`
	if out.String() != want {
		t.Errorf("got:\n%s\nwant:\n%s", &out, want)
	}
	summary := (&statusInput{volumes: volumes}).volumeSummary()
	if why := missingVolumeReason(summary); !strings.Contains(why, "shop/pruned") {
		t.Errorf("the cluster has not converged because %q, want the claim's name", why)
	}
}

// A volume keeps its size when its claim requests less again.
func TestStatusOmitsAnOversizedRequestThatWasTakenBack(t *testing.T) {
	volume := clitest.VolumeFor("huge", "n1", corev1.VolumeBound, "")
	volume.Spec.CSI = &corev1.CSIPersistentVolumeSource{Driver: provision.LocalVolumes}
	small := clitest.Node("n1")
	small.Status.Capacity = corev1.ResourceList{provision.VolumesDisk: resource.MustParse("1Gi")}
	in := &statusInput{volumes: []*corev1.PersistentVolume{volume}, nodes: []*corev1.Node{small}}
	for request, want := range map[string]int{"2Gi": 1, "1Gi": 0} {
		claim := &corev1.PersistentVolumeClaim{}
		claim.Spec.Resources.Requests = corev1.ResourceList{corev1.ResourceStorage: resource.MustParse(request)}
		in.claims = map[string]*corev1.PersistentVolumeClaim{"shop/huge": claim}
		if got := in.volumeSummary().Oversized; len(got) != want {
			t.Errorf("a request of %s: oversized: %v", request, got)
		}
	}
}
