package simulate_test

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/controllers/nodelifecycle"
	"github.com/mainstay-cluster/mainstay/controllers/volumetask"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/plan/simulate"
	"github.com/mainstay-cluster/mainstay/sched"
	"github.com/mainstay-cluster/mainstay/state"
)

// P13: Git keeps the name of a volume when its data moves.
func TestDeclaredVolumeNameSurvivesMove(t *testing.T) {
	cluster := nodes("n1", "n2")
	for _, o := range cluster[:2] {
		o.(*corev1.Node).Status.DeclaredFeatures = []string{object.FeatureVolumeTasks}
	}
	s := clusterWith(t, cluster, claimsAndUsers("a", "", "")...)
	first := volumeOfClaim(t, s, "a")
	volume, _ := state.Get[*corev1.PersistentVolume](s.View(), state.Key{Name: first})
	drain := "{apiVersion: v1, kind: Node, metadata: {name: " + provision.VolumeNode(volume) + "}, " +
		"spec: {taints: [{key: repair, effect: NoExecute}]}}"
	withMoves := liveCluster()
	withMoves.Controllers = append(withMoves.Controllers, volumetask.Controller(sched.FindNodes))
	withMoves.Controllers = append(withMoves.Controllers, nodelifecycle.Controllers(nil, sched.PlaceSuccessors)...)
	drained := desired(t, append(claimsAndUsers("a=V", "", first), drain)...)
	if err := simulate.ApplyAndConverge(t.Context(), s, withMoves, drained); err != nil {
		t.Fatal(err)
	}
	moved := volumeOfClaim(t, s, "a")
	if moved == first {
		t.Fatal("the volume has not moved")
	}
	for _, tree := range []string{"a=V", "a", "a=V", "", "a=V", "b=V", "a"} {
		applyAndConverge(t, s, claimsAndUsers(tree, "", first)...)
		if claim := strings.TrimSuffix(tree, "=V"); claim != "" && volumeOfClaim(t, s, claim) != moved {
			t.Fatalf("after %q, the claim has volume %s, want %s", tree, volumeOfClaim(t, s, claim), moved)
		}
	}
}
