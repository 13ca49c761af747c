package plan

import (
	"slices"
	"strings"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	apiequality "k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/internal/object/lasting"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/internal/times"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

const (
	// stopSlack is how long beyond its grace period a Pod may delay its dependencies. A busy node stops it late.
	stopSlack = 30 * time.Second
	// replacementTime is how long a removed workload waits for the old Pods of a dependent to be replaced.
	replacementTime = 2 * time.Minute
)

// removal is a workload that a plan deletes.
type removal struct {
	workload   object.Object
	dependents []*removal
	replaced   []object.Object // the dependents that stay, and get new Pods

	isVisited bool
	owners    []string  // the UIDs of the owners of its running Pods, and of those of its dependents
	stoppedBy time.Time // when all these Pods should have stopped
}

// stopInOrder terminates the Pods of deleted workloads, each after those that depend on it. Only the plan knows that
// order: it is deleted with the workloads.
func (p *Plan) stopInOrder(tx *state.Txn, now time.Time) {
	if tables.Level(tx) < object.StopOrderLevel {
		return
	}
	var all []*removal
	byID := map[tables.WorkloadID]*removal{}
	for i := range p.Changes {
		if c := &p.Changes[i]; c.Action == Delete && c.Kind.Workload != nil && c.Before != nil {
			r := &removal{workload: c.Before}
			all, byID[tables.WorkloadID{Kind: c.Kind.Kind, Key: c.Key}] = append(all, r), r
		}
	}
	removedDependencies := func(workload object.Object) (found []*removal) {
		for _, d := range object.OrderOf(workload).Dependencies() {
			key := state.Key{Namespace: workload.GetNamespace(), Name: d.Name}
			if dependency := byID[tables.WorkloadID{Kind: d.Kind, Key: key}]; dependency != nil {
				found = append(found, dependency)
			}
		}
		return found
	}
	for _, r := range all {
		for _, dependency := range removedDependencies(r.workload) {
			dependency.dependents = append(dependency.dependents, r)
		}
	}
	for i := range p.Changes {
		if c := &p.Changes[i]; len(all) > 0 && c.rollsOutDeployment() {
			for _, dependency := range removedDependencies(c.Before) {
				dependency.replaced = append(dependency.replaced, c.Before)
			}
		}
	}
	for _, r := range all {
		// A Pod with Docker's DNS resolves names through its own Service, which is retained only if the Pod terminates.
		options, _ := dockeropts.PodOptionsOf(object.KindOf(r.workload).PodAnnotations(r.workload))
		if len(r.dependents)+len(r.replaced) > 0 || options.DockerDNS {
			r.terminate(tx, now)
		}
	}
}

// terminate marks the running Pods of a removal and of its dependents as terminating.
func (r *removal) terminate(tx *state.Txn, now time.Time) {
	if r.isVisited {
		return
	}
	r.isVisited, r.stoppedBy = true, now
	for _, dependent := range r.dependents {
		dependent.terminate(tx, now)
		r.owners, r.stoppedBy = append(r.owners, dependent.owners...), times.Later(r.stoppedBy, dependent.stoppedBy)
	}
	pods := r.takeRunningPods(tx)
	if !slices.ContainsFunc(pods, func(pod *corev1.Pod) bool { return mayBlockSuccessor(tx, pod) }) {
		r.awaitReplacements(tx, now)
	}
	slices.Sort(r.owners)
	r.owners = slices.Compact(r.owners)
	awaited, stopAt := strings.Join(r.owners, ","), r.stoppedBy
	for _, pod := range pods {
		terminating := podstatus.MarkTerminating(pod, stopAt)
		if pod.DeletionTimestamp == nil {
			if awaited != "" {
				metav1.SetMetaDataAnnotation(&terminating.ObjectMeta, object.StopsAfterAnnotation, awaited)
			}
			tx.Update(terminating)
		}
		r.owners = append(r.owners, string(metav1.GetControllerOfNoCopy(pod).UID))
		r.stoppedBy = times.Later(r.stoppedBy, terminating.DeletionTimestamp.Add(stopSlack))
	}
}

// awaitReplacements makes a removal wait for the old Pods of its dependents. After a rename, they still use it.
func (r *removal) awaitReplacements(tx *state.Txn, now time.Time) {
	for _, dependent := range r.replaced {
		for _, creator := range tables.PodsOf(tx, dependent) {
			r.owners = append(r.owners, string(creator.GetUID()))
			r.stoppedBy = times.Later(r.stoppedBy, now.Add(replacementTime))
		}
	}
}

// mayBlockSuccessor reports whether a Pod has data or ports that it must give up before a renamed Pod can start.
func mayBlockSuccessor(r state.Reader, pod *corev1.Pod) bool {
	for c := range podspec.Containers(&pod.Spec) {
		hasHostPort := slices.ContainsFunc(c.Ports, func(p corev1.ContainerPort) bool { return p.HostPort != 0 })
		if hasHostPort || len(lasting.Volumes(&pod.Spec, c)) > 0 {
			return true
		}
	}
	return pod.Spec.HostNetwork || volumes.WritesSingleNodeVolume(r, pod.Namespace, &pod.Spec)
}

// rollsOutDeployment reports whether a change gives a Deployment another Pod template.
func (c *Change) rollsOutDeployment() bool {
	before, _ := c.Before.(*appsv1.Deployment)
	after, _ := c.After.(*appsv1.Deployment)
	return before != nil && after != nil && !apiequality.Semantic.DeepEqual(before.Spec.Template, after.Spec.Template)
}

// takeRunningPods returns the Pods that may be running. It deletes the ReplicaSets that would replace them.
func (r *removal) takeRunningPods(tx *state.Txn) (pods []*corev1.Pod) {
	var creators []object.Object
	for pod, creator := range tables.PodsOf(tx, r.workload) {
		isGenerated := creator.GetUID() != r.workload.GetUID()
		if !hasNode(tx, pod) || podstatus.PodFinished(pod) || isGenerated && tables.IsDeclared(tx, creator) {
			continue
		}
		pods = append(pods, pod)
		if isGenerated && !slices.Contains(creators, creator) {
			creators = append(creators, creator)
		}
	}
	for _, creator := range creators {
		tx.Delete(creator)
	}
	return pods
}
