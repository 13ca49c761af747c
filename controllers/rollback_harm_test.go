package controllers_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/lasting"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

const (
	withData = `, volumeMounts: [{name: data, mountPath: /data}]}], volumes: [{name: data, hostPath: {path: /srv}}]`
	noData   = `}]`
)

// singleton returns a Deployment with one Pod. data is withData or noData.
func singleton(name, strategy, image, data string) string {
	return fmt.Sprintf(`{apiVersion: apps/v1, kind: Deployment, metadata: {name: %[1]s, namespace: default},
spec: {strategy: {type: %s}, selector: {matchLabels: {app: %[1]s}},
template: {metadata: {labels: {app: %[1]s}}, spec: {containers: [{name: app, image: %[3]q%s}}}}`,
		name, strategy, image, data)
}

func newRepoWithRollback(t *testing.T, manifests ...string) *repo {
	r := newRepo(t, object.ClusterSpec{RollbackOnFailure: new(true)})
	r.onStart = r.runUnready("new:8080")
	r.commit(manifests...)
	r.mustHavePhase(object.RevisionConverged)
	r.advanceClock(time.Hour)
	return r
}

// crashLoop is like crashAgain after the grace for crashes. written is what the node says about the Pod's volumes.
func (r *repo) crashLoop(image string, written corev1.ConditionStatus) {
	r.advanceClock(time.Minute)
	r.crashAgain(image)
	if r.isRunning(image) {
		r.changePod(image, func(s *corev1.PodStatus) {
			s.Conditions = []corev1.PodCondition{{Type: lasting.Written, Status: written}}
		})
	}
}

func (r *repo) isRunning(image string) bool {
	for pod := range state.List[*corev1.Pod](r.store.View(), "") {
		if pod.Spec.Containers[0].Image == image && pod.DeletionTimestamp == nil {
			return true
		}
	}
	return false
}

func TestP18RollbackStartsNoOldImageOnUpgradedData(t *testing.T) {
	const withheld = "not rolled back: the old image of Deployment default/db would start on /srv"
	db := func(image string) string { return singleton("db", "Recreate", image, withData) }
	migration := strings.Replace(jobManifest("migrate", "migrate:1", "mainstay.dev/before: Deployment/db", ""),
		`"migrate:1"}]`, `"migrate:1"`+withData, 1)

	t.Run("it has written", func(t *testing.T) {
		r := newRepoWithRollback(t, db("db:8080"))
		r.commit(db("new:8080"))
		r.crashLoop("new:8080", corev1.ConditionTrue)
		r.mustHavePhase(object.RevisionFailed, withheld, "`mainstay revert --to r1`")
	})
	t.Run("it has crashed without writing", func(t *testing.T) {
		r := newRepoWithRollback(t, db("db:8080"))
		r.commit(db("new:8080"))
		r.crashLoop("new:8080", corev1.ConditionFalse)
		r.mustHaveReturnedTo("r1")
	})
	t.Run("a Job has written", func(t *testing.T) {
		r := newRepoWithRollback(t, db("db:8080"))
		r.commit(migration, db("new:8080"))
		r.exit("migrate:1", 0, "")
		r.crashLoop("new:8080", corev1.ConditionFalse)
		r.mustHavePhase(object.RevisionFailed, withheld)
	})
	t.Run("an earlier commit has written", func(t *testing.T) {
		r := newRepoWithRollback(t, db("db:8080"))
		r.onStart = r.runUnready("newer:8080")
		r.commit(db("newer:8080"))
		r.onStart = r.runUnready("new:8080")
		r.commit(db("new:8080"))
		r.crashLoop("new:8080", corev1.ConditionFalse)
		r.mustHavePhase(object.RevisionFailed, withheld)
	})
}

func TestP18RollbackKillsNoMigration(t *testing.T) {
	db := singleton("db", "Recreate", "db:8080", withData)
	r := newRepoWithRollback(t, db)
	r.onStart = r.runUnready("db:8080")
	r.commit(strings.Replace(db, "volumeMounts", "args: [--migrate], volumeMounts", 1))
	r.advanceClock(time.Hour)
	r.mustHavePhase(object.RevisionFailed, "not rolled back: Deployment default/db is still starting")

	r.onStart = r.runProgram
	r.crashLoop("db:8080", corev1.ConditionTrue) // the image is the same, so it can read what it has written
	r.mustHaveReturnedTo("r1")
}

func TestP18RollbackStopsNothingThatServes(t *testing.T) {
	for strategy, isWithheld := range map[string]bool{"Recreate": true, "RollingUpdate": false} {
		t.Run(strategy, func(t *testing.T) {
			worker := func(image string) string { return singleton("worker", "Recreate", image, noData) }
			r := newRepoWithRollback(t, singleton("web", strategy, "one:8080", noData), worker("worker:8080"))
			r.commit(singleton("web", strategy, "two:8080", noData), worker("new:8080"))
			r.crashLoop("new:8080", corev1.ConditionFalse)
			if isWithheld {
				r.mustHavePhase(object.RevisionFailed, "not rolled back: Deployment default/web works")
				r.running("two:8080")
			} else {
				r.mustHaveReturnedTo("r1")
			}
		})
	}
}

func TestP18VolumesOfAnImageCountOnlyIfTheNodeReportsThem(t *testing.T) {
	db := func(image string) string {
		const claim = `}], volumes: [{name: kept, persistentVolumeClaim: {claimName: db.image}}]`
		const option = "annotations: {app.docker.mainstay.dev/imageVolumes: kept}, labels:"
		return strings.Replace(singleton("db", "Recreate", image, claim), "labels:", option, 1)
	}
	for _, hasVolumes := range []bool{false, true} {
		r := newRepoWithRollback(t, db("db:8080"))
		r.commit(db("new:8080"))
		if hasVolumes {
			r.changePod("new:8080", func(s *corev1.PodStatus) {
				running := corev1.PodCondition{Type: lasting.Written, Status: corev1.ConditionUnknown}
				s.Conditions = append(s.Conditions, running)
				s.ContainerStatuses[0].VolumeMounts = []corev1.VolumeMountStatus{{Name: "kept", MountPath: "/data"}}
			})
		}
		r.advanceClock(time.Hour)
		if hasVolumes {
			r.mustHavePhase(object.RevisionFailed, "would start on volume db.image")
		} else {
			r.mustHaveReturnedTo("r1")
		}
	}
}

func TestP15FixIsNotBlamedForTheCrashesOfThePreviousCommit(t *testing.T) {
	web := func(image string) string { return singleton("web", "Recreate", image, noData) }
	r := newRepoWithRollback(t, web("old:8080"))
	r.commit(web("new:8080"))
	statetest.Update(t, r.store, func(tx *state.Txn) {
		node, _ := state.Get[*corev1.Node](tx, state.Key{Name: "n1"})
		node = node.DeepCopy()
		canPrePull := corev1.NodeCondition{Type: object.PullCondition} // so the rollout waits for its image
		node.Status.Conditions = append(node.Status.Conditions, canPrePull)
		tx.SetStatus(node)
	})
	r.commit(web("fixed:8080"))
	r.crashLoop("new:8080", corev1.ConditionFalse)
	r.mustHavePhase(object.RevisionActive, "not yet on node n1")
}
