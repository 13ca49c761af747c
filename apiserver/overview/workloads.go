package overview

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/cronspec"
	"github.com/mainstay-cluster/mainstay/internal/object/podproblem"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// Workload is a top-level workload, or a Pod without a visible one.
type Workload struct {
	Item
	Images []string `json:"images,omitempty"`
	Commit string   `json:"commit,omitempty"` // the commit that last changed it
	File   *File    `json:"file,omitempty"`
	Nodes  []string `json:"nodes,omitempty"` // where its Pods are; only in Workloads, for the filter
	// Application is set only in Workloads, and only if that is not the namespace.
	Application string `json:"application,omitempty"`

	// These are set only for a Compose service.
	Ports []string `json:"ports,omitempty"` // those that it publishes on its node
	With  []string `json:"with,omitempty"`  // the services that use its network

	obj object.Object
}

// Workloads is the view of many workloads.
type Workloads struct {
	Workloads List[Workload] `json:"workloads"`
}

// Workloads returns the workloads of an application, or all of them if app is "".
func (v *Viewer) Workloads(app string) Workloads {
	shown := worstOf(v.workloads(app), maxRows)
	addNodes(v.Objects, shown.Items)
	for i := range shown.Items {
		if name := v.Objects.applicationOf(shown.Items[i].Ref); isInventory(name) {
			shown.Items[i].Application = name
		}
	}
	return Workloads{shown}
}

// maxPodsWithNodes limits how many Pods a list of workloads reads.
const maxPodsWithNodes = 10_000

// addNodes sets the Nodes of all workloads, or of none if they have too many visible Pods.
func addNodes(o *Objects, workloads []Workload) {
	nodes, pods := make([][]string, len(workloads)), 0
	for i := range workloads {
		for pod := range o.visiblePodsOf(workloads[i].obj) {
			pods++
			if pods > maxPodsWithNodes {
				return
			}
			if pod.Spec.NodeName != "" {
				nodes[i] = append(nodes[i], pod.Spec.NodeName)
			}
		}
	}
	for i := range workloads {
		slices.Sort(nodes[i])
		workloads[i].Nodes = slices.Compact(nodes[i])
	}
}

func (v *Viewer) workloads(app string) (all []Workload) {
	for obj := range v.Objects.topLevel(app) {
		all = append(all, v.workloadOf(obj))
	}
	return all
}

// stateOf is like the State of workloadItem, but cheaper.
func (v *Viewer) stateOf(obj object.Object) health.State {
	if pod, ok := obj.(*corev1.Pod); ok {
		return v.podItem(pod).State
	}
	return v.Health.Checks.StateOf(health.RefOf(obj))
}

func (v *Viewer) workloadItem(obj object.Object) Item {
	if pod, ok := obj.(*corev1.Pod); ok {
		return v.podItem(pod)
	}
	item := v.Health.itemOf(health.RefOf(obj))
	item.Compose = composeview.NamedPart(obj)
	switch o := obj.(type) {
	case *batchv1.CronJob:
		item.Status = o.Spec.Schedule
	case *batchv1.Job:
		item.Status = fmt.Sprintf("%d succeeded", o.Status.Succeeded)
	default:
		r := object.KindOf(obj).Workload.Rollout(obj)
		item.Status = fmt.Sprintf("%d/%d ready", r.Ready, r.Desired)
	}
	return item
}

func (v *Viewer) workloadOf(obj object.Object) Workload {
	w := Workload{Item: v.workloadItem(obj), obj: obj}
	spec, _ := object.PodSpec(obj)
	w.Images = imagesOf(spec)
	if w.Compose != nil && !composeview.IsScheduledRun(obj) {
		completeService(v.Objects, &w)
	}
	if source, ok := v.Objects.sourceOf(obj); ok {
		w.Commit, w.File = object.ShortHash(source.Spec.Commit), fileOf(source)
	}
	return w
}

func imagesOf(spec *corev1.PodSpec) (images []string) {
	for i := range spec.Containers {
		images = append(images, spec.Containers[i].Image)
	}
	return images
}

