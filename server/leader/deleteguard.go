package leader

import (
	"context"
	"fmt"
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/trailer"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// guardMassDeletion blocks while a rebuilt cluster's active revision would stop a large share of the running workloads.
// The commit may have been held before the store was lost. The hold was lost with the store, and so was the revision
// that was active then.
func (r *Runner) guardMassDeletion(ctx context.Context) error {
	for {
		view := r.Store.View()
		cluster := tables.Cluster(view)
		rev, ok := state.Get[*object.Revision](view, state.Key{Name: cluster.Status.Revision})
		if !ok || !cluster.HoldsDeletions() || !object.IsRecovering(cluster) {
			return nil
		}
		orphans := findOrphanedWorkloads(view)
		if !orphans.exceedsDeleteLimit() || int(rev.Spec.MayDelete) >= len(orphans.orphaned) {
			return nil
		}
		const format = "reconciliation is paused: commit %s would stop %s. Push a commit that declares the missing " +
			"workloads. Or, to confirm the deletion, push an empty commit with this line in its message: %s"
		line := trailer.For(cluster).Line(plan.DeleteObjects, len(orphans.orphaned))
		message := fmt.Sprintf(format, rev.Name, orphans, line)
		r.Log.Info(message)
		ask := func(tx *state.Txn) { setRecovering(tx, awaitingNodes(message), len(orphans.orphaned)) }
		if err := r.updateConditions(ctx, ask); err != nil {
			return err
		}
		revisionChanged := func(snap state.Reader) bool { return tables.Cluster(snap).Status.Revision != rev.Name }
		if err := r.Store.Await(ctx, revisionChanged); err != nil {
			return err
		}
	}
}

// orphanedWorkloads describes the running workloads of a rebuilt cluster that no declared object accounts for. Each
// workload was at least one object, so a commit that was allowed to delete those objects also passes this check.
type orphanedWorkloads struct {
	all, orphaned map[string]bool
	namespaces    []string // namespaces that have Pods but are not declared
}

func (w orphanedWorkloads) exceedsDeleteLimit() bool {
	return plan.ExceedsDeleteLimit(len(w.orphaned), len(w.all)) || len(w.namespaces) > 0
}

func (w orphanedWorkloads) String() string {
	text := fmt.Sprintf("%d of %d workloads", len(w.orphaned), len(w.all))
	if len(w.namespaces) > 0 {
		text += ", including all in " + strings.Join(w.namespaces, ", ")
	}
	return text
}

// findOrphanedWorkloads returns the workloads that a rebuilt cluster would stop. It assumes that controllers have not
// run yet, so that only declared workloads exist.
func findOrphanedWorkloads(view state.Reader) orphanedWorkloads {
	found := orphanedWorkloads{all: map[string]bool{}, orphaned: map[string]bool{}}
	byNamespace := selectors(view)
	for pod := range state.List[*corev1.Pod](view, "") {
		isExempt := object.SettingsOf(pod).Temporary || tables.IsMissing(view, pod.Namespace)
		if pod.Spec.NodeName == "" || !podcontrol.Active(pod) || isExempt {
			continue
		}
		workload := pod.Namespace + "/" + workloadOf(pod)
		found.all[workload] = true
		matches := func(s *metav1.LabelSelector) bool { return podcontrol.Selects(s, pod.Labels) }
		_, ownedByCronJob := podcontrol.CronJobOf(view, pod)
		if ownedByCronJob || tables.IsDeclared(view, pod) ||
			slices.ContainsFunc(byNamespace[pod.Namespace], matches) {
			continue
		}
		found.orphaned[workload] = true
		_, declared := state.Get[*corev1.Namespace](view, state.Key{Name: pod.Namespace})
		if !declared && !slices.Contains(found.namespaces, pod.Namespace) {
			found.namespaces = append(found.namespaces, pod.Namespace)
		}
	}
	return found
}

// workloadOf infers from a Pod the name of the workload that created it. For a standalone Pod, it returns the Pod's
// name.
func workloadOf(pod *corev1.Pod) string {
	if job, ok := pod.Annotations[object.JobAnnotation]; ok {
		return job
	}
	if pod.GenerateName != "" {
		return strings.TrimSuffix(pod.GenerateName, pod.Labels[appsv1.DefaultDeploymentUniqueLabelKey]+"-")
	}
	if set, _, ok := object.SplitOrdinal(pod.Name); ok && pod.Labels[appsv1.StatefulSetPodNameLabel] != "" {
		return set
	}
	return pod.Name
}

// selectors returns the selectors of all workloads, by namespace.
func selectors(view state.Reader) map[string][]*metav1.LabelSelector {
	all := map[string][]*metav1.LabelSelector{}
	for _, kind := range object.Workloads() {
		for workload := range state.ListKind(view, kind, "") {
			namespace := workload.GetNamespace()
			all[namespace] = append(all[namespace], kind.Workload.Selector(workload))
		}
	}
	return all
}
