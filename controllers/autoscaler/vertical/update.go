package vertical

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/cluster/admission"
	"github.com/mainstay-cluster/mainstay/cluster/event"
	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/vpaapi"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

const (
	// defaultMinReplicas is Kubernetes' default: the only Pod of a workload is not evicted.
	defaultMinReplicas = 2
	// maxResizes is how many Pods one transaction resizes.
	maxResizes = 100
)

// obstacle is the reason and the message of the condition UpdateBlocked. The zero value is none.
type obstacle struct{ reason, message string }

func obstaclef(reason, format string, args ...any) obstacle {
	return obstacle{reason, fmt.Sprintf(format, args...)}
}

// updater brings the running Pods of one autoscaler closer to its recommendation, in one transaction.
type updater struct {
	tx        *state.Txn
	a         *vpa
	workload  object.Object
	now       time.Time
	holdUntil time.Time
	scheduler Scheduler

	pods    []*corev1.Pod            // the active ones
	wanted  map[string]*corev1.Pod   // by template
	nodeFor func(*corev1.Pod) string // nil until it is needed
	budgets *podcontrol.Budgets

	blocked   obstacle // the first one
	resized   int
	disrupted bool // one Pod a round, so that its replacement is seen before the next one goes
}

func (u *updater) update() {
	if mode := u.a.Mode(); mode == vpaapi.ModeOff || mode == vpaapi.ModeInitial {
		return
	}
	for pod := range tables.PodsOf(u.tx, u.workload) {
		if podcontrol.Active(pod) {
			u.pods = append(u.pods, pod)
		}
	}
	u.wanted, u.budgets = map[string]*corev1.Pod{}, podcontrol.NewBudgets(u.tx)
	for _, ready := range []bool{false, true} { // Pods that are down have most to gain, and nothing to lose
		for _, pod := range u.pods {
			if podstatus.PodReady(pod) == ready && u.resized < maxResizes {
				u.updatePod(pod)
			}
		}
	}
	if u.tx.Writes() > 0 {
		u.tx.Require(u.a)
		u.tx.Require(u.workload)
		u.budgets.Require(u.tx)
	}
}

func (u *updater) block(o obstacle) { u.blocked = cmp.Or(u.blocked, o) }

// updatePod prefers the whole recommendation to a part of it, and a resize to an eviction.
func (u *updater) updatePod(pod *corev1.Pod) {
	node, ok := state.Get[*corev1.Node](u.tx, state.Key{Name: pod.Spec.NodeName})
	if !ok || !object.NodeReady(node) || pod.Status.Phase != corev1.PodRunning {
		return
	}
	wanted, hasFailed := u.wantedFor(pod), resizeHasFailed(pod, u.now) && !u.isHeld()
	if !hasFailed && (podspec.ResizeMessage(pod) != "" || !u.isDue(pod, wanted)) {
		if pod.Annotations[object.SuccessorNodeAnnotation] == object.SuccessorNeedsMachine && !u.isHeld() {
			podcontrol.ClearSuccessorNode(u.tx, pod) // the request keeps every pool from shrinking
		}
		return
	}
	mode := u.a.Mode()
	canResize := !hasFailed && (mode == vpaapi.ModeInPlace || mode == vpaapi.ModeInPlaceOrRecreate) &&
		admission.IsResizable(pod, wanted)
	fitsHere := func(sized *corev1.Pod) bool { return fitsOnNode(u.tx, node, pod, sized) }
	if canResize && fitsHere(wanted) {
		u.resize(pod, wanted)
		return
	}
	o, mayEvict := u.mayEvict(pod)
	if mayEvict && u.fitsSomewhere(wanted) {
		u.evict(pod, wanted)
		return
	}
	if mayEvict && podcontrol.Healthy(pod) && u.scheduler.PoolCanGrowFor(u.tx, wanted, u.now) {
		podcontrol.SetSuccessorNode(u.tx, pod, object.SuccessorNeedsMachine, u.now)
		u.block(obstacle{"AwaitingMachine", "a node pool adds a machine on which the recommendation fits"})
		u.disrupted = true
		return
	}
	if !mayEvict && !canResize {
		u.block(o)
		return
	}
	const text = "the recommendation does not fit on a node that its Pods can move to: add room, or set maxAllowed"
	u.block(cmp.Or(o, obstacle{"NoRoom", text}))
	if canResize {
		part := admission.Approach(pod, wanted, fitsHere)
		if u.isWorthwhile(pod, part) && admission.IsResizable(pod, part) {
			u.resize(pod, part)
		}
	} else if part := admission.Approach(pod, wanted, u.fitsSomewhere); u.isWorthwhile(pod, part) {
		u.evict(pod, part)
	}
}

