package simulate_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/plan/effect"
	"github.com/mainstay-cluster/mainstay/plan/simulate"
)

func TestPlanListsReleasedVolumes(t *testing.T) {
	const (
		claim = "{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: %s, namespace: default}, " +
			"spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 2Gi}}}}"
		pod = "{apiVersion: v1, kind: Pod, metadata: {name: db, namespace: default}, " +
			"spec: {containers: [{name: main, image: 'db:1'}], volumes: [%s]}}"
		mount = "{name: %[1]s, persistentVolumeClaim: {claimName: %[1]s}}"
	)
	manifests := []string{job}
	var mounts []string
	var want []plan.VolumeChange // ordered by claim
	for _, name := range []string{"a", "b", "c", "d", "e"} {
		manifests = append(manifests, fmt.Sprintf(claim, name))
		mounts = append(mounts, fmt.Sprintf(mount, name))
		want = append(want,
			plan.VolumeChange{Namespace: "default", Claim: name, Size: "2Gi", Node: "n1", Provisioned: true})
	}
	manifests = append(manifests, fmt.Sprintf(pod, strings.Join(mounts, ", ")))
	s := clusterWith(t, nodes("n1"), manifests...)
	got := runPlan(t, s, job)
	ignored := cmpopts.IgnoreFields(plan.VolumeChange{}, "Volume", "KeptUntil")
	if diff := cmp.Diff(want, got.Volumes, ignored); diff != "" {
		t.Errorf("volumes (-want +got):\n%s", diff)
	}
	for _, v := range got.Volumes {
		if v.KeptUntil == "" {
			t.Errorf("the plan does not say until when the data of %s is kept", v.Claim)
		}
	}
}

// A message can also name data whose claim is long gone (P13).
func TestPlanListsVolumesDeletedByTrailer(t *testing.T) {
	const claim = "{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: a, namespace: default}, " +
		"spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 2Gi}}}}"
	disk := &corev1.PersistentVolume{ObjectMeta: metav1.ObjectMeta{Name: "disk"}}
	disk.Spec.CSI = &corev1.CSIPersistentVolumeSource{Driver: provision.LocalVolumes}
	disk.Spec.ClaimRef = &corev1.ObjectReference{Namespace: "default", Name: "a"}
	s := clusterWith(t, append(nodes("n1"), disk), job)
	for name, tc := range map[string]struct {
		manifests, deletes []string
		want               int
	}{
		"a message that names it":          {[]string{job}, []string{"default/a"}, 1},
		"a message that names another":     {[]string{job}, []string{"default/b"}, 0},
		"a claim that is declared instead": {[]string{job, claim}, []string{"default/a"}, 0},
	} {
		got, err := simulate.Run(t.Context(), s.View(), liveCluster(), desired(t, tc.manifests...),
			simulate.Commit{Deletes: tc.deletes})
		if err != nil {
			t.Fatal(err)
		}
		if len(got.Volumes) != tc.want || tc.want > 0 && (!got.Volumes[0].Deleted || got.Empty()) {
			t.Errorf("%s: volumes %+v", name, got.Volumes)
		}
		wanted := desired(t, tc.manifests...)
		p, _ := plan.Compute(wanted, liveCluster().Rules, s.View())
		report, err := simulate.Effect(s.View(), liveCluster, wanted, &p, tc.deletes)(t.Context())
		recorded := string(effect.Record(&report))
		if err != nil || strings.Count(recorded, "The data of claim default/a") != tc.want {
			t.Errorf("%s: the effect is recorded as %s, %v", name, recorded, err)
		}
	}
}

// The data of a StatefulSet that keeps running is deleted only when its Pod next stops.
func TestPlanNamesPodUsingDeletedVolume(t *testing.T) {
	const claim = "{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: a, namespace: default}, " +
		"spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 2Ti}}}}"
	const pod = "{apiVersion: v1, kind: Pod, metadata: {name: db, namespace: default}, " +
		"spec: {containers: [{name: main, image: 'db:1'}], " +
		"volumes: [{name: a, persistentVolumeClaim: {claimName: a}}]}}"
	cluster := liveCluster()
	objects := nodes("n1")
	disk := corev1.ResourceList{provision.VolumesDisk: resource.MustParse("100Gi")}
	objects[0].(*corev1.Node).Status.Capacity = disk
	objects[len(objects)-1].(*object.Cluster).Status.Level = object.Level
	s := clusterWith(t, objects)
	got, err := simulate.Run(t.Context(), s.View(), cluster, desired(t, claim, pod), simulate.Commit{})
	want := []plan.OversizedClaim{{Claim: "default/a", Size: "2Ti", Node: "n1", Disk: "100Gi"}}
	if diff := cmp.Diff(want, got.Oversized); err != nil || diff != "" {
		t.Errorf("claims larger than their disk (-want +got): %v\n%s", err, diff)
	}
	if err := simulate.ApplyAndConverge(t.Context(), s, cluster, desired(t, claim, pod)); err != nil {
		t.Fatal(err)
	}
	deletes := simulate.Commit{Deletes: []string{"default/a"}}
	got, err = simulate.Run(t.Context(), s.View(), cluster, desired(t, pod), deletes)
	if err != nil || len(got.Volumes) != 1 || !got.Volumes[0].Deleted || got.Volumes[0].UsedBy != "db" {
		t.Errorf("volumes %+v, %v; want one that Pod db still uses", got.Volumes, err)
	}
	huge := desired(t, deploy("web", "web:1", 2001))
	p, _ := plan.Compute(huge, cluster.Rules, s.View())
	sameCluster := func() simulate.Cluster { return cluster }
	report, err := simulate.Effect(s.View(), sameCluster, huge, &p, deletes.Deletes)(t.Context())
	if err != nil || len(report.Volumes) != 1 || !report.Volumes[0].Deleted {
		t.Errorf("without a simulation: volumes %+v, %v; want one that is deleted", report.Volumes, err)
	}
	if len(got.Oversized) > 0 {
		t.Errorf("what exists already is called too large: %v", got.Oversized)
	}
}
