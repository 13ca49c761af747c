package volumetask

import (
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/internal/wording"
	"github.com/mainstay-cluster/mainstay/state"
)

// maxErrorTime is how long a node may fail at a transfer before another one is tried. An agent restarts in less.
const maxErrorTime = 2 * time.Minute

// failedNodesAnnotation of a transfer lists, separated by commas, the nodes that have failed at it.
const failedNodesAnnotation = "mainstay.dev/failed-nodes"

// search is a group that needs a node, or another one.
type search struct {
	group   *group
	tasks   []*object.VolumeTask // those that get the node
	problem string               // why their present node should be given up; "" if they have none
	failed  []string
}

// place chooses nodes for the transfers that have none, or whose node is of no use.
func (p *pass) place(findNodes volumes.FindNodesFunc) {
	for _, g := range p.groups() {
		p.restartIfOutdated(g)
	}
	var searches []search
	var requests []volumes.NodeRequest
	for _, g := range p.groups() {
		if s := p.searchFor(g); len(s.tasks) > 0 {
			searches, requests = append(searches, s), append(requests, p.request(s))
		}
	}
	if len(requests) == 0 {
		return
	}
	for i, choice := range findNodes(p.tx, requests) {
		s := searches[i]
		for _, task := range s.tasks {
			switch {
			case choice.Node != "" && s.problem != "":
				p.assign(s.group, p.restart(task, s.problem, s.failed), choice.Node)
			case choice.Node != "":
				p.assign(s.group, task, choice.Node)
			case task.Annotations[failedNodesAnnotation] != "" && !p.isReady(task.Spec.Node):
				p.forgetFailures(task)
			case s.problem == "":
				p.wait("no node fits: "+choice.Why, task)
			}
		}
	}
}

// forgetFailures lets the next search try the nodes that have failed at a task. They may have been repaired.
func (p *pass) forgetFailures(task *object.VolumeTask) {
	updated := task.DeepCopy()
	delete(updated.Annotations, failedNodesAnnotation)
	p.tx.Update(updated)
}

// searchFor returns what a group has to search a node for. It places the tasks whose node is certain. A node that is
// down or fails is kept until another one fits, because it may recover.
func (p *pass) searchFor(g *group) search {
	s := search{group: g}
	for _, task := range g.tasks {
		s.failed = append(s.failed, strings.FieldsFunc(task.Annotations[failedNodesAnnotation], isComma)...)
	}
	for _, task := range g.in(object.StepPending) {
		home := p.homeNode(g, task)
		switch reason := p.whyUnplaceable(g, task, home); {
		case reason != "":
			p.wait(reason, task)
		case home != nil:
			p.assign(g, task, home.Name)
		default:
			s.tasks = append(s.tasks, task)
		}
	}
	placed := slices.DeleteFunc(slices.Clone(g.tasks), func(task *object.VolumeTask) bool {
		return task.Spec.Node == "" || p.homeNode(g, task) != nil
	})
	for _, task := range placed {
		if problem := p.destinationProblem(task); problem != "" {
			s.tasks = append(placed, s.tasks...)
			s.problem = problem
			if task.Status.Error != "" && p.isReady(task.Spec.Node) {
				s.failed = append(s.failed, task.Spec.Node)
			}
			break
		}
	}
	return s
}

func isComma(r rune) bool { return r == ',' }

// homeNode returns the node on which a Restore or a Clone must stay, or nil. The old volume has no seal, so a rebuild
// must find both together.
func (p *pass) homeNode(g *group, task *object.VolumeTask) *corev1.Node {
	volume := volumes.BoundVolume(p.tx, p.claim(task))
	if volume == nil || g.isMove() || !p.isReady(provision.VolumeNode(volume)) {
		return nil
	}
	node := p.node(provision.VolumeNode(volume))
	if volumes.IsMissing(volume) && !p.suits(g, task, node) {
		return nil
	}
	return node
}

func featuresFor(task *object.VolumeTask) []string {
	if task.Spec.Type == object.TaskRestore {
		return []string{object.FeatureVolumeTasks, object.FeatureRestic}
	}
	return []string{object.FeatureVolumeTasks}
}

// whyUnplaceable says why a Pending task cannot begin on any node, or on its home node if it has one, or returns "".
func (p *pass) whyUnplaceable(g *group, task *object.VolumeTask, home *corev1.Node) string {
	claim := p.claim(task)
	if _, err := volumes.NewVolume(p.tx, task, claim, "", p.now); err != nil {
		return err.Error()
	}
	hasPod := slices.ContainsFunc(g.consumers, func(c podcontrol.Consumer) bool { return c.Pod != nil })
	switch {
	case home != nil && !object.HasFeature(home, object.FeatureVolumeTasks):
		return fmt.Sprintf("the agent of node %s is too old: upgrade it", home.Name)
	case home != nil && task.Spec.Type == object.TaskRestore && !object.HasFeature(home, object.FeatureRestic):
		return fmt.Sprintf("node %s lacks restic: install it", home.Name)
	case claim.Spec.VolumeName == "" && task.Spec.Commit == "" && !hasPod:
		return wording.For(claim).Sprintf("no %s uses the %s yet", wording.Pod, wording.Claim)
	case task.Spec.Type == object.TaskRestore:
		return ""
	}
	return p.sourceProblem(task)
}

// source returns the volume that a Move or a Clone copies, or nil. The source of a Clone may have moved.
func (p *pass) source(task *object.VolumeTask) *corev1.PersistentVolume {
	volume, ok := state.Get[*corev1.PersistentVolume](p.tx, state.Key{Name: task.Spec.Volume})
	if ok && task.Spec.Type == object.TaskClone {
		return volumes.NewestCopy(p.tx, volume)
	}
	return volume
}

