package controllers_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

// workloadManifest is like webManifest, with another name.
func workloadManifest(kind, name, image, annotations string) string {
	manifest := webManifest(kind, "IMAGE", "ANNOTATIONS")
	manifest = strings.ReplaceAll(manifest, "web", name)
	return strings.NewReplacer("IMAGE", image, "ANNOTATIONS", annotations).Replace(manifest)
}

func member(kind, name string) object.Member {
	return object.Member{Kind: kind, Namespace: "default", Name: name}
}

// inventoryManifest returns an Inventory that others refer to as default/NAME.
func inventoryManifest(name string, spec object.InventorySpec, members ...object.Member) string {
	spec.Name, spec.Workloads = name, members
	if spec.Kind == "" {
		spec.Kind = "HelmRelease"
	}
	text, _ := json.Marshal(spec)
	const format = `{apiVersion: mainstay.dev/v1alpha1, kind: Inventory, metadata: {name: %s, namespace: default},
spec: %s}`
	return fmt.Sprintf(format, name, text)
}

// dependentApps returns a commit in which web depends on db, through an application without workloads and db's parent.
func dependentApps(kind, db, web string) []string {
	return []string{
		workloadManifest("Deployment", "db", db, ""),
		workloadManifest(kind, "web", web, ""),
		inventoryManifest("infra", object.InventorySpec{}),
		inventoryManifest("db", object.InventorySpec{Parent: "default/infra"}, member("Deployment", "db")),
		inventoryManifest("config", object.InventorySpec{DependsOn: []string{"default/infra"}}),
		inventoryManifest("apps", object.InventorySpec{DependsOn: []string{"default/config"}}),
		inventoryManifest("web", object.InventorySpec{Parent: "default/apps"}, member(kind, "web")),
	}
}

func (r *repo) setReady(image string, status corev1.ConditionStatus) {
	pod := r.running(image)
	pod.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodReady, Status: status}}
	statetest.Update(r.t, r.store, func(tx *state.Txn) { tx.SetStatus(pod) })
	r.run()
}

func (r *repo) deletePod(image string) {
	pod := r.running(image)
	statetest.Update(r.t, r.store, func(tx *state.Txn) { tx.Delete(pod) })
	r.run()
}

func TestEveryWorkloadCanPrecedeAnother(t *testing.T) {
	for _, kind := range []string{"Deployment", "StatefulSet", "DaemonSet", "ReplicaSet", "ReplicationController"} {
		t.Run(kind, func(t *testing.T) {
			r := newRepo(t, object.ClusterSpec{})
			r.commit(workloadManifest(kind, "db", "broken:1", "mainstay.dev/before: Deployment/web"),
				webManifest("Deployment", "web:1", ""))
			r.mustHaveStarted("broken:1")
			r.mustHavePhase(object.RevisionActive, "Deployment default/web waits for "+kind+" db to roll out")
			r.setReady("broken:1", corev1.ConditionTrue)
			r.mustHaveStarted("web:1")
			r.mustHavePhase(object.RevisionConverged)
		})
	}
}

func TestRemovedAnnotationReleasesWorkload(t *testing.T) {
	r := newRepo(t, object.ClusterSpec{})
	web := webManifest("Deployment", "web:1", "")
	r.commit(workloadManifest("Deployment", "db", "broken:1", "mainstay.dev/before: Deployment/web"), web)
	r.mustHaveStarted("broken:1")
	r.commit(workloadManifest("Deployment", "db", "broken:1", ""), web)
	r.mustHaveStarted("web:1")
}

func TestDependenciesAreTransitive(t *testing.T) {
	for _, kind := range []string{"Deployment", "StatefulSet", "DaemonSet"} {
		t.Run(kind, func(t *testing.T) {
			r := newRepo(t, object.ClusterSpec{})
			r.commit(dependentApps(kind, "db:1", "web:1")...)
			r.mustHaveStarted("db:1", "web:1")

			r.commit(dependentApps(kind, "broken:1", "web:2")...)
			r.mustHaveStarted("broken:1")
			r.mustHavePhase(object.RevisionActive, "web waits for Deployment db to roll out (HelmRelease default/db)")
			r.deletePod("web:1")
			r.mustHaveStarted("web:1")

			r.setReady("broken:1", corev1.ConditionTrue)
			r.mustHaveStarted("web:2")
			r.mustHavePhase(object.RevisionConverged)
		})
	}
}

func TestDependencyThatFailsLaterHoldsNothing(t *testing.T) {
	r := newRepo(t, object.ClusterSpec{})
	r.commit(dependentApps("Deployment", "db:1", "web:1")...)
	r.setReady("db:1", corev1.ConditionFalse)
	r.deletePod("web:1")
	r.commit(dependentApps("Deployment", "db:1", "web:2")...)
	r.mustHaveStarted("db:1", "web:1", "web:1", "web:2")
}

