package nodepool

import (
	"cmp"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/nodestate"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/sched"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// drainTimeout is how long Pods may take to leave before the drain is cancelled.
const drainTimeout = 30 * time.Minute

// occupancy is a machine whose node is Ready, with the Pods that would need another node.
type occupancy struct {
	pool    *pool
	machine *object.Machine
	node    *corev1.Node
	pods    []*corev1.Pod

	destinations []string // the node for each of the Pods, once the machine is found unneeded
}

// occupancies returns the machines that could leave, in the order in which they should. The order changes little from
// pass to pass, so the same machines stay unneeded.
func (p *pass) occupancies(pools []*pool) (all []occupancy) {
	for _, pool := range pools {
		for _, m := range pool.in(object.MachineRunning, object.MachineDraining) {
			if node := p.node(m); node != nil && object.NodeReady(node) {
				all = append(all, occupancy{pool: pool, machine: m, node: node, pods: movablePods(p, node)})
			}
		}
	}
	slices.SortStableFunc(all, func(a, b occupancy) int {
		return cmp.Or(cmp.Compare(a.rank(), b.rank()), cmp.Compare(len(a.pods), len(b.pods)))
	})
	return all
}

func (o occupancy) rank() int {
	return slices.Index([]bool{
		o.machine.Status.Phase == object.MachineDraining,
		o.pool.max() == 0,
		len(o.pods) == 0,
		o.machine.Status.UnneededSince != nil,
		true,
	}, true)
}

func movablePods(r state.Reader, node *corev1.Node) (pods []*corev1.Pod) {
	for pod := range state.ListBy(r, tables.PodsByNode, node.Name) {
		if podcontrol.Active(pod) && !object.IsDaemonPod(pod) {
			pods = append(pods, pod)
		}
	}
	return pods
}

// retiring returns the machines of pools that may have none, if they lack only room for their Pods to leave.
func (p *pass) retiring() []occupancy {
	retired := slices.DeleteFunc(slices.Clone(p.pools), func(pool *pool) bool { return pool.max() > 0 })
	budgets := podcontrol.NewBudgets(p)
	return slices.DeleteFunc(p.occupancies(retired), func(o occupancy) bool {
		isDraining := o.machine.Status.Phase == object.MachineDraining
		return len(o.pods) == 0 || p.whyKept(o.node) != "" || !isDraining && whyProtected(budgets, o.pods) != ""
	})
}

// shrinker decides which machines leave in one pass. Each decision sees the ones before it.
type shrinker struct {
	*pass
	trial   *sched.Trial // nil until a machine gets that far
	budgets *podcontrol.Budgets
	sizes   map[*pool]int // without the machines that were found unneeded
	// successors holds the next Pod of each template.
	successors map[string]*corev1.Pod
	// isBusy is set while Pods are about to move or to get machines. Only empty machines are drained then.
	isBusy bool
}

// scaleDown drains the machines that have been unneeded for long enough, and deletes those that are drained.
func (p *pass) scaleDown() {
	s := &shrinker{
		pass:       p,
		budgets:    podcontrol.NewBudgets(p),
		sizes:      map[*pool]int{},
		successors: map[string]*corev1.Pod{},
	}
	for _, pool := range p.pools {
		s.sizes[pool] = len(pool.in(object.MachineRunning, object.MachineDraining))
		s.isBusy = s.isBusy || len(pool.upcoming()) > 0
	}
	for _, o := range p.occupancies(p.pools) {
		if why := s.whyNeeded(&o); why != "" {
			p.setPhase(o.machine, object.MachineRunning, why)
			continue
		}
		if o.machine.Status.Phase == object.MachineDraining {
			s.continueDrain(o)
		} else {
			s.beginDrain(o)
		}
		s.sizes[o.pool]--
	}
}

// whyNeeded returns why a machine must stay. If it need not, it is removed from the trial.
func (s *shrinker) whyNeeded(o *occupancy) string {
	isDraining := o.machine.Status.Phase == object.MachineDraining
	switch {
	case s.provider == nil:
		return "the leader has no node provider"
	case s.sizes[o.pool] <= int(o.pool.Spec.Min):
		return "the pool is at its minimum"
	case isDraining && len(o.pods) > 0 && s.since(o.machine.Status.Since) >= drainTimeout:
		return "its Pods did not leave within " + drainTimeout.String()
	}
	if why := s.whyKept(o.node); why != "" {
		return why
	}
	if !isDraining { // a drain uses up budgets, and makes workloads unavailable
		if why := cmp.Or(whyProtected(s.budgets, o.pods), whyUnsettled(s, o.pods)); why != "" {
			return why
		}
	}
	if s.trial == nil {
		s.trial = s.newTrial()
	}
	if s.trial.IsNeeded(o.node.Name) || !isDraining && awaitsSuccessor(s, o.node.Name) {
		return "it has the room for Pods that wait, or that leave other machines"
	}
	leaving := slices.Clone(o.pods)
	if o.pool.max() > 0 { // a retired pool must empty even if a recommendation fits nowhere
		for i, pod := range leaving {
			leaving[i] = s.withSuccessorSize(pod)
		}
	}
	destinations, unplaced := s.trial.Remove(o.node.Name, leaving)
	if unplaced != nil {
		return "Pod " + state.KeyOf(unplaced).String() + " fits on no other node"
	}
	o.destinations = destinations
	return ""
}

// newTrial returns a trial in which the Pods that have no node yet have taken their room.
func (s *shrinker) newTrial() *sched.Trial {
	trial := sched.NewTrial(s, nil)
	for pod := range state.ListBy(s, tables.PodsByNode, "") {
		if podcontrol.Active(pod) && !object.IsDaemonPod(pod) && len(pod.Spec.SchedulingGates) == 0 {
			trial.Place(pod)
		}
	}
	return trial
}

// beginDrain drains an unneeded machine once it has been unneeded for long enough, or its pool is too large.
func (s *shrinker) beginDrain(o occupancy) {
	status := &o.machine.Status
	status.UnneededSince = cmp.Or(status.UnneededSince, new(s.timestamp()))
	status.Message = "it is not needed"
	isDue := s.since(*status.UnneededSince) >= durationOr(o.pool.Spec.ScaleDownAfter, object.DefaultScaleDownAfter)
	if len(o.pool.in(object.MachineRunning)) > o.pool.max() {
		isDue, status.Message = true, "the pool is above its maximum"
	}
	if !isDue || !s.canScale() || s.isBusy && len(o.pods) > 0 {
		return
	}
	if missing := s.prePull(o); missing != "" {
		status.Message += ", but " + missing
		return
	}
	s.setPhase(o.machine, object.MachineDraining, status.Message)
	s.isBusy = s.isBusy || len(o.pods) > 0
}

// prePull asks other nodes to pull the images of a machine's Pods. It describes the first that is missing, if any.
func (s *shrinker) prePull(o occupancy) (missing string) {
	for i, pod := range o.pods {
		missing = cmp.Or(missing, podcontrol.PrePullForSuccessor(s.tx, pod, o.destinations[i], s.now))
	}
	return missing
}

// continueDrain deletes a machine once every Pod has stopped that the drain evicts.
func (s *shrinker) continueDrain(o occupancy) {
	for pod := range state.ListBy(s, tables.PodsByNode, o.node.Name) {
		if !podstatus.PodFinished(pod) && !toleratesScaleDown(pod) {
			s.isBusy = s.isBusy || !object.IsDaemonPod(pod)
			return
		}
	}
	mayHaveLoadBalancer := s.cluster.Spec.Router != nil && len(s.cluster.Spec.Router.TrustedProxies) > 0
	if mayHaveLoadBalancer && s.since(o.machine.Status.Since) < nodestate.LoadBalancerDelay {
		return
	}
	s.tx.Require(o.node)
	s.setPhase(o.machine, object.MachineDeleting, o.machine.Status.Message)
}
