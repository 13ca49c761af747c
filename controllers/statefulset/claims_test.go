package statefulset

import (
	"maps"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/kube"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

func TestP4BackupSettingsReachClaimsAndRestartNoPod(t *testing.T) {
	const manifest = `
metadata: {namespace: default, name: db}
spec:
  selector: {matchLabels: {a: b}}
  template: {metadata: {labels: {a: b}}, spec: {containers: [{name: db, image: db}]}}
  volumeClaimTemplates:
  - metadata: {name: data, annotations: {mainstay.dev/backup: "false"}}
    spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}`
	set := &appsv1.StatefulSet{}
	if err := yaml.Unmarshal([]byte(manifest), set); err != nil {
		t.Fatal(err)
	}
	kube.Default(set)
	cluster := &object.Cluster{ObjectMeta: metav1.ObjectMeta{Name: "home"}}
	cluster.Status.Level = object.Level
	store := statetest.New(t, cluster, set)
	reconcile := func() *corev1.Pod {
		err := engine.RunUntilIdle(t.Context(), store, []engine.Controller{Controller(nil)}, time.Unix(0, 0))
		if err != nil {
			t.Fatal(err)
		}
		for pod := range state.ListBy(store.View(), tables.PodsByClaim, "default/data-db-0") {
			return pod
		}
		t.Fatal("there is no Pod")
		return nil
	}
	before := reconcile()
	want := map[string]string{object.BackupDumpAnnotation: "pg_dumpall"}
	statetest.Update(t, store, func(tx *state.Txn) {
		stored, _ := state.Get[*appsv1.StatefulSet](tx, state.KeyOf(set))
		changed := stored.DeepCopy()
		changed.Spec.VolumeClaimTemplates[0].Annotations = want
		if errs := kube.ValidateUpdate(changed, stored); len(errs) > 0 {
			t.Error(errs)
		}
		tx.Update(changed)
	})
	after := reconcile()
	key := state.Key{Namespace: "default", Name: "data-db-0"}
	claim, _ := state.Get[*corev1.PersistentVolumeClaim](store.View(), key)
	if !maps.Equal(claim.Annotations, want) || after.ResourceVersion != before.ResourceVersion {
		t.Errorf("annotations %v; the Pod's version went from %s to %s",
			claim.Annotations, before.ResourceVersion, after.ResourceVersion)
	}
}
