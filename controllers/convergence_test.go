package controllers_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/addon"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/esapi"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

var movableKinds = []string{"Deployment", "StatefulSet", "ReplicaSet", "ReplicationController", "Pod"}

func TestP15DrainConvergesOnlyAfterPodsHaveMoved(t *testing.T) {
	for _, kind := range movableKinds {
		t.Run(kind, func(t *testing.T) {
			r, web := newRace(t, object.ClusterSpec{}), appManifest(kind, "web", "", "")
			r.commit(web, nodeManifest("n2", "", "unschedulable: true"))
			r.mustConvergeWith("n2")
			r.commit(web, nodeManifest("n1", "", drainTaint))
			r.mustBe(object.RevisionConverged)
		})
	}
}

// P16: the revert converges.
func TestP15DrainThatStrandsPodFailsAfterDeadline(t *testing.T) {
	for _, kind := range movableKinds {
		t.Run(kind, func(t *testing.T) {
			r, db := newRace(t, object.ClusterSpec{}), appManifest(kind, "db", "", onN1)
			r.commit(db)
			r.wait(time.Hour)
			r.commit(db, nodeManifest("n1", "", drainTaint))
			r.wait(object.ProgressDeadline - time.Second)
			r.mustBe(object.RevisionActive, kind+" default/db", "Unschedulable")
			r.wait(time.Second)
			r.mustBe(object.RevisionFailed, kind+" default/db", "Pod ", "Unschedulable", "(no progress for 10m)")
			if r.revision(r.store.View()).Status.ContainerFailed {
				t.Error("a container is blamed")
			}
			r.commit(db, nodeManifest("n1", "", drainTaint), valueManifest("other", "a"))
			r.mustBe(object.RevisionActive, kind+" default/db")
			r.mustConvergeWith("n1")
			r.commit(db)
			r.mustBe(object.RevisionConverged)
		})
	}
}

func TestP15DrainOfVolumeNodeIsRolledBack(t *testing.T) {
	r := newRace(t, object.ClusterSpec{RollbackOnFailure: new(true)})
	settings := "{apiVersion: mainstay.dev/v1alpha1, kind: Cluster, metadata: {name: c}, " +
		"spec: {rollbackOnFailure: true}}"
	db := appManifest("StatefulSet", "db", claimTemplate("1Gi"), "")
	r.commit(settings, db)
	r.mustBe(object.RevisionConverged)
	r.commit(settings, db, nodeManifest(r.pods()[0].Spec.NodeName, "", drainTaint))
	r.mustBe(object.RevisionActive, "Pod db-0", "is on node n")
	r.wait(object.ProgressDeadline)
	r.mustBe(object.RevisionFailed, "Pod db-0", "is on node n")
	active, _ := state.Get[*object.Revision](r.store.View(), state.Key{Name: "r1"})
	if tables.Cluster(r.store.View()).Status.Revision != "r1" || active.Status.Phase != object.RevisionConverged {
		t.Errorf("after the rollback, the first revision is %+v", active.Status)
	}
}

func claimTemplate(size string) string {
	return `volumeClaimTemplates: [{metadata: {name: data},
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: ` + size + `}}}}]`
}

func TestP15DrainOfPausedDeployment(t *testing.T) {
	r := newRace(t, object.ClusterSpec{})
	r.commit(appManifest("Deployment", "db", "", onN1))
	paused := appManifest("Deployment", "db", "paused: true, progressDeadlineSeconds: 30", onN1)
	r.commit(paused, nodeManifest("n1", "", drainTaint))
	r.wait(30 * time.Second)
	r.mustBe(object.RevisionFailed, "Unschedulable", "(no progress for 30s)")
}

