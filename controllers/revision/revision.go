// Package revision reports the rollout progress of the active revision. The revision is Converged when all declared
// workloads are up to date and available, and all declared Jobs have succeeded. It is Failed when a workload has missed
// its deadline or a Job has failed. Until then, its message says what it is waiting for. The package also decides
// whether a failed revision is taken back. Start at reconcile.
package revision

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// kept is how many Revisions are kept.
const kept = 100

// current is the only key: only the active Revision changes.
var current = state.Key{Name: "current"}

// TakeBack rolls back the failed revision in force by reactivating its fallback. It writes the failed revision's status
// in the same transaction, so that no reader sees it failed but not yet taken back.
type TakeBack func(tx *state.Txn, failed *object.Revision, now time.Time)

// Controller returns the Revision controller. takeBack is nil in a simulation, which shows the effects of only one
// commit.
func Controller(takeBack TakeBack) engine.Controller {
	triggers := []engine.Trigger{
		engine.Each(engine.To[*object.Cluster](current)),
		engine.Each(engine.To[*object.Revision](current)),
		engine.Each(engine.To[*object.JobResult](current)),
		engine.Each(func(pod *corev1.Pod) (state.Key, bool) {
			return current, metav1.GetControllerOfNoCopy(pod) == nil || stuck(pod) != ""
		}),
		engine.Each(func(e *corev1.Event) (state.Key, bool) { return current, e.Reason == unhealthy }),
		engine.Each(func(node *corev1.Node) (state.Key, bool) {
			return current, node.Annotations[object.PullAnnotation] != "" // A declared Pod may wait for the pull.
		}),
	}
	for _, kind := range object.Workloads() {
		triggers = append(triggers, engine.EachKind(kind, func(_ state.Reader, o object.Object, add func(state.Key)) {
			if metav1.GetControllerOfNoCopy(o) == nil { // Otherwise its owner's status changes, too.
				add(current)
			}
		}))
	}
	return engine.Controller{
		Name:     "revision",
		Triggers: triggers,
		Reconcile: func(tx *state.Txn, _ state.Key, now time.Time) (time.Duration, error) {
			return reconcile(tx, now, takeBack), nil
		},
	}
}

func reconcile(tx *state.Txn, now time.Time, takeBack TakeBack) (again time.Duration) {
	cluster := tables.Cluster(tx)
	rev := &object.Revision{}
	if cluster != nil {
		if inForce, ok := state.Get[*object.Revision](tx, state.Key{Name: cluster.Status.Revision}); ok {
			rev = inForce
		}
	}
	forget(tx, rev)
	if rev.Status.Phase != object.RevisionActive && rev.Status.Phase != object.RevisionFailed {
		return 0
	}
	judged := rev.DeepCopy()
	open := unfinished(tx)
	judge(&judged.Status, open, metav1.NewTime(now.Truncate(time.Second)))
	if judged.Status.Phase == object.RevisionConverged {
		forgetLastGood(tx)
	}
	// The phase will not do here: it stays Failed even if workloads recover after an excused failure.
	failed := slices.ContainsFunc(open, func(l lagging) bool { return l.failed })
	if takeBack == nil || !cluster.Spec.TakeBackFailures || !failed || !judged.MayBeTakenBack() {
		put(tx, cluster, judged)
		return 0
	}
	c := circumstances{Reader: tx, now: now}
	if at := judged.Status.ActivatedAt; at != nil {
		c.begun = at.Time
	}
	if why := c.excuse(open); why != "" {
		judged.Status.Message += " (not taken back: " + why + ")"
		put(tx, cluster, judged)
		return recheckInterval
	}
	takeBack(tx, judged, now)
	return 0
}

// put writes the status of the revision in force. The transaction conflicts if another revision has been activated
// since: that revision has ended this one, and still needs the LastGood objects that convergence deletes.
func put(tx *state.Txn, cluster *object.Cluster, judged *object.Revision) {
	tx.SetStatus(judged)
	if tx.Writes() > 0 {
		tx.Require(cluster)
	}
}

// judge derives phase and message from the workloads that are not finished. A failed revision stays Failed until it
// converges, even if other workloads advance.
func judge(status *object.RevisionStatus, open []lagging, now metav1.Time) {
	failed := slices.IndexFunc(open, func(l lagging) bool { return l.failed })
	switch {
	case len(open) == 0:
		status.Phase = object.RevisionConverged
		status.Message = ""
		status.EndedAt = &now
	case failed >= 0:
		if status.Phase != object.RevisionFailed {
			status.EndedAt = &now
		}
		status.Phase = object.RevisionFailed
		status.Message = open[failed].message()
	default:
		status.Message = open[0].message()
		more := len(open) - 1
		if held := slices.IndexFunc(open[1:], func(l lagging) bool { return l.held }); held >= 0 {
			status.Message += "; " + open[1+held].message()
			more--
		}
		if more > 0 {
			status.Message += fmt.Sprintf(" (and %d more)", more)
		}
	}
}

// forget deletes the oldest Revisions if there are too many, but never the active one or its fallback.
func forget(tx *state.Txn, active *object.Revision) {
	surplus := state.Len[*object.Revision](tx) - kept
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