func (u *updater) isWorthwhile(pod, part *corev1.Pod) bool {
	return u.isDue(pod, part) && u.distance(pod, part) >= significantChange
}

// wantedFor returns a shallow copy of a Pod, with the size that its replacement would get.
func (u *updater) wantedFor(pod *corev1.Pod) *corev1.Pod {
	key := string(metav1.GetControllerOfNoCopy(pod).UID) + object.PodRevisionHash(pod)
	if u.wanted[key] == nil {
		var limitedBy string
		u.wanted[key], limitedBy = admission.Recommended(u.tx, u.a, u.workload, podcontrol.DeclaredPod(u.tx, pod))
		if limitedBy != "" {
			u.block(obstaclef("Limited", "%s does not allow the whole recommendation: raise it", limitedBy))
		}
	}
	wanted := *pod
	wanted.Spec.Containers = slices.Clone(pod.Spec.Containers)
	for i, c := range wanted.Spec.Containers {
		for _, sized := range u.wanted[key].Spec.Containers {
			if sized.Name == c.Name && len(u.a.Status.Recommendation.For(c.Name).Target) > 0 {
				wanted.Spec.Containers[i] = *podspec.WithSize(&c, sized.Resources)
			}
		}
	}
	return &wanted
}

// fitsOnNode reports whether a Pod's node has room for it to grow to sized.
func fitsOnNode(r state.Reader, node *corev1.Node, pod, sized *corev1.Pod) bool {
	return admission.ResizeFits(node, pod, sized, slices.Collect(state.ListBy(r, tables.PodsByNode, node.Name)))
}

func (u *updater) fitsSomewhere(sized *corev1.Pod) bool {
	if u.nodeFor == nil {
		u.nodeFor = u.scheduler.ReplacementNode(u.tx)
	}
	return u.nodeFor(sized) != ""
}

// mayEvict is like mayDisrupt, for a Pod that would be replaced.
func (u *updater) mayEvict(pod *corev1.Pod) (o obstacle, ok bool) {
	if u.a.Mode() == vpaapi.ModeInPlace {
		const text = "a Pod cannot get the recommendation in place: set updateMode: InPlaceOrRecreate"
		return obstacle{"NotResizable", text}, false
	}
	// During a rollout, the replacement might have a template that has never worked.
	r := object.KindOf(u.workload).Workload.Rollout(u.workload)
	isRollingOut := !r.Observed || r.Held || r.Updated != nil && *r.Updated < r.Pods
	if isRollingOut && podstatus.PodReady(pod) || podcontrol.IsMoving(u.tx, pod) {
		return obstacle{}, false
	}
	return u.mayDisrupt(pod)
}

// mayDisrupt reports whether the containers of a Pod may be stopped now. The obstacle is zero if it will pass by
// itself.
func (u *updater) mayDisrupt(pod *corev1.Pod) (o obstacle, ok bool) {
	if object.IsJobPod(pod) || u.disrupted { // a Job's Pod would lose its work
		return obstacle{}, false
	}
	minReplicas := int32(defaultMinReplicas)
	if isDownForMemory(pod) {
		minReplicas = 1
	}
	minReplicas = ptr.Deref(u.a.Spec.UpdatePolicy.MinReplicas, minReplicas)
	if len(u.pods) < int(minReplicas) {
		const text = "Pods are not restarted while there are fewer than %d: add replicas, or lower minReplicas"
		return obstaclef("TooFewReplicas", text, minReplicas), false
	}
	if podstatus.PodReady(pod) && !u.canSpareOne() {
		return obstacle{}, false
	}
	if budget := u.budgets.DryRun().TryEvict(pod); budget != "" {
		return obstaclef("DisruptionBudget", "PodDisruptionBudget %s allows no disruption now", budget), false
	}
	return obstacle{}, true
}

