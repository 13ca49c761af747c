// Package revision reports the rollout progress of the active revision. The revision is Converged when it has taken
// effect, and package health finds nothing that it affects to be worse than before. It has taken effect when nodes are
// drained, volumes have grown or been transferred, Jobs have succeeded, and workloads are up to date and available.
// It is Failed when something stays worse, a deadline is missed, or a Job has failed. Until then, its message says what
// it is waiting for. The package also decides whether a failed revision is rolled back. Start at reconcile; a rollback
// begins in rollBackOnFailure, and harmOfRollback may withhold it.
package revision

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/esapi"
	"github.com/mainstay-cluster/mainstay/internal/object/encryption"
	"github.com/mainstay-cluster/mainstay/internal/object/listening"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// historyLimit is how many Revisions are kept.
const historyLimit = 100

// activeKey is the only key: only the active Revision changes.
var activeKey = state.Key{Name: "current"}

// Controller returns the Revision controller. rollBack is nil in a simulation, which shows the effects of only one
// commit.
func Controller(rollBack RollbackFunc) engine.Controller {
	triggers := []engine.Trigger{
		engine.Each(engine.FixedKey[*object.Cluster](activeKey)),
		engine.Each(engine.FixedKey[*object.Revision](activeKey)),
		engine.Each(engine.FixedKey[*object.NodePool](activeKey)),
		engine.Each(engine.FixedKey[*object.Machine](activeKey)),
		engine.Each(engine.FixedKey[*object.JobResult](activeKey)),
		engine.Each(engine.FixedKey[*esapi.ExternalSecret](activeKey)),
		engine.Each(engine.FixedKey[*corev1.PersistentVolumeClaim](activeKey)),
		engine.Each(engine.FixedKey[*corev1.Secret](activeKey)), // It may be a certificate.
		engine.Each(engine.FixedKey[*discoveryv1.EndpointSlice](activeKey)),
		engine.Each(func(svc *corev1.Service) (state.Key, bool) {
			return activeKey, svc.Spec.Type == corev1.ServiceTypeLoadBalancer
		}),
		engine.Each(func(task *object.VolumeTask) (state.Key, bool) { return activeKey, task.Spec.Type.IsTransfer() }),
		engine.Each(func(pod *corev1.Pod) (state.Key, bool) {
			isBare := metav1.GetControllerOfNoCopy(pod) == nil
			_, _, hasSockets := listening.Of(pod)
			return activeKey, isBare || hasSockets || pod.DeletionTimestamp != nil || stuckReason(pod) != ""
		}),
		engine.Each(func(e *corev1.Event) (state.Key, bool) { return activeKey, e.Reason == reasonUnhealthy }),
		engine.Each(func(node *corev1.Node) (state.Key, bool) {
			pulls := node.Annotations[object.PullAnnotation] != "" // A declared Pod may wait for the pull.
			hasTunnels := object.NodeCondition(node, encryption.Condition).Reason != ""
			return activeKey, pulls || hasTunnels || isDrained(node)
		}),
	}
	for _, kind := range object.Workloads() {
		triggers = append(triggers, engine.EachKind(kind, func(_ state.Reader, o object.Object, add func(state.Key)) {
			if metav1.GetControllerOfNoCopy(o) == nil { // Otherwise its owner's status changes, too.
				add(activeKey)
			}
		}))
	}
	var baselines object.BaselineCache // A revision is checked up to 40 times a second until it converges.
	return engine.Controller{
		Name:     "revision",
		Triggers: triggers,
		Busy:     true,
		Reconcile: func(tx *state.Txn, _ state.Key, now time.Time) (time.Duration, error) {
			return reconcile(tx, now, &baselines, rollBack), nil
		},
	}
}

