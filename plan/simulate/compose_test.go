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

// projectMounting returns the manifests of a project. Each service is NAME:IMAGE, or NAME:IMAGE:VOLUME:PATH.
func projectMounting(services string) (manifests []string) {
	const (
		claim = "{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: %s, namespace: default, labels: {" +
			object.ComposeProjectLabel + ": default, " + dockeropts.ComposeVolumeLabel + ": %[1]s}}, " +
			"spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}"
		service = "{apiVersion: apps/v1, kind: Deployment, metadata: {name: %s, namespace: default}, " +
			"spec: {selector: {matchLabels: {app: %[1]s}}, template: {metadata: {labels: {app: %[1]s}}, " +
			"spec: {containers: [{name: %[1]s, image: %s, volumeMounts: [%s]}], volumes: [%s]}}}}"
	)
	for text := range strings.FieldsSeq(services) {
		parts := strings.Split(text, ":")
		var mount, volume string
		if len(parts) > 2 {
			mount = "{name: v, mountPath: " + parts[3] + "}"
			volume = "{name: v, persistentVolumeClaim: {claimName: " + parts[2] + "}}"
			manifests = append(manifests, fmt.Sprintf(claim, parts[2]))
		}
		manifests = append(manifests, fmt.Sprintf(service, parts[0], parts[1], mount, volume))
	}
	return manifests
}

func TestPlanSuggestsRenameVolumeOnlyForTheSameMount(t *testing.T) {
	for name, tc := range map[string]struct {
		before, after string
		isRename      bool
	}{
		"a renamed volume":     {"db:pg:a:/data", "db:pg:b:/data", true},
		"a renamed service":    {"db:pg:a:/data", "store:pg:b:/data", true},
		"another path":         {"db:pg:a:/data", "db:pg:b:/logs", false},
		"another image":        {"db:pg:a:/data", "cache:redis:b:/data", false},
		"an existing service":  {"back:pg:a:/data db:pg", "db:pg:b:/data", false},
		"a service that stays": {"back:pg:a:/data", "back:pg db:pg:b:/data", false},
	} {
		s := clusterWith(t, nodes("n1"), projectMounting(tc.before)...)
		if lines := runPlan(t, s, projectMounting(tc.after)...).Renames; (len(lines) > 0) != tc.isRename {
			t.Errorf("%s: the plan suggests %q", name, lines)
		}
	}
}