// Pod summarizes a Pod.
type Pod struct {
	Item
	Node     string    `json:"node,omitempty"`
	Restarts int32     `json:"restarts,omitempty"`
	Created  time.Time `json:"created,omitzero"`
	Images   []string  `json:"images,omitempty"`
	Output   string    `json:"output,omitempty"` // what a container wrote when it failed
	Commit   string    `json:"commit,omitempty"` // the commit that created its template

	obj *corev1.Pod
}

// podItem returns the health of a Pod. Only a Pod without a controller is a subject.
func (v *Viewer) podItem(pod *corev1.Pod) Item {
	item := v.Health.itemOf(health.RefOf(pod))
	if metav1.GetControllerOfNoCopy(pod) != nil {
		check := health.JudgePod(v.Objects.View, pod, v.Now)
		item.State = check.State
		if item.State != health.Healthy {
			item.Cause, item.Log = check.Steps[0].Text, check.Steps[0].Log
			item.Summary = engineError(pod)
		}
	}
	switch problem := podproblem.DiagnosePod(pod); {
	case pod.DeletionTimestamp != nil:
		item.Status = "Terminating"
	case problem.CrashLooping && problem.Reason == "":
		item.Status = "Restarting"
	default:
		item.Status = cmp.Or(problem.Reason, string(pod.Status.Phase), string(corev1.PodPending))
	}
	return item
}

func (v *Viewer) podOf(pod *corev1.Pod) Pod {
	p := Pod{
		Item:    v.podItem(pod),
		Node:    pod.Spec.NodeName,
		Created: pod.CreationTimestamp.Time,
		Images:  imagesOf(&pod.Spec),
		Output:  podproblem.DiagnosePod(pod).Output,
		obj:     pod,
	}
	for _, c := range slices.Concat(pod.Status.ContainerStatuses, pod.Status.InitContainerStatuses) {
		p.Restarts += c.RestartCount
	}
	return p
}

func (v *Viewer) podsOf(workload object.Object) (pods []Pod) {
	for pod := range v.Objects.visiblePodsOf(workload) {
		pods = append(pods, v.podOf(pod))
	}
	return pods
}

// CronJob summarizes a CronJob. Its Status is its schedule.
type CronJob struct {
	Item
	TimeZone string           `json:"timeZone"`
	Running  int              `json:"running,omitempty"`
	Last     cronspec.CronRun `json:"last,omitzero"`      // the last run that has ended
	Failures int              `json:"failures,omitempty"` // in a row
	Next     time.Time        `json:"next,omitzero"`      // zero if it is suspended, or will never run
}

// CronJobs is the view of many CronJobs.
type CronJobs struct {
	CronJobs List[CronJob] `json:"cronJobs"`
}

// CronJobs returns the CronJobs of an application, or all of them if app is "".
func (v *Viewer) CronJobs(app string) CronJobs {
	var all []CronJob
	for c := range list[*batchv1.CronJob](v.Objects, app) {
		all = append(all, v.cronJobOf(c))
	}
	return CronJobs{worstOf(all, maxRows)}
}

func (v *Viewer) cronJobOf(c *batchv1.CronJob) CronJob {
	runs := runsOf(v.Objects, state.KeyOf(c))
	return CronJob{
		Item:     v.workloadItem(c),
		TimeZone: ptr.Deref(c.Spec.TimeZone, "UTC"),
		Running:  len(c.Status.Active),
		Last:     runs.Last,
		Failures: runs.Failures,
		Next:     cronspec.NextRun(c, v.Now),
	}
}

// runsOf returns what the user may know about the runs of a visible CronJob.
func runsOf(o *Objects, key state.Key) cronspec.CronRuns {
	stored, _ := state.Get[*batchv1.CronJob](o.View, key) // the visible object lacks the record of runs
	runs := tables.RunsOf(o.View, stored)
	if !o.mayList(object.KindFor[*corev1.Pod](), key.Namespace) {
		runs.Last.Pod = cronspec.FailedPod{}
	}
	if o.mayList(object.KindFor[*batchv1.Job](), key.Namespace) {
		return runs
	}
	if _, isRecorded := cronspec.RecordedRuns(stored); !isRecorded {
		return cronspec.CronRuns{} // they were read from the Jobs
	}
	runs.Last.Message = ""
	return runs
}