func TestRevisionFailsIfBudgetBlocksDrain(t *testing.T) {
	r, web := newRace(t, object.ClusterSpec{}), appManifest("Deployment", "web", "", "")
	r.commit(web, nodeManifest("n2", "", "unschedulable: true"))
	r.commit(web, nodeManifest("n1", "", drainTaint), budgetManifest("web", "minAvailable: 1"))
	r.mustBe(object.RevisionActive, "node n1 is being drained: Pod default/web-", "PodDisruptionBudget budget")
	r.wait(object.ProgressDeadline)
	r.mustBe(object.RevisionFailed, "PodDisruptionBudget budget (no progress for 10m)")
	r.mustConvergeWith("n2")
	r.commit(web, nodeManifest("n1", "", drainTaint))
	r.mustBe(object.RevisionConverged)
}

func TestRevisionWaitsForSlowDrain(t *testing.T) {
	r, web := newRace(t, object.ClusterSpec{}), appManifest("Deployment", "web", "replicas: 4", "")
	r.commit(web, nodeManifest("n2", "", "unschedulable: true"))
	r.slowStart = true
	r.commit(web, nodeManifest("n1", "", drainTaint), budgetManifest("web", "maxUnavailable: 1"))
	for range 4 {
		r.mustBe(object.RevisionActive)
		r.wait(5 * time.Minute)
	}
	r.mustBe(object.RevisionConverged)
}

func TestRevisionWaitsForTolerationToExpire(t *testing.T) {
	r := newRace(t, object.ClusterSpec{})
	web := appManifest("Deployment", "web", "",
		"tolerations: [{key: drain, effect: NoExecute, tolerationSeconds: 900}]")
	agent := appManifest("Pod", "agent", "", onN1+", tolerations: [{operator: Exists}]")
	r.commit(web, agent, nodeManifest("n2", "", "unschedulable: true"))
	r.commit(web, agent, nodeManifest("n1", "", drainTaint))
	r.wait(899 * time.Second)
	r.mustBe(object.RevisionActive, "tolerates the taint until 2030-01-01T00:15:02Z")
	r.wait(time.Second)
	r.mustBe(object.RevisionConverged)
}

func TestP15NodeLabelsMoveDaemonSet(t *testing.T) {
	r, agent := newRace(t, object.ClusterSpec{}), appManifest("DaemonSet", "agent", "", "nodeSelector: {role: edge}")
	n1, n2 := nodeManifest("n1", "role: edge", ""), nodeManifest("n2", "role: edge", "")
	r.commit(agent, n1)
	r.mustConvergeWith("n1 n2")
	r.commit(agent, n1, n2)
	r.mustBe(object.RevisionConverged)
	r.onConverged = func() {
		set, _ := state.Get[*appsv1.DaemonSet](r.store.View(), state.Key{Namespace: "default", Name: "agent"})
		if set.Status.CurrentNumberScheduled != 1 {
			t.Error("converged before the DaemonSet has left the node")
		}
	}
	r.commit(agent, n2)
	r.mustBe(object.RevisionConverged)
}

func TestRevisionFailsIfScaleUpDoesNotFit(t *testing.T) {
	r := newRace(t, object.ClusterSpec{})
	web := func(replicas int) string {
		return appManifest("Deployment", "web", fmt.Sprint("replicas: ", replicas), `affinity: {podAntiAffinity: {
requiredDuringSchedulingIgnoredDuringExecution: [{topologyKey: kubernetes.io/hostname, labelSelector: {}}]}}`)
	}
	r.commit(web(2))
	r.commit(web(3))
	r.wait(object.ProgressDeadline + time.Second)
	r.mustBe(object.RevisionFailed, "2 of 3", "Unschedulable")
}

func TestRevisionGivesRepairNewDeadline(t *testing.T) {
	r, web := newRace(t, object.ClusterSpec{}), appManifest("Deployment", "web", "", "nodeSelector: {role: web}")
	r.commit(web)
	r.wait(object.ProgressDeadline + time.Second)
	r.mustBe(object.RevisionFailed)
	r.crashing = "web"
	r.commit(web, nodeManifest("n1", "role: web", ""))
	r.mustBe(object.RevisionActive, "exited with code 1")
	r.wait(object.ProgressDeadline)
	r.mustBe(object.RevisionFailed, "exited with code 1")
	if !r.revision(r.store.View()).Status.ContainerFailed {
		t.Error("no container is blamed")
	}
}