func (p *pass) sourceProblem(task *object.VolumeTask) string {
	switch source := p.source(task); {
	case source == nil:
		return fmt.Sprintf("volume %s has been deleted", task.Spec.Volume)
	case !volumes.IsLocal(source):
		return fmt.Sprintf("volume %s is not of the provisioner %s", source.Name, provision.LocalVolumes)
	case volumes.IsMissing(source):
		return fmt.Sprintf("the data of volume %s is missing", source.Name)
	case !volumes.IsReachable(p.tx, source):
		return "node " + provision.VolumeNode(source) + " is not ready"
	case !object.HasFeature(p.node(provision.VolumeNode(source)), object.FeatureVolumeTasks):
		return fmt.Sprintf("the agent of node %s is too old: upgrade it", provision.VolumeNode(source))
	}
	return ""
}

// suits reports whether a node is one on which a task's new volume could stay.
func (p *pass) suits(g *group, task *object.VolumeTask, node *corev1.Node) bool {
	class, _, hasClass := volumes.ClassOf(p.tx, p.claim(task))
	lacks := func(feature string) bool { return !object.HasFeature(node, feature) }
	return g.allows(node) && (len(g.consumers) > 0 || !podcontrol.IsDrained(node)) &&
		(!hasClass || volumes.AllowsNode(class, node)) && !volumes.IsOutOfService(node) &&
		!slices.ContainsFunc(featuresFor(task), lacks)
}

// destinationProblem says why another node would be better for a task, or returns "".
func (p *pass) destinationProblem(task *object.VolumeTask) string {
	status := &task.Status
	switch {
	case task.Spec.SourceNode != "" && !p.isReady(task.Spec.SourceNode):
		return "" // No node could do better.
	case !p.isReady(task.Spec.Node):
		return "the node is not ready"
	case p.keepsFailing(task) && !status.NotFound:
		return status.Error
	}
	return ""
}

func (p *pass) keepsFailing(task *object.VolumeTask) bool {
	status := &task.Status
	return status.Error != "" && status.ErrorSince != nil && p.now.Sub(status.ErrorSince.Time) >= maxErrorTime
}

func (p *pass) request(s search) volumes.NodeRequest {
	request := volumes.NodeRequest{Pod: podcontrol.Combine(s.group.consumers)}
	for _, task := range s.tasks {
		claim := p.claim(task)
		request.Replaced = append(request.Replaced, state.KeyOf(claim))
		request.Features = append(request.Features, featuresFor(task)...)
		if volume, err := volumes.NewVolume(p.tx, task, claim, "", p.now); err == nil {
			request.Bytes += volume.Spec.Capacity.Storage().Value()
		}
	}
	slices.Sort(request.Features)
	request.Features = slices.Compact(request.Features)
	chosen := ""
	for _, task := range s.group.tasks {
		if slices.Contains(s.tasks, task) {
			continue
		}
		current, _ := state.Get[*object.VolumeTask](p.tx, state.KeyOf(task))
		request.Replaced = append(request.Replaced, volumes.ClaimOfTask(task))
		if current.Spec.Node != "" {
			chosen = current.Spec.Node
		} else if target := p.source(task); task.Spec.Type == object.TaskRebind && target != nil {
			chosen = provision.VolumeNode(target)
		}
	}
	for node := range state.List[*corev1.Node](p.tx, "") {
		if chosen != "" && node.Name != chosen || p.excludes(s, node) {
			request.Exclude = append(request.Exclude, node.Name)
		}
	}
	return request
}

// excludes reports whether a search must skip a node. It leaves features to the scheduler, which can name them.
func (p *pass) excludes(s search, node *corev1.Node) bool {
	return slices.Contains(s.failed, node.Name) || slices.ContainsFunc(s.tasks, func(task *object.VolumeTask) bool {
		lacks := func(feature string) bool { return !object.HasFeature(node, feature) }
		return task.Spec.Node == node.Name || s.group.isMove() && task.Spec.SourceNode == node.Name ||
			!slices.ContainsFunc(featuresFor(task), lacks) && !p.suits(s.group, task, node)
	})
}

// assign gives a Pending task its node, which then begins to copy.
func (p *pass) assign(g *group, task *object.VolumeTask, node string) {
	claim := p.claim(task)
	volume, err := volumes.NewVolume(p.tx, task, claim, node, p.now)
	if err != nil {
		p.wait(err.Error(), task)
		return
	}
	placed := task.DeepCopy()
	placed.Spec.Node, placed.Spec.NewVolume = node, volume
	placed.Spec.Pod = templateOf(g)
	if source := p.source(task); source != nil {
		placed.Spec.Volume, placed.Spec.SourceNode = source.Name, provision.VolumeNode(source)
	}
	p.enter(placed, object.StepCopy)
	message := fmt.Sprintf("%s to node %s started", task.Spec.Type, node)
	if task.Spec.Reason != "" {
		message += ": " + task.Spec.Reason
	}
	p.emit(claim, corev1.EventTypeNormal, reasonStarted, message)
}

// templateOf returns the Pod for which a group's node keeps room, or nil.
func templateOf(g *group) *corev1.PodTemplateSpec {
	pod := podcontrol.Combine(g.consumers)
	if pod == nil {
		return nil
	}
	return &corev1.PodTemplateSpec{ObjectMeta: pod.ObjectMeta, Spec: pod.Spec}
}