func TestRebuildAdoptsPodsAlthoughDependencyIsDown(t *testing.T) {
	for _, kind := range []string{"Deployment", "StatefulSet", "DaemonSet", "ReplicaSet"} {
		t.Run(kind, func(t *testing.T) {
			r := newRepo(t, object.ClusterSpec{})
			r.commit(dependentApps(kind, "db:1", "web:1")...)
			r.setReady("db:1", corev1.ConditionFalse)
			r = r.rebuilt()
			r.commit(dependentApps(kind, "db:1", "web:1")...)
			r.mustHaveStarted()
			r.deletePod("web:1")
			r.mustHaveStarted("web:1")
		})
	}
}

func TestRollbackWaitsForNoDependency(t *testing.T) {
	r := newRepo(t, object.ClusterSpec{RollbackOnFailure: new(true)})
	r.commit(dependentApps("Deployment", "broken:1", "web:1")...)
	r.setReady("broken:1", corev1.ConditionTrue)
	r.mustHavePhase(object.RevisionConverged)
	failing := append(dependentApps("Deployment", "db:2", "web:2"), jobManifest("seed", "seed:1", "", ""))
	r.commit(failing...)
	r.mustHaveStarted("broken:1", "db:2", "seed:1", "web:1", "web:2")
	r.exit("seed:1", 1, "")
	r.mustHaveStarted("broken:1", "web:1") // although db does not become ready again
}

func TestWavesOrderWorkloadsAndApplications(t *testing.T) {
	argo := func(parent string, wave int) object.InventorySpec {
		return object.InventorySpec{Kind: object.ArgoApplicationKind, Parent: parent, Wave: wave}
	}
	last := member("Deployment", "last")
	last.Stage.Wave = 3
	r := newRepo(t, object.ClusterSpec{})
	r.commit(
		jobManifest("first", "first:1", "", ""),
		workloadManifest("Deployment", "second", "broken:1", ""),
		jobManifest("third", "third:1", "", ""),
		workloadManifest("Deployment", "last", "last:1", ""),
		inventoryManifest("root", argo("", 0), member("Job", "first"), last),
		inventoryManifest("second", argo("default/root", 1), member("Deployment", "second")),
		inventoryManifest("third", argo("default/root", 2), member("Job", "third")),
	)
	r.mustHaveStarted("first:1")
	r.exit("first:1", 0, "")
	r.mustHaveStarted("broken:1")
	r.setReady("broken:1", corev1.ConditionTrue)
	r.mustHaveStarted("third:1")
	r.exit("third:1", 0, "")
	r.mustHaveStarted("last:1")
}

func TestHelmHookOrdersOnlyItsRelease(t *testing.T) {
	hook := member("Job", "migrate")
	hook.Hook, hook.Staged = true, true
	hook.InstallPhase, hook.Stage.Phase = object.PostSync, object.PreSync
	commit := func(migration, web, other string) []string {
		return []string{
			jobManifest("migrate", migration, `helm.sh/hook: "post-install,pre-upgrade"`, ""),
			webManifest("Deployment", web, ""),
			workloadManifest("Deployment", "other", other, ""),
			inventoryManifest("web", object.InventorySpec{}, hook, member("Deployment", "web")),
		}
	}
	r := newRepo(t, object.ClusterSpec{})
	r.commit(commit("migrate:1", "broken:1", "other:1")...)
	r.mustHaveStarted("broken:1", "other:1")
	r.setReady("broken:1", corev1.ConditionTrue)
	r.mustHaveStarted("migrate:1")
	r.exit("migrate:1", 0, "")

	r.commit(commit("migrate:2", "web:2", "other:2")...)
	r.advanceClock(time.Minute)
	r.mustHaveStarted("migrate:2", "other:2")
	r.exit("migrate:2", 0, "")
	r.mustHaveStarted("web:2")
}

func TestLongChainOfApplicationsConverges(t *testing.T) {
	var manifests []string
	var dependsOn []string
	for i := range 30 {
		name := fmt.Sprint("app", i)
		spec := object.InventorySpec{DependsOn: dependsOn}
		manifests = append(manifests, workloadManifest("Deployment", name, name, ""),
			inventoryManifest(name, spec, member("Deployment", name)))
		dependsOn = []string{"default/" + name}
	}
	r := newRepo(t, object.ClusterSpec{})
	r.commit(manifests...)
	r.mustHavePhase(object.RevisionConverged)
	for i := range 30 {
		if got := slices.Index(r.started, fmt.Sprint("app", i)); got != i {
			t.Fatalf("Pods started in this order: %v", r.started)
		}
	}
}
