// Package volumetask leads every VolumeTask through its steps, and starts the Moves that drains and Pods call for. It
// chooses nodes, stops Pods, and gives claims their new volumes. Nodes copy the data. DESIGN.md explains why no write
// is lost. Start at reconcile.
package volumetask

import (
	"slices"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/cluster/event"
	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

const component = "volume-task-controller"

// Reasons of Events about claims.
const (
	reasonStarted     = "VolumeTransferStarted"
	reasonTransferred = "VolumeTransferred"
	reasonCanceled    = "VolumeTransferCanceled"
	reasonNotMoved    = "VolumeNotMoved"
	reasonOutdated    = "OutdatedVolume"
	reasonDataLost    = "VolumeDataLost"
)

// recheckInterval is how often tasks look for what no trigger reports: deadlines, and room on nodes.
const recheckInterval = 5 * time.Second

// Controller returns the controller. Its keys are namespaces, because claims that share a Pod switch together, and
// Pods share budgets. It has one worker, so that two transfers never count on the same room.
func Controller(findNodes volumes.FindNodesFunc) engine.Controller {
	triggers := []engine.Trigger{
		engine.Each(namespaceOf[*object.VolumeTask]),
		engine.Each(namespaceOf[*corev1.PersistentVolumeClaim]),
		engine.Each(func(volume *corev1.PersistentVolume) (state.Key, bool) {
			if volume.Spec.ClaimRef == nil {
				return state.Key{}, false
			}
			return state.Key{Name: volume.Spec.ClaimRef.Namespace}, true
		}),
		engine.Each(func(pod *corev1.Pod) (state.Key, bool) {
			return state.Key{Name: pod.Namespace}, hasClaims(&pod.Spec)
		}),
		engine.Any[*policyv1.PodDisruptionBudget](addNamespacesWithTasks),
		engine.OnDelete(func(r state.Reader, _ *corev1.PersistentVolumeClaim, add func(state.Key)) {
			addNamespacesWithTasks(r, add) // a Rebind may be waiting for its volume
		}),
		engine.Any[*corev1.Node](addNamespacesWithClaims),
		engine.Any[*object.Cluster](addNamespacesWithClaims),
	}
	for _, kind := range object.Workloads() {
		triggers = append(triggers, engine.EachKind(kind, addIfUsesClaims))
	}
	return engine.Controller{
		Name:     "volume-tasks",
		Triggers: triggers,
		Reconcile: func(tx *state.Txn, key state.Key, now time.Time) (time.Duration, error) {
			p := &pass{tx: tx, now: now, namespace: key.Name}
			return p.reconcile(findNodes), nil
		},
	}
}

func namespaceOf[T object.Object](o T) (state.Key, bool) {
	return state.Key{Name: o.GetNamespace()}, true
}

func hasClaims(spec *corev1.PodSpec) bool {
	return slices.ContainsFunc(spec.Volumes, func(v corev1.Volume) bool {
		return v.PersistentVolumeClaim != nil || v.Ephemeral != nil
	})
}

func addIfUsesClaims(_ state.Reader, workload object.Object, add func(state.Key)) {
	_, isSet := workload.(*appsv1.StatefulSet)
	if isSet || hasClaims(&object.KindOf(workload).Workload.Template(workload).Spec) {
		add(state.Key{Name: workload.GetNamespace()})
	}
}

func addNamespacesWithTasks(r state.Reader, add func(state.Key)) {
	for task := range state.List[*object.VolumeTask](r, "") {
		add(state.Key{Name: task.Namespace})
	}
}

func addNamespacesWithClaims(r state.Reader, add func(state.Key)) {
	for claim := range state.List[*corev1.PersistentVolumeClaim](r, "") {
		add(state.Key{Name: claim.Namespace})
	}
}

// pass is one reconcile of a namespace. It advances each task by at most one step.
type pass struct {
	tx        *state.Txn
	now       time.Time
	namespace string
}

func (p *pass) reconcile(findNodes volumes.FindNodesFunc) (again time.Duration) {
	if p.namespace == "" || tables.Level(p.tx) < object.BackupsLevel {
		return 0
	}
	p.cancelIf(p.whyInvalid)
	for _, g := range p.groups() {
		p.complete(g)
	}
	p.cancelIf(p.whyUnwanted)
	for _, claim := range slices.Collect(state.List[*corev1.PersistentVolumeClaim](p.tx, p.namespace)) {
		p.recover(claim)
		p.startMove(claim)
	}
	p.place(findNodes)
	for _, g := range p.groups() {
		p.advance(g)
	}
	for _, task := range p.tasks() {
		if !task.Spec.Type.IsTransfer() {
			p.advanceBackup(task)
		}
		again = recheckInterval
	}
	return again
}

// tasks returns the tasks of the namespace, except those whose claim is yet to be created.
func (p *pass) tasks() []*object.VolumeTask {
	all := slices.Collect(state.List[*object.VolumeTask](p.tx, p.namespace))
	return slices.DeleteFunc(all, func(task *object.VolumeTask) bool { return volumes.AwaitsClaim(p.tx, task) })
}

// claim returns the claim of a task, or nil.
func (p *pass) claim(task *object.VolumeTask) *corev1.PersistentVolumeClaim {
	claim, _ := state.Get[*corev1.PersistentVolumeClaim](p.tx, volumes.ClaimOfTask(task))
	return claim
}

// node returns a node, or nil.
func (p *pass) node(name string) *corev1.Node {
	node, _ := state.Get[*corev1.Node](p.tx, state.Key{Name: name})
	return node
}

func (p *pass) isReady(name string) bool {
	node := p.node(name)
	return node != nil && object.NodeReady(node)
}

// enter writes a task with its next step.
func (p *pass) enter(task *object.VolumeTask, step object.TaskStep) {
	next := task.DeepCopy()
	next.Spec.Step, next.Spec.Waiting = step, ""
	next.Spec.StepSince = metav1.NewTime(p.now.Truncate(time.Second))
	if step == object.StepFinish {
		volumes.BeginFinish(p.tx, next, p.now)
	}
	p.tx.Update(next)
}

// wait records what tasks wait for. "" means that they wait for their node at most.
func (p *pass) wait(reason string, tasks ...*object.VolumeTask) {
	for _, task := range tasks {
		if task.Spec.Waiting != reason {
			waiting := *task
			waiting.Spec.Waiting = reason
			p.tx.Update(&waiting)
		}
	}
}

// emit writes an Event about a claim, unless it has one with this message.
func (p *pass) emit(claim *corev1.PersistentVolumeClaim, eventType, reason, message string) {
	event.For(p.tx, claim, component, p.now).Once().Emit(eventType, reason, message)
}

// sprintf words a message for the reader of a task's claim.
func (p *pass) sprintf(task *object.VolumeTask, format string, args ...any) string {
	return volumes.NameOfClaim(p.tx, task).Sprintf(format, args...)
}
