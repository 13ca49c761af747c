package health

import (
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/hostport"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/nodestate"
	"github.com/mainstay-cluster/mainstay/internal/object/traffic"
	"github.com/mainstay-cluster/mainstay/state"
)

const (
	reasonNotJoined    = "NotJoined"
	reasonNodeNotReady = "NodeNotReady"
	reasonDrained      = "Drained"
	reasonCordoned     = "Cordoned"
)

// nodeProblem is a condition that says that a node has a problem.
type nodeProblem struct {
	condition corev1.NodeConditionType
	status    corev1.ConditionStatus
	text      string
	advisory  bool
}

var nodeProblems = []nodeProblem{
	{corev1.NodeMemoryPressure, corev1.ConditionTrue, "is low on memory", false},
	{corev1.NodeDiskPressure, corev1.ConditionTrue, "is low on disk space", false},
	{corev1.NodePIDPressure, corev1.ConditionTrue, "is low on process IDs", false},
	{corev1.NodeNetworkUnavailable, corev1.ConditionTrue, "has no working Pod network", false},
	{traffic.PortsInUse, corev1.ConditionTrue, "has port conflicts", false},
	{hostport.RouterUnavailable, corev1.ConditionTrue, "does not serve HTTP", false},
	{"EngineResponsive", corev1.ConditionFalse, "has a slow or stopped container engine", true},
	{"ConntrackPressure", corev1.ConditionTrue, "has a nearly full conntrack table", true},
	{nodestate.DiskFilling, corev1.ConditionTrue, "has a disk that is filling up", true},
}

// judgeNode checks a node.
func judgeNode(in *inputs, node *corev1.Node) verdict {
	symptom := NodeSymptom(node)
	if symptom == nil {
		return judgeRestart(in, node)
	}
	if restart := judgeRestart(in, node); restart.Reason != "" && symptom.Advisory {
		return restart // a warning would explain no Pod
	}
	v := symptom.verdict(RefOf(node), "node "+node.Name)
	switch step := &v.Steps[0]; v.Reason {
	case reasonScalingDown:
		step.Command = "mainstay get machines"
	case reasonDrained, reasonCordoned:
		step.Command, step.Commit = "mainstay blame node/"+node.Name, commitOf(in.view, node)
	case reasonNodeNotReady:
		if deadline := shutdownDeadline(node); in.now.Before(deadline) {
			step.Text, v.recheckAt = "node "+node.Name+" is restarting, or has been shut down", deadline
			break
		}
		if boot, isRecent := recentBoot(node, in.now); isRecent && !object.NodeUnreachable(node) {
			v.recheckAt = boot.Add(restartGrace)
			break // it is back, so its data is not lost
		}
		v.Claims = claimsOn(in, node)
		if object.NodeUnreachable(node) {
			step.Text += ". If the host is up, its containers still run, with old routes: " +
				"start its agent, or let it reach the servers"
		}
	}
	return v
}

// NodeSymptom returns nil for a healthy node. One that Git has taken out of service may be down: that is maintenance.
func NodeSymptom(node *corev1.Node) *Symptom {
	suspended := func(reason, summary string) *Symptom {
		return &Symptom{State: Suspended, Reason: reason, Summary: summary}
	}
	isDrained := slices.ContainsFunc(node.Spec.Taints, isDrainTaint)
	mayBeDown := isDrained && node.Spec.Unschedulable || isOutOfService(node)
	switch problem := firstProblem(node, nodeProblems); {
	case len(node.Status.Conditions) == 0:
		return suspended(reasonNotJoined, "has not joined")
	case slices.ContainsFunc(node.Spec.Taints, func(t corev1.Taint) bool { return t.Key == object.ScaleDownTaint }):
		return suspended(reasonScalingDown, "is leaving its pool")
	case !object.NodeReady(node) && mayBeDown:
		return suspended(reasonDrained, "is drained and not Ready")
	case !object.NodeReady(node):
		return nodeProblem{condition: corev1.NodeReady, text: "is NotReady"}.symptom(node, Down, reasonNodeNotReady)
	case problem != nil && problem.condition == hostport.RouterUnavailable && isRouterStarting(node):
		return problem.symptom(node, Progressing, string(problem.condition))
	case problem != nil:
		return problem.symptom(node, Degraded, string(problem.condition))
	case isDrained:
		return suspended(reasonDrained, "is drained")
	case node.Spec.Unschedulable:
		return suspended(reasonCordoned, "is cordoned")
	}
	return nil
}

func (p nodeProblem) symptom(node *corev1.Node, s State, reason string) *Symptom {
	c := object.NodeCondition(node, p.condition)
	return &Symptom{
		State:    s,
		Reason:   reason,
		Summary:  p.text,
		Detail:   c.Message,
		Since:    c.LastTransitionTime.Time,
		Advisory: p.advisory,
	}
}

func firstProblem(node *corev1.Node, problems []nodeProblem) *nodeProblem {
	for i := range problems {
		c := object.NodeCondition(node, problems[i].condition)
		if c.Status == problems[i].status && c.Reason != nodestate.ReasonShortageEnded {
			return &problems[i]
		}
	}
	return nil
}

// isDrainTaint reports whether a taint evicts Pods because Git says so.
func isDrainTaint(taint corev1.Taint) bool {
	isAutomatic := strings.HasPrefix(taint.Key, "node.kubernetes.io/") && taint.Key != corev1.TaintNodeOutOfService
	return taint.Effect == corev1.TaintEffectNoExecute && !isAutomatic
}

func isOutOfService(node *corev1.Node) bool {
	return slices.ContainsFunc(node.Spec.Taints, func(t corev1.Taint) bool {
		return t.Key == corev1.TaintNodeOutOfService
	})
}

const reasonScalingDown = "ScalingDown"

// judgeNodePool reports the problem that the leader has found. It is advisory: Pods that lack a node fail by
// themselves.
func judgeNodePool(in *inputs, pool *object.NodePool) verdict {
	if pool.Status.Reason == "" {
		return verdict{}
	}
	text := withDetail("node pool "+pool.Name, pool.Status.Message)
	return newAdvisory(RefOf(pool), pool.Status.Reason, text, "mainstay get nodepools,machines")
}

// stalledPools returns the pools that cannot add a machine that Pods need.
func stalledPools(in *inputs) (refs []Ref) {
	for _, pool := range nodePools(in) {
		reason := pool.Status.Reason
		if pool.Status.Failure != nil || reason == object.PoolAtMaximum || reason == object.PoolDaemonsTooLarge {
			refs = append(refs, RefOf(pool))
		}
	}
	return refs
}

// anyPoolGrows reports whether machines are on their way, in a pool that has no trouble.
func anyPoolGrows(in *inputs) bool {
	return slices.ContainsFunc(nodePools(in), func(pool *object.NodePool) bool {
		return pool.Status.Upcoming > 0 && pool.Status.Failure == nil
	})
}

func nodePools(in *inputs) []*object.NodePool {
	if !state.HasKind(in.view, kindsByName[kindNodePool]) {
		return nil
	}
	if all := (Ref{Kind: kindNodePool}); !slices.Contains(in.watched, all) { // this is called for each Pod
		in.watch(all)
	}
	return slices.Collect(state.List[*object.NodePool](in.view, ""))
}

// IsNodeDown reports whether a finding's root cause is a node that is not Ready.
func (f *Finding) IsNodeDown() bool { return f.Root.Kind == kindNode && f.Reason == reasonNodeNotReady }