func reconcile(
	tx *state.Txn, now time.Time, baselines *object.BaselineCache, rollBack RollbackFunc,
) (again time.Duration) {
	cluster := tables.Cluster(tx)
	rev := &object.Revision{}
	if cluster != nil {
		if active, ok := state.Get[*object.Revision](tx, state.Key{Name: cluster.Status.Revision}); ok {
			rev = active
		}
	}
	pruneHistory(tx, rev)
	if rev.Status.Phase != object.RevisionActive && rev.Status.Phase != object.RevisionFailed {
		return 0
	}
	updated := rev.DeepCopy()
	baseline, err := baselines.Get(rev)
	if err != nil {
		updated.Status.Phase = object.RevisionFailed
		updated.Status.Message = "cannot tell whether the commit works, so push another one: " + err.Error()
		updated.Status.EndedAt = cmp.Or(rev.Status.EndedAt, new(metav1.NewTime(now.Truncate(time.Second))))
		updateStatus(tx, cluster, updated)
		return 0
	}
	check := newProgressCheck(tx, rev, baseline, now)
	pending := check.pending()
	check.updatePhase(&updated.Status, pending, metav1.NewTime(now.Truncate(time.Second)))
	if updated.Status.Phase != object.RevisionConverged {
		updated.Status.Message += machinesMessage(tx)
	}
	updated.Status.ContainerFailed = tables.Level(tx) >= object.HealthLevel && containerFailed(tx, pending)
	if updated.Status.Phase == object.RevisionConverged {
		updated.Status.Message = check.ignoredMessage()
		tables.DeleteLastGood(tx)
	}
	if rollBack != nil && wantsRollback(cluster, updated, pending) {
		return check.rollBackOnFailure(tx, updated, pending, rollBack)
	}
	updateStatus(tx, cluster, updated)
	return check.again
}

// updateStatus writes the status of the active revision. The transaction conflicts if another revision has been
// activated since: convergence deletes the LastGood objects, and the newer revision still needs them.
func updateStatus(tx *state.Txn, cluster *object.Cluster, updated *object.Revision) {
	tx.SetStatus(updated)
	if tx.Writes() > 0 {
		tx.Require(cluster)
	}
}

// updatePhase derives phase and message from the pending workloads. A failed revision stays Failed until
// it converges, even if other workloads advance.
func (c *progressCheck) updatePhase(status *object.RevisionStatus, pending []pendingWorkload, now metav1.Time) {
	failed := slices.IndexFunc(pending, func(w pendingWorkload) bool { return w.failed })
	switch {
	case len(pending) == 0:
		status.Phase = object.RevisionConverged
		status.Message = ""
		status.EndedAt = &now
	case failed >= 0:
		if status.Phase != object.RevisionFailed {
			status.EndedAt = &now
		}
		status.Phase = object.RevisionFailed
		status.Message = c.describeFailure(pending[failed])
	default:
		status.Message = pending[0].describe()
		more := len(pending) - 1
		if held := slices.IndexFunc(pending[1:], func(w pendingWorkload) bool { return w.held }); held >= 0 {
			status.Message += "; " + pending[1+held].describe()
			more--
		}
		if more > 0 {
			status.Message += fmt.Sprintf(" (and %d more)", more)
		}
	}
}

// pruneHistory deletes the oldest Revisions if there are too many, but never the active one or its fallback.
func pruneHistory(tx *state.Txn, active *object.Revision) {
	surplus := state.Len[*object.Revision](tx) - historyLimit
	if surplus <= 0 {
		return
	}
	all := slices.SortedFunc(state.List[*object.Revision](tx, ""), func(a, b *object.Revision) int {
		return cmp.Or(
			cmp.Compare(a.Spec.Sequence, b.Spec.Sequence),
			a.CreationTimestamp.Compare(b.CreationTimestamp.Time),
		)
	})
	for _, rev := range all {
		if surplus > 0 && rev.Name != active.Name && rev.Name != active.Status.Fallback {
			tx.Delete(rev)
			surplus--
		}
	}
}