func TestP15RevisionNamesUnaffectedWorkloadThatIsDown(t *testing.T) {
	const mountsConfig = "volumes: [{name: v, configMap: {name: used}}], " +
		"initContainers: [{name: init, image: init, volumeMounts: [{name: v, mountPath: /v}]}], " + onN1
	db, used := appManifest("Deployment", "db", "", mountsConfig), valueManifest("used", "a")
	for name, tc := range map[string]struct {
		manifests []string
		want      string
	}{
		"another ConfigMap": {[]string{db, used, valueManifest("other", "a")}, object.RevisionConverged},
		"another workload":  {[]string{db, used, appManifest("Deployment", "web", "", "")}, object.RevisionConverged},
		"another node":      {[]string{db, used, nodeManifest("n2", "a: b", "")}, object.RevisionConverged},
		"its ConfigMap":     {[]string{db, valueManifest("used", "b")}, object.RevisionActive},
		"its node":          {[]string{db, used, nodeManifest("n1", "a: b", "")}, object.RevisionActive},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRace(t, object.ClusterSpec{})
			r.commit(db, used)
			r.crashing = "db"
			r.wait(time.Minute)
			for range 2 { // The second commit is empty, and inherits the outcome.
				r.commit(tc.manifests...)
				r.mustBe(tc.want, "Deployment default/db")
			}
		})
	}
}

func TestP15RevisionWaitsForVolumeToGrow(t *testing.T) {
	r := newRace(t, object.ClusterSpec{})
	report := func(change func(*corev1.PersistentVolumeClaim)) {
		statetest.Update(t, r.store, func(tx *state.Txn) {
			claim, _ := state.Get[*corev1.PersistentVolumeClaim](tx, state.Key{Namespace: "default", Name: "data-db-0"})
			claim = claim.DeepCopy()
			change(claim)
			tx.SetStatus(claim)
		})
		r.run()
	}
	r.commit(appManifest("StatefulSet", "db", claimTemplate("1Gi"), ""))
	r.commit(appManifest("StatefulSet", "db", claimTemplate("2Gi"), ""))
	r.mustBe(object.RevisionActive, "PersistentVolumeClaim default/data-db-0 has not grown from 1Gi to 2Gi")
	report(func(claim *corev1.PersistentVolumeClaim) {
		claim.Status.Conditions = append(claim.Status.Conditions, corev1.PersistentVolumeClaimCondition{
			Type:    corev1.PersistentVolumeClaimNodeResizeError,
			Status:  corev1.ConditionTrue,
			Message: "restart its Pod",
		})
	})
	r.mustBe(object.RevisionFailed, "restart its Pod")
	r.commit(appManifest("StatefulSet", "db", claimTemplate("2Gi"), "terminationGracePeriodSeconds: 5"))
	r.mustBe(object.RevisionActive, "has not grown")
	report(func(claim *corev1.PersistentVolumeClaim) {
		claim.Status.Capacity, claim.Status.Conditions = claim.Spec.Resources.Requests, nil
	})
	r.mustBe(object.RevisionConverged)
}

func TestP15RevisionWaitsForExternalSecretToBeFetched(t *testing.T) {
	r := newRace(t, object.ClusterSpec{})
	e := &esapi.ExternalSecret{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "token", Generation: 2}}
	statetest.Put(t, r.store, e)
	r.commit(valueManifest("other", "a"))
	r.mustBe(object.RevisionActive, "ExternalSecret default/token: its values are being fetched")
	statetest.Update(t, r.store, func(tx *state.Txn) {
		stored, _ := state.Get[*esapi.ExternalSecret](tx, state.KeyOf(e))
		stored = stored.DeepCopy()
		stored.Status.Conditions = []metav1.Condition{{Type: addon.ConditionReady, ObservedGeneration: 2}}
		tx.SetStatus(stored)
	})
	r.run()
	r.mustBe(object.RevisionConverged)
}

