package volumetask

import (
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
)

// group holds the transfers whose claims share Pods. They go to one node, and switch together. Moves never share a
// group with other transfers: those come first, and stay on their node.
type group struct {
	tasks     []*object.VolumeTask
	consumers []podcontrol.Consumer
	claims    []string // of the tasks and of their Pods
}

func (g *group) isMove() bool { return g.tasks[0].Spec.Type == object.TaskMove }

// in returns the tasks that are in one of the steps.
func (g *group) in(steps ...object.TaskStep) []*object.VolumeTask {
	return slices.DeleteFunc(slices.Clone(g.tasks), func(task *object.VolumeTask) bool {
		return !slices.Contains(steps, task.Spec.Step)
	})
}

// allows reports whether all consumers may run on a node.
func (g *group) allows(node *corev1.Node) bool {
	return !slices.ContainsFunc(g.consumers, func(c podcontrol.Consumer) bool { return !c.Allows(node) })
}

// groups returns the groups of the namespace.
func (p *pass) groups() (groups []*group) {
	for _, task := range p.tasks() {
		if !task.Spec.Type.IsTransfer() {
			continue
		}
		g := p.groupOf(task)
		groups = slices.DeleteFunc(groups, g.absorb)
		groups = append(groups, g)
	}
	return groups
}

func (p *pass) groupOf(task *object.VolumeTask) *group {
	g := &group{
		tasks:     []*object.VolumeTask{task},
		consumers: podcontrol.Consumers(p.tx, volumes.ClaimOfTask(task)),
		claims:    []string{task.Spec.Claim},
	}
	pods := p.users(task)
	for _, c := range g.consumers {
		pods = append(pods, c.Next)
	}
	if task.Spec.Pod != nil { // A standalone Pod is missing for a moment when it is replaced.
		pods = append(pods, &corev1.Pod{Spec: task.Spec.Pod.Spec})
	}
	for _, pod := range pods {
		for _, claim := range provision.Claims(pod) {
			g.claims = append(g.claims, claim)
		}
	}
	return g
}

// absorb adds another group to g if a Pod of one uses a claim that the other transfers. It reports whether it did.
func (g *group) absorb(other *group) bool {
	if g.isMove() != other.isMove() || !g.usesClaimOf(other) && !other.usesClaimOf(g) {
		return false
	}
	g.tasks = append(other.tasks, g.tasks...)
	g.claims = append(g.claims, other.claims...)
	own := g.consumers
	g.consumers = other.consumers
	for _, c := range own {
		same := func(known podcontrol.Consumer) bool { return known.Next.Name == c.Next.Name }
		if !slices.ContainsFunc(g.consumers, same) {
			g.consumers = append(g.consumers, c)
		}
	}
	return true
}

func (g *group) usesClaimOf(other *group) bool {
	return slices.ContainsFunc(other.tasks, func(task *object.VolumeTask) bool {
		return slices.Contains(g.claims, task.Spec.Claim)
	})
}
