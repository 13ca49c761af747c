package build

import (
	"cmp"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cluster/builds"
	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// keptCopies is how many nodes keep an image that runs, or that a rollback would need.
const keptCopies = 2

const (
	memoryPerBuild      = 1536 << 20
	maxParallelBuilds   = 4
	parallelBuildsLevel = 9 // an older server tells a node about only one Build
)

// canCopy reports whether a node can receive and send built images now.
func canCopy(node *corev1.Node) bool {
	return object.NodeReady(node) && object.HasFeature(node, object.FeatureBuilds)
}

func canBuild(node *corev1.Node) bool {
	return canCopy(node) && !isShortOf(node, corev1.NodeMemoryPressure) && !isShortOf(node, corev1.NodeDiskPressure)
}

func isShortOf(node *corev1.Node, pressure corev1.NodeConditionType) bool {
	return object.NodeCondition(node, pressure).Status == corev1.ConditionTrue
}

// isReserved reports whether a node is closed to ordinary Pods: it is cordoned, drained or dedicated.
func isReserved(node *corev1.Node) bool {
	return node.Spec.Unschedulable || slices.ContainsFunc(node.Spec.Taints, func(taint corev1.Taint) bool {
		return taint.Effect != corev1.TaintEffectPreferNoSchedule && !podcontrol.IsReadinessTaint(&taint)
	})
}

// isTrusted reports whether the labels let a node build. Only such a node decides what an image contains, also by
// reporting a copy. A chosen builder that has not joined yet may have any architecture.
func (p *pass) isTrusted(node *corev1.Node) bool {
	if value := node.Labels[object.BuilderLabel]; value == "true" || value == "false" {
		return value == "true"
	}
	return !p.hasChosenBuilder[builds.Architecture(node)] && !p.hasChosenBuilder[""]
}

// buildersFor returns the nodes that may run a Build now, whether or not they are busy.
func (p *pass) buildersFor(b *object.Build) []*corev1.Node {
	nodes := slices.DeleteFunc(slices.Clone(p.nodes), func(node *corev1.Node) bool {
		return builds.Architecture(node) != b.Spec.Architecture || !p.isTrusted(node) || !canBuild(node)
	})
	if builds.IsUntrusted(p.tx, b) { // an older agent would let the steps reach other projects
		nodes = slices.DeleteFunc(nodes, func(node *corev1.Node) bool {
			return !object.HasFeature(node, nodeproto.FeatureBuildFirewall)
		})
	}
	users := p.demand.eligible[b.Spec.Image]
	return narrow(nodes, func(node *corev1.Node) bool { return !isReserved(node) || slices.Contains(users, node) })
}

// chooseBuilder returns the node for a Build's next attempt, or why there is none.
func (p *pass) chooseBuilder(b *object.Build) (node string, why object.BuildWait) {
	nodes := p.buildersFor(b)
	if len(nodes) == 0 {
		return "", object.NoBuilder
	}
	nodes = slices.DeleteFunc(nodes, func(node *corev1.Node) bool { return p.isBusy(node, b) })
	if len(nodes) == 0 {
		return "", object.BuildersBusy
	}
	nodes = narrow(nodes, func(node *corev1.Node) bool { return len(p.otherBuildsOn(node, b)) == 0 })
	if b.Status.Interruptions > 0 {
		nodes = narrow(nodes, func(node *corev1.Node) bool { return node.Name != b.Spec.Node })
	}
	previous := p.previousBuilder(b) // it has the cache
	nodes = narrow(nodes, func(node *corev1.Node) bool { return node.Name == previous })
	nodes = narrow(nodes, among(p.demand.successors[b.Spec.Image]))
	nodes = narrow(nodes, among(p.demand.eligible[b.Spec.Image]))
	largest := slices.MaxFunc(nodes, func(a, b *corev1.Node) int {
		return a.Status.Allocatable.Memory().Cmp(*b.Status.Allocatable.Memory())
	})
	return largest.Name, ""
}

// narrow returns the nodes that match, or all of them if none does.
func narrow(nodes []*corev1.Node, match func(*corev1.Node) bool) []*corev1.Node {
	matching := slices.DeleteFunc(slices.Clone(nodes), func(node *corev1.Node) bool { return !match(node) })
	if len(matching) == 0 {
		return nodes
	}
	return matching
}

func among(nodes []*corev1.Node) func(*corev1.Node) bool {
	names := map[string]bool{}
	for _, node := range nodes {
		names[node.Name] = true
	}
	return func(node *corev1.Node) bool { return names[node.Name] }
}

// isBusy reports whether b must wait for the Builds that a node runs.
func (p *pass) isBusy(node *corev1.Node, b *object.Build) bool {
	others := p.otherBuildsOn(node, b)
	excludes := func(other *object.Build) bool {
		return other.Namespace == b.Namespace || runsAlone(other) || runsAlone(b)
	}
	return len(others) >= p.buildSlots(node) || slices.ContainsFunc(others, excludes)
}

// otherBuildsOn returns the Builds that would go on beside b.
func (p *pass) otherBuildsOn(node *corev1.Node, b *object.Build) (others []*object.Build) {
	for running := range state.ListBy(p.tx, tables.UnfinishedBuilds, node.Name) {
		if state.KeyOf(running) != state.KeyOf(b) && !yieldsTo(running, b) {
			others = append(others, running)
		}
	}
	return others
}

// runsAlone is true after an interruption, because a neighbor may have taken the memory.
func runsAlone(b *object.Build) bool {
	return b.Status.Interruptions > 0 || object.SettingsOf(b).LowPriority
}

// buildSlots returns how many Builds a node may run side by side.
func (p *pass) buildSlots(node *corev1.Node) int {
	if !object.HasFeature(node, nodeproto.FeatureParallelBuilds) || tables.Level(p.tx) < parallelBuildsLevel {
		return 1
	}
	return int(min(max(node.Status.Allocatable.Memory().Value()/memoryPerBuild, 1), maxParallelBuilds))
}

// previousBuilder returns the node that has last built for the same ImageBuild, or "".
func (p *pass) previousBuilder(b *object.Build) string {
	var last *object.Build
	for _, other := range p.builds {
		isAlike := other.Spec.ImageBuild == b.Spec.ImageBuild && other.Spec.Architecture == b.Spec.Architecture
		isLater := last == nil || last.Status.StartedAt.Before(other.Status.StartedAt)
		if isAlike && other.Status.StartedAt != nil && isLater {
			last = other
		}
	}
	return cmp.Or(last, b).Spec.Node
}

// chooseKeepers decides which nodes must keep a Build's image. It prefers those that have it.
func (p *pass) chooseKeepers(b *object.Build) {
	if p.isSimulated || b.Status.UnavailableSince != nil && p.mustKeep(b) {
		return
	}
	if b.Status.Phase != object.BuildSucceeded || !p.mustKeep(b) {
		b.Spec.Keepers = nil
		return
	}
	nodes := slices.DeleteFunc(slices.Clone(p.nodes), func(node *corev1.Node) bool {
		return !canCopy(node) || builds.Architecture(node) != b.Spec.Architecture
	})
	hasCopy := among(builds.Holders(p.tx, b))
	preferences := []func(*corev1.Node) bool{
		func(node *corev1.Node) bool { return !podcontrol.IsDrained(node) },
		func(node *corev1.Node) bool {
			return hasCopy(node) || node.Name == b.Spec.Node && len(b.Spec.Keepers) == 0
		},
		func(node *corev1.Node) bool { return hasCopy(node) || !isShortOf(node, corev1.NodeDiskPressure) },
		func(node *corev1.Node) bool { return slices.Contains(b.Spec.Keepers, node.Name) },
		among(p.demand.successors[b.Spec.Image]),
		among(p.demand.eligible[b.Spec.Image]),
		func(node *corev1.Node) bool { return p.keepsRelated(node, b) },
		func(node *corev1.Node) bool { return !isReserved(node) },
	}
	var keepers []string
	for len(keepers) < keptCopies && len(nodes) > 0 {
		best := nodes
		for _, prefers := range preferences {
			best = narrow(best, prefers)
		}
		keeper := best[0]
		keepers = append(keepers, keeper.Name)
		nodes = slices.DeleteFunc(nodes, func(node *corev1.Node) bool { return node == keeper })
	}
	slices.Sort(keepers)
	b.Spec.Keepers = keepers
}

// keepsRelated reports whether a node keeps another image of the same ImageBuild, and so has most layers.
func (p *pass) keepsRelated(node *corev1.Node, b *object.Build) bool {
	return slices.ContainsFunc(p.builds, func(other *object.Build) bool {
		return other.Spec.ImageBuild == b.Spec.ImageBuild && slices.Contains(other.Spec.Keepers, node.Name)
	})
}
