package volumetask

import (
	"cmp"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// restart replaces a task with one that is Pending, and returns it.
func (p *pass) restart(task *object.VolumeTask, reason string, failed []string) *object.VolumeTask {
	p.emitCanceled(task, reason)
	spec := *task.Spec.DeepCopy()
	spec.Node, spec.Waiting = "", ""
	spec.NewVolume, spec.Pod = nil, nil
	spec.StopPods = false
	fresh := volumes.StartTask(p.tx, task.Namespace, spec, p.now).DeepCopy()
	fresh.Annotations = task.DeepCopy().Annotations
	if len(failed) > 0 {
		names := slices.Compact(slices.Sorted(slices.Values(failed)))
		metav1.SetMetaDataAnnotation(&fresh.ObjectMeta, failedNodesAnnotation, strings.Join(names, ","))
	}
	p.tx.Update(fresh)
	return fresh
}

// restartIfOutdated starts the transfers of a group again if one of them would give a useless volume. Otherwise it
// keeps their Pod up to date.
func (p *pass) restartIfOutdated(g *group) {
	placed := slices.DeleteFunc(slices.Clone(g.tasks), func(task *object.VolumeTask) bool {
		return task.Spec.Node == ""
	})
	for _, task := range placed {
		if reason := p.whyOutdated(g, task); reason != "" {
			isStuck := p.isSwitchStuck(g, task)
			for _, task := range placed {
				if isStuck {
					task = withFailedStop(task, reason)
				}
				p.restart(task, reason, nil)
			}
			return
		}
	}
	for _, task := range placed {
		if pod := templateOf(g); pod != nil && !task.HoldsClaim() {
			updated := *task
			updated.Spec.Pod = pod
			p.tx.Update(&updated)
		}
	}
}

func (p *pass) whyOutdated(g *group, task *object.VolumeTask) string {
	node, home := p.node(task.Spec.Node), p.homeNode(g, task)
	source := p.source(task)
	wanted, err := volumes.NewVolume(p.tx, task, p.claim(task), task.Spec.Node, p.now)
	switch {
	case node == nil:
		return "the node has left the cluster"
	case task.Status.Completed == object.StepFinish && !volumes.IsOutOfService(node):
		return ""
	case home != nil && home.Name != node.Name:
		return "node " + home.Name + " is back"
	case home == nil && !p.suits(g, task, node):
		return "the volume could not stay there"
	case task.Spec.Type == object.TaskClone && source != nil && source.Name != task.Spec.Volume:
		return "its source has moved"
	case p.isSwitchStuck(g, task):
		return cmp.Or(task.Status.Error, "the new volume was not ready within "+maxSwitchTime.String())
	case home != nil && task.HoldsClaim() && p.keepsFailing(task):
		return task.Status.Error
	case err == nil && (!task.HoldsClaim() || task.Status.Error != "") &&
		wanted.Spec.Capacity.Storage().Cmp(*task.Spec.NewVolume.Spec.Capacity.Storage()) > 0:
		return "the claim has grown"
	}
	return ""
}
