package volumetask_test

import (
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// machine is a fake node that keeps the contract of runtime.VolumeData. It fails the test if a Pod gets a volume that
// lacks an acknowledged write. It works on the tasks of its last poll, which may be outdated.
type machine struct {
	w        *world
	name     string
	features []string
	down     bool
	joined   bool
	failure  string // the error of each step
	stalled  bool   // no step ends

	disks map[string]*disk // by volume name
	pods  []*runningPod
	jobs  []*job
}

type disk struct {
	record *corev1.PersistentVolume
	writes int
}

type runningPod struct {
	pod    *corev1.Pod
	mounts map[string]*disk // by claim name
}

type job struct {
	task   *object.VolumeTask
	volume *corev1.PersistentVolume
	status object.VolumeTaskStatus
	sealed bool
}

func newMachine(w *world, name string) *machine {
	features := []string{object.FeatureVolumeTasks, object.FeatureRestic}
	return &machine{w: w, name: name, features: features, disks: map[string]*disk{}}
}

func (m *machine) connected() bool { return m.joined && !m.down }

func (m *machine) setReady(tx *state.Txn, status corev1.ConditionStatus, reason string) {
	node, _ := state.Get[*corev1.Node](tx, state.Key{Name: m.name})
	node = node.DeepCopy()
	node.Status.DeclaredFeatures = m.features
	node.Status.Allocatable = corev1.ResourceList{
		corev1.ResourceCPU:    resource.MustParse("4"),
		corev1.ResourceMemory: resource.MustParse("4Gi"),
		corev1.ResourcePods:   resource.MustParse("10"),
	}
	node.Status.Conditions = []corev1.NodeCondition{{
		Type:               corev1.NodeReady,
		Status:             status,
		Reason:             reason,
		LastTransitionTime: metav1.NewTime(m.w.now()),
	}}
	tx.SetStatus(node)
}

// register starts the agent, and the machine if it is down.
func (m *machine) register() {
	var reported []corev1.PersistentVolume
	for _, name := range slices.Sorted(maps.Keys(m.disks)) {
		reported = append(reported, *m.disks[name].record.DeepCopy())
	}
	m.w.update(func(tx *state.Txn) {
		volumes.Adopt(tx, m.name, reported)
		m.setReady(tx, corev1.ConditionTrue, "")
		for _, running := range m.pods {
			if _, known := state.Get[*corev1.Pod](tx, state.KeyOf(running.pod)); !known && !m.joined {
				adopted := running.pod.DeepCopy()
				adopted.OwnerReferences = nil
				tx.Create(adopted)
			}
		}
	})
	m.down, m.joined = false, true
	m.jobs = nil
}

func (m *machine) crash() {
	m.down = true
	m.pods, m.jobs = nil, nil
	if m.joined {
		m.w.update(func(tx *state.Txn) { m.setReady(tx, corev1.ConditionUnknown, object.ReasonNodeStatusUnknown) })
	}
}

func (m *machine) inUse(volume string) bool {
	return slices.ContainsFunc(m.pods, func(p *runningPod) bool {
		return slices.Contains(slices.Collect(maps.Values(p.mounts)), m.disks[volume])
	})
}

func (m *machine) syncPods() {
	if !m.connected() {
		return
	}
	wanted := map[types.UID]bool{}
	for pod := range state.ListBy(m.w.store.View(), tables.PodsByNode, m.name) {
		if pod.DeletionTimestamp != nil {
			m.w.update(func(tx *state.Txn) { tables.RemovePod(tx, pod, m.w.now()) })
			continue
		}
		wanted[pod.UID] = true
		if !slices.ContainsFunc(m.pods, func(p *runningPod) bool { return p.pod.UID == pod.UID }) {
			m.startPod(pod.DeepCopy())
		}
	}
	m.pods = slices.DeleteFunc(m.pods, func(p *runningPod) bool { return !wanted[p.pod.UID] })
}

func (m *machine) startPod(pod *corev1.Pod) {
	running := &runningPod{pod: pod, mounts: map[string]*disk{}}
	for _, name := range provision.Claims(pod) {
		claim := get[*corev1.PersistentVolumeClaim](m.w, state.Key{Namespace: pod.Namespace, Name: name})
		if claim == nil {
			return
		}
		running.mounts[name] = m.mount(volumes.MountableVolume(m.w.store.View(), claim))
		if running.mounts[name] == nil {
			return
		}
	}
	m.w.logf("%s starts %s", m.name, pod.Name)
	m.pods = append(m.pods, running)
	pod.Status.Phase = corev1.PodRunning
	ready := corev1.PodCondition{Type: corev1.PodReady, Status: corev1.ConditionTrue}
	pod.Status.Conditions = []corev1.PodCondition{ready}
	m.w.update(func(tx *state.Txn) { tx.SetStatus(pod) })
}

func (m *machine) mount(volume *corev1.PersistentVolume) *disk {
	if volume == nil || provision.VolumeNode(volume) != m.name {
		return nil
	}
	d := m.disks[volume.Name]
	switch {
	case d == nil && volume.Annotations[provision.ProvisionedAnnotation] == "true":
		return nil
	case d == nil:
		d = &disk{}
		m.disks[volume.Name] = d
		edit(m.w, state.KeyOf(volume), func(v *corev1.PersistentVolume) {
			metav1.SetMetaDataAnnotation(&v.ObjectMeta, provision.ProvisionedAnnotation, "true")
		})
	case volumes.IsSealed(d.record) && object.VolumeGeneration(volume) <= object.VolumeGeneration(d.record):
		return nil
	}
	d.record = volume
	return d
}

// write lets each Pod write to its volumes. That needs no server.
func (m *machine) write() {
	for _, p := range m.pods {
		for claim, d := range p.mounts {
			if d.writes != m.w.acknowledged[claim] {
				const text = "Pod %s on %s finds %d of the %d acknowledged writes of claim %s"
				m.w.fatalf(text, p.pod.Name, m.name, d.writes, m.w.acknowledged[claim], claim)
			}
			d.writes++
			m.w.acknowledged[claim]++
		}
	}
}

func (m *machine) poll() {
	if !m.connected() {
		return
	}
	var jobs []*job
	for task := range state.ListBy(m.w.store.View(), tables.TasksByNode, m.name) {
		j := m.job(task.UID)
		if j == nil {
			j = &job{status: task.Status}
		}
		j.task, j.volume = task, get[*corev1.PersistentVolume](m.w, state.Key{Name: task.Spec.Volume})
		jobs = append(jobs, j)
	}
	m.jobs = jobs
}

func (m *machine) job(uid types.UID) *job {
	if i := slices.IndexFunc(m.jobs, func(j *job) bool { return j.task.UID == uid }); i >= 0 {
		return m.jobs[i]
	}
	return nil
}

func (m *machine) work() {
	for _, j := range m.jobs {
		m.workOn(j)
	}
}

// workOn does the next part of a step: a crash can come between any two.
func (m *machine) workOn(j *job) {
	spec := &j.task.Spec
	switch {
	case spec.Step == object.StepWait && spec.StopPods && spec.Type == object.TaskMove && m.failure == "":
		j.status = object.VolumeTaskStatus{Completed: object.StepCopy} // a pass after a stop that was undone
		return
	case spec.Node != m.name || !j.task.NeedsNode() || j.status.Completed == spec.Step || m.stalled:
		return
	case m.failure != "":
		if j.status.Error == "" {
			j.status.Error, j.status.ErrorSince = m.failure, new(metav1.NewTime(m.w.now()))
		}
		return
	case !spec.Type.IsTransfer():
	case spec.Step == object.StepFinish && m.disks[spec.NewVolume.Name] != nil:
	default:
		writes, ok := m.read(j)
		if !ok {
			return
		}
		if spec.Step == object.StepFinish {
			m.w.logf("%s publishes a copy of %s with %d writes", m.name, spec.Claim, writes)
			m.disks[spec.NewVolume.Name] = &disk{record: spec.NewVolume, writes: writes}
		}
	}
	j.status.Completed = spec.Step
	j.status.Error, j.status.ErrorSince = "", nil
}

// read returns the data of a transfer's source. The first call in the last step of a Move seals it.
func (m *machine) read(j *job) (writes int, ok bool) {
	spec := &j.task.Spec
	if spec.Type == object.TaskRestore {
		if m.w.snapshot == nil {
			return 0, true
		}
		j.status.Snapshot = &object.BackupSnapshot{ID: "b1", History: "past", Time: metav1.NewTime(m.w.snapshot.time)}
		return m.w.snapshot.writes, true
	}
	source := m.w.machine(spec.SourceNode)
	served, d := source.job(j.task.UID), source.disks[spec.Volume]
	switch {
	case served == nil:
		return 0, false
	case d == nil: // never mounted
		return 0, served.volume.Annotations[provision.ProvisionedAnnotation] == ""
	case spec.Type != object.TaskMove || spec.Step != object.StepFinish || j.sealed:
		return d.writes, true
	case served.task.Spec.Step != object.StepFinish || source.inUse(spec.Volume) ||
		object.VolumeGeneration(d.record) > object.VolumeGeneration(served.volume):
		return 0, false
	}
	m.w.logf("%s seals %s", source.name, spec.Claim)
	d.record = d.record.DeepCopy()
	for _, key := range []string{object.GenerationAnnotation, object.ReplacedByAnnotation} {
		metav1.SetMetaDataAnnotation(&d.record.ObjectMeta, key, served.volume.Annotations[key])
	}
	j.sealed = true
	return 0, false
}

func (m *machine) report() {
	for _, j := range m.jobs {
		task := get[*object.VolumeTask](m.w, state.KeyOf(j.task))
		if m.connected() && task != nil && task.UID == j.task.UID && task.Spec.Node == m.name &&
			task.Spec.Step != object.StepDone {
			reported := task.DeepCopy()
			reported.Status = j.status
			m.w.update(func(tx *state.Txn) { tx.SetStatus(reported) })
		}
	}
}

func (m *machine) erase() {
	for volume := range state.ListBy(m.w.store.View(), tables.VolumesToErase, m.name) {
		if m.connected() {
			m.w.logf("%s erases a copy of %s", m.name, volume.Spec.ClaimRef.Name)
			delete(m.disks, volume.Name)
			m.w.update(func(tx *state.Txn) { volumes.MarkErased(tx, volume, m.name) })
		}
	}
}
