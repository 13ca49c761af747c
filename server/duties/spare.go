package duties

import (
	"context"
	"fmt"
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// spare blocks while a rebuilt cluster's active revision would stop a large share of the running workloads. The old
// cluster may have held that commit back, but the hold was lost with the store, as was the revision that ran instead.
func (d *Duties) spare(ctx context.Context) error {
	for {
		view := d.Store.View()
		cluster := tables.Cluster(view)
		rev, ok := state.Get[*object.Revision](view, state.Key{Name: cluster.Status.Revision})
		if !ok || !cluster.HoldsDeletions() || !object.IsRecovering(cluster) {
			return nil
		}
		lost := unwanted(view)
		if !lost.isMuch() || int(rev.Spec.MayDelete) >= len(lost.lost) {
			return nil
		}
		const format = "nothing is started or stopped: commit %s would stop %s. Push a commit that declares what is " +
			"missing or, if that is meant, an empty one with this line in its message: %s: %d"
		message := fmt.Sprintf(format, rev.Name, lost, plan.DeleteObjects, len(lost.lost))
		if err := d.recovering(ctx, message); err != nil {
			return err
		}
		moved := func(r state.Reader) bool { return tables.Cluster(r).Status.Revision != rev.Name }
		if err := d.Store.Await(ctx, moved); err != nil {
			return err
		}
	}
}

// losses describes the running workloads of a rebuilt cluster that no declared object accounts for. Each workload was
// at least one object, so a commit that was allowed to delete those objects also passes this check.
type losses struct {
	all, lost  map[string]bool
	namespaces []string // namespaces that have Pods but are not declared
}

func (l losses) isMuch() bool { return plan.IsMuch(len(l.lost), len(l.all)) || len(l.namespaces) > 0 }

func (l losses) String() string {
	text := fmt.Sprintf("%d of %d workloads", len(l.lost), len(l.all))
	if len(l.namespaces) > 0 {
		text += ", with all in " + strings.Join(l.namespaces, ", ")
	}
	return text
}

// unwanted returns the workloads that a rebuilt cluster would stop. It assumes that controllers have not run yet, so
// that only declared workloads exist.
func unwanted(r state.Reader) losses {
	found := losses{all: map[string]bool{}, lost: map[string]bool{}}
	wanted := selectors(r)
	for pod := range state.List[*corev1.Pod](r, "") {
		if pod.Spec.NodeName == "" || !podcontrol.Active(pod) {
			continue
		}
		workload := pod.Namespace + "/" + workloadOf(pod)
		found.all[workload] = true
		matches := func(s *metav1.LabelSelector) bool { return podcontrol.Selects(s, pod.Labels) }
		_, ofCronJob := podcontrol.CronJobOf(r, pod)
		if ofCronJob || podcontrol.Declared(r, pod) || slices.ContainsFunc(wanted[pod.Namespace], matches) {
			continue
		}
		found.lost[workload] = true
		_, declared := state.Get[*corev1.Namespace](r, state.Key{Name: pod.Namespace})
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
func selectors(r state.Reader) map[string][]*metav1.LabelSelector {
	all := map[string][]*metav1.LabelSelector{}
	for _, kind := range object.Workloads() {
		for workload := range state.ListKind(r, kind, "") {
			namespace := workload.GetNamespace()
			all[namespace] = append(all[namespace], kind.Workload.Selector(workload))
		}
	}
	return all
}
