package simulate_test

import (
	"fmt"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/state"
)

// projectWithVolume returns the manifests of a Compose project whose service uses the volume db.
func projectWithVolume(annotations string) []string {
	const labels = "labels: {" + object.ComposeProjectLabel + ": default}"
	manifests := claimsAndUsers("db", "", "")
	manifests[0] = strings.Replace(manifests[0], "metadata: {", "metadata: {"+labels+", ", 1)
	const namespace = "{apiVersion: v1, kind: Namespace, metadata: {name: default, %s, annotations: {%s}}}"
	return append(manifests, fmt.Sprintf(namespace, labels, annotations))
}

func TestP9PlanSaysThatUsedVolumeAdoptsNothing(t *testing.T) {
	adopting := projectWithVolume(dockeropts.AdoptAnnotation + ": 'true'")
	s := clusterWith(t, nodes("n1"), projectWithVolume("")...)
	if notes := runPlan(t, s, adopting...).Notes; len(notes) > 0 {
		t.Errorf("no node has created the volume, but the notes are %v", notes)
	}

	key := state.Key{Name: volumeOfClaim(t, s, "db")}
	_, err := s.Update(t.Context(), func(tx *state.Txn) error {
		volume, _ := state.Get[*corev1.PersistentVolume](tx, key)
		tx.Update(object.WithAnnotation(volume, provision.ProvisionedAnnotation, "true"))
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if notes := fmt.Sprint(runPlan(t, s, adopting...).Notes); !strings.Contains(notes, "have used default/db:") {
		t.Errorf("notes = %s, want one about the volume", notes)
	}

	applyAndConverge(t, s, adopting...)
	if notes := runPlan(t, s, append(adopting, settings("b"))...).Notes; len(notes) > 0 {
		t.Errorf("a later commit has the notes %v", notes)
	}
}