func isDownForMemory(pod *corev1.Pod) bool {
	return slices.ContainsFunc(pod.Status.ContainerStatuses, func(status corev1.ContainerStatus) bool {
		return !status.Ready && lastKill(&status) != nil
	})
}

// canSpareOne reports whether half of the Pods stay available without one more, and none of them waits for a node.
func (u *updater) canSpareOne() bool {
	r := object.KindOf(u.workload).Workload.Rollout(u.workload)
	missing := max(r.Desired, int32(len(u.pods)))
	tolerated := max(1, missing/2)
	for _, pod := range u.pods {
		if pod.Spec.NodeName == "" {
			return false
		}
		isResizing := podspec.ResizeMessage(pod) != "" && !resizeHasFailed(pod, u.now)
		if wait, ready := podcontrol.AvailableIn(pod, r.MinReady, u.now); ready && wait == 0 && !isResizing {
			missing--
		}
	}
	return missing < tolerated
}

func (u *updater) resize(pod, sized *corev1.Pod) {
	if restartsContainer(pod, sized) && !u.beginRestart(pod) {
		return
	}
	u.tx.Update(sized)
	u.resized++
	u.emit(pod, "InPlaceResizedByVPA", "resizes the Pod in place", sized)
}

// beginRestart reports whether a resize may restart containers of a Pod now, and counts it as a disruption.
func (u *updater) beginRestart(pod *corev1.Pod) bool {
	if isDownForMemory(pod) && !object.IsJobPod(pod) {
		return true
	}
	o, ok := u.mayDisrupt(pod)
	u.block(o)
	// A budget counts a Pod as healthy until its node has stopped the container.
	isRestarting := func(other *corev1.Pod) bool {
		return podspec.ResizeMessage(other) != "" && podstatus.PodReady(other)
	}
	if !ok || slices.ContainsFunc(u.pods, isRestarting) {
		return false
	}
	u.budgets.TryEvict(pod)
	u.disrupted = true
	return true
}

func restartsContainer(pod, sized *corev1.Pod) bool {
	for i := range sized.Spec.Containers {
		if podspec.ResizeRestarts(&sized.Spec.Containers[i], pod.Spec.Containers[i].Resources) {
			return true
		}
	}
	return false
}

// evict evicts a Pod once its images are where its successor will run. sized must fit somewhere.
func (u *updater) evict(pod, sized *corev1.Pod) {
	u.disrupted = true
	node := u.nodeFor(sized)
	if missing := podcontrol.PrePullForSuccessor(u.tx, pod, node, u.now); missing != "" {
		u.block(obstacle{object.AwaitingImages, object.AwaitingImagesMessage(missing)})
		return
	}
	u.budgets.TryEvict(pod) // mayDisrupt has checked that it succeeds
	u.emit(pod, "EvictedByVPA", "evicts the Pod", sized)
	podcontrol.ExpectSuccessor(u.tx, pod, node, u.now)
	podcontrol.Delete(u.tx, pod, u.now)
}

func (u *updater) emit(pod *corev1.Pod, reason, action string, sized *corev1.Pod) {
	message := fmt.Sprintf("VerticalPodAutoscaler %s %s: %s", u.a.Name, action, describeChange(pod, sized))
	event.For(u.tx, pod, component, u.now).Normal(reason, message)
}

// describeChange returns a text such as "container app requests memory 250Mi instead of 64Mi".
func describeChange(pod, sized *corev1.Pod) string {
	var changes []string
	for i, c := range sized.Spec.Containers {
		before := pod.Spec.Containers[i].Resources
		for _, name := range podspec.ResizedResources(before, c.Resources) {
			changes = append(changes, fmt.Sprintf("container %s requests %s %s instead of %s",
				c.Name, name, new(c.Resources.Requests[name]), new(before.Requests[name])))
		}
	}
	return cmp.Or(strings.Join(changes, ", "), "its node could not resize it")
}