// P16: a commit that changes only the class lets the volume grow.
func TestVolumeGrowsOnceClassAllowsIt(t *testing.T) {
	r := newRace(t, object.ClusterSpec{})
	class := func(expands bool) string {
		return fmt.Sprintf(`{apiVersion: storage.k8s.io/v1, kind: StorageClass, provisioner: %s,
allowVolumeExpansion: %t, metadata: {name: fixed, annotations: {storageclass.kubernetes.io/is-default-class: "true"}},
volumeBindingMode: WaitForFirstConsumer}`, provision.LocalVolumes, expands)
	}
	r.commit(class(false), appManifest("StatefulSet", "db", claimTemplate("1Gi"), ""))
	larger := appManifest("StatefulSet", "db", claimTemplate("2Gi"), "")
	r.commit(class(false), larger)
	r.mustBe(object.RevisionFailed, "set allowVolumeExpansion: true")
	r.commit(class(true), larger)
	r.mustBe(object.RevisionActive, "has not grown")
	if message := r.revision(r.store.View()).Status.Message; strings.Contains(message, "allowVolumeExpansion") {
		t.Errorf("the claim has not noticed the new class: %s", message)
	}
}

func TestP15RevisionWaitsForUnavailableWorkloadThatItMayPreempt(t *testing.T) {
	for value, want := range map[int]string{-1: object.RevisionConverged, 1: object.RevisionActive} {
		r := newRace(t, object.ClusterSpec{})
		class := fmt.Sprintf("{apiVersion: scheduling.k8s.io/v1, kind: PriorityClass, metadata: {name: p}, value: %d}",
			value)
		db := appManifest("StatefulSet", "db", "replicas: 2", "")
		r.commit(class, db)
		r.crash("db-1")
		r.commit(class, db, appManifest("Deployment", "web", "", "priorityClassName: p"))
		r.mustBe(want, "StatefulSet default/db")
	}
}

func TestRevisionWaitsForEverythingBelowHealthLevel(t *testing.T) {
	r, db := newRace(t, object.ClusterSpec{}), appManifest("StatefulSet", "db", "", "")
	r.commit(db)
	r.crash("db-0")
	statetest.Update(t, r.store, func(tx *state.Txn) {
		cluster := tables.Cluster(tx).DeepCopy()
		cluster.Status.Level = object.HealthLevel - 1
		tx.SetStatus(cluster)
	})
	r.commit(db, valueManifest("other", "a"))
	r.mustBe(object.RevisionActive, "StatefulSet default/db")
}

// The deadline of a DaemonSet must not begin with its Pod on a node that died long ago.
func TestRevisionGivesDaemonSetTimeDespiteDeadNode(t *testing.T) {
	r, agent := newRace(t, object.ClusterSpec{}), appManifest("DaemonSet", "agent", "", "")
	r.commit(agent)
	onNode := map[string]string{}
	for _, pod := range r.pods() {
		onNode[pod.Spec.NodeName] = pod.Name
	}
	statetest.Update(t, r.store, func(tx *state.Txn) {
		node, _ := state.Get[*corev1.Node](tx, state.Key{Name: "n2"})
		node = node.DeepCopy()
		node.Status.Conditions = []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionUnknown}}
		tx.SetStatus(node)
	})
	r.crash(onNode["n2"])
	r.commit(agent, appManifest("Deployment", "slow", "minReadySeconds: 3000, progressDeadlineSeconds: 3600", ""))
	r.wait(2 * object.ProgressDeadline)
	r.crash(onNode["n1"])
	r.mustBe(object.RevisionActive, "DaemonSet default/agent")
	r.wait(object.ProgressDeadline)
	r.mustBe(object.RevisionFailed, "DaemonSet default/agent")
}
