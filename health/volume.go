package health

import (
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/internal/trailer"
	"github.com/mainstay-cluster/mainstay/internal/wording"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// The reasons of a claim's Check. Package volumes has two more, for a resize that is stuck.
const (
	ReasonVolumeMissing    = "VolumeMissing"
	reasonVolumeUnbound    = "VolumeUnbound"
	ReasonVolumeOversized  = "VolumeOversized"
	reasonVolumeResizing   = "Resizing"
	reasonVolumeNearlyFull = "VolumeNearlyFull"
	reasonVolumeReadOnly   = "VolumeReadOnly"
	reasonVolumeFull       = "VolumeFull"
)

// claimRecheck is how often an unbound claim is judged, because it depends on classes, nodes and other volumes.
const claimRecheck = 30 * time.Second

// judgeClaim judges what the store says about a claim. See JudgeVolumeUsage for how full it is.
func judgeClaim(in *inputs, c *corev1.PersistentVolumeClaim) verdict {
	volume := volumes.BoundVolume(in.view, c)
	switch {
	case c.DeletionTimestamp != nil:
		return verdict{Check: healthyClaim(c)}
	case c.Status.Phase == corev1.ClaimLost, volume != nil && volumes.IsMissing(volume):
		return verdict{Check: lostClaim(in.view, c, volume)}
	case volume == nil:
		return verdict{Check: unboundClaim(in, c), recheckAt: in.now.Add(claimRecheck)}
	}
	if v, ok := resizingClaim(in, c, volume); ok {
		return v
	}
	return verdict{Check: oversizedClaim(in, c, volume)}
}

func healthyClaim(c *corev1.PersistentVolumeClaim) Check {
	return Check{Subject: RefOf(c), State: Healthy}
}

// claimCheck returns a Check whose only step says that the claim has a problem. A Degraded claim is advisory.
func claimCheck(c *corev1.PersistentVolumeClaim, s State, reason, problem string) Check {
	v := newVerdict(RefOf(c), s, reason, wording.Name(c).String()+" "+problem, describeCommand(RefOf(c)))
	v.Advisory = s == Degraded
	return v.Check
}

// lostClaim describes a claim whose data is gone. volume is nil if the PersistentVolume is gone, too.
func lostClaim(view state.Reader, c *corev1.PersistentVolumeClaim, volume *corev1.PersistentVolume) Check {
	if task := tables.Transfer(view, state.KeyOf(c)); task != nil {
		check := claimCheck(c, Down, ReasonVolumeMissing, "has lost its data")
		check.DependsOn = []Ref{RefOf(task)}
		return check
	}
	if volume == nil {
		return claimCheck(c, Down, ReasonVolumeMissing, "has lost its volume "+c.Spec.VolumeName)
	}
	check := claimCheck(c, Down, ReasonVolumeMissing, "has lost its data")
	name := state.KeyOf(c).String()
	remedy := fmt.Sprintf("discard it with the line %q", trailerLine(view, trailer.DeleteVolume, name))
	if volumes.IsLocal(volume) && volumes.BackupSkipped(view, c) == "" {
		line := trailerLine(view, trailer.RestoreVolume, name+"@latest")
		remedy = fmt.Sprintf("go back to the last backup with the line %q", line)
	}
	const format = "volume %s is gone from node %s: mount its disk, copy it back, or %s in a commit message"
	text := fmt.Sprintf(format, volume.Name, provision.VolumeNode(volume), remedy)
	check.Steps = append(check.Steps, Step{Ref: RefOf(volume), Text: text})
	return check
}

// unboundClaim judges a claim without a volume. It is Down if a Pod needs it and nothing can bind it.
func unboundClaim(in *inputs, c *corev1.PersistentVolumeClaim) Check {
	if tables.Transfer(in.view, state.KeyOf(c)) != nil {
		return healthyClaim(c) // the task is a subject itself
	}
	pods := livePodsOfClaim(in.view, c)
	severity := Degraded
	if len(pods) > 0 {
		severity = Down
	}
	if why := volumes.AwaitedVolume(in.view, c); why != "" && !isRecovering(in.view) {
		return claimCheck(c, severity, reasonVolumeUnbound, withDetail("cannot be bound", why))
	}
	class, _, hasClass := volumes.ClassOf(in.view, c)
	waitsForPod := len(pods) == 0 && hasClass && c.Spec.VolumeName == "" && !volumes.BindsImmediately(class)
	if waitsForPod || volumes.ReservedVolume(in.view, c) != nil || volumes.BlockedVolume(in.view, c) != nil {
		return healthyClaim(c)
	}
	if isRecovering(in.view) {
		return healthyClaim(c) // its node may be about to report the volume
	}
	if awaited := volumes.AwaitedNodes(in.view); len(awaited) > 0 {
		return claimAwaitingNodes(c, severity, awaited)
	}
	if obstacle := bindingObstacle(in.view, c); obstacle != "" {
		return claimCheck(c, severity, reasonVolumeUnbound, "cannot be bound: "+obstacle)
	}
	if in.now.Sub(c.CreationTimestamp.Time) < claimRecheck {
		return healthyClaim(c)
	}
	if why := volumes.AwaitedData(in.view, c); why != "" {
		return claimCheck(c, severity, reasonVolumeUnbound, withDetail("cannot be bound", why))
	}
	if len(pods) > 0 && mustHaveVolumes(pods[0]) {
		return claimOfAdoptedPod(in, c, pods[0])
	}
	return healthyClaim(c)
}

// claimOfAdoptedPod describes a claim whose Pod a rebuilt cluster has found on a node that no longer has the data.
func claimOfAdoptedPod(in *inputs, c *corev1.PersistentVolumeClaim, pod *corev1.Pod) Check {
	check := claimCheck(c, Down, ReasonVolumeMissing, "has lost its data")
	step := Step{Ref: RefOf(pod)}
	remedy := "change " + wording.Short(pod).String()
	if _, top := tables.Owners(in.view, pod); top != nil && slices.Contains(object.RollingKinds(), RefOf(top).Kind) {
		remedy, step.Command = "restart "+wording.Name(top).String(), in.command("restart", RefOf(top))
	}
	const format = "the data is gone from node %s: copy it back, or %s to start with an empty volume"
	step.Text = fmt.Sprintf(format, pod.Spec.NodeName, remedy)
	check.Steps = append(check.Steps, step)
	return check
}

func isRecovering(view state.Reader) bool {
	cluster := tables.Cluster(view)
	return cluster != nil && object.IsRecovering(cluster)
}

// livePodsOfClaim returns the Pods that use a claim or wait for it.
func livePodsOfClaim(view state.Reader, c *corev1.PersistentVolumeClaim) (pods []*corev1.Pod) {
	for pod := range state.ListBy(view, tables.PodsByClaim, state.KeyOf(c).String()) {
		if isLive(pod) {
			pods = append(pods, pod)
		}
	}
	return pods
}

func claimAwaitingNodes(c *corev1.PersistentVolumeClaim, severity State, nodes []string) Check {
	check := claimCheck(c, severity, reasonVolumeUnbound, "waits for a node that may have its data")
	for _, node := range nodes {
		check.DependsOn = append(check.DependsOn, Ref{Kind: kindNode, Name: node})
	}
	return check
}

// bindingObstacle says why a claim cannot get any volume, or returns "".
func bindingObstacle(view state.Reader, c *corev1.PersistentVolumeClaim) string {
	class, name, ok := volumes.ClassOf(view, c)
	switch {
	case c.Spec.VolumeName != "":
		return "volume " + c.Spec.VolumeName + " is missing, taken or does not match"
	case !ok:
		return fmt.Sprintf("there is no StorageClass %q", name)
	case volumes.CanProvision(class) && c.Spec.Selector == nil, len(volumes.AvailableVolumes(view, c)) > 0:
		return ""
	}
	return "no free PersistentVolume matches it"
}

// oversizedClaim judges whether a volume can ever be filled.
func oversizedClaim(in *inputs, c *corev1.PersistentVolumeClaim, volume *corev1.PersistentVolume) Check {
	node := in.nodeNamed(provision.VolumeNode(volume))
	if node == nil {
		return healthyClaim(c)
	}
	disk, isOversized := IsOversized(c, volume, node)
	if !isOversized {
		return healthyClaim(c)
	}
	requested := c.Spec.Resources.Requests.Storage()
	check := claimCheck(c, Degraded, ReasonVolumeOversized, "requests "+requested.String()+", more than its disk has")
	text := fmt.Sprintf("node %s has %s for volumes", node.Name, &disk)
	check.Steps = append(check.Steps, Step{Ref: RefOf(node), Text: text})
	return check
}

// IsOversized reports whether a claim requests more than the disk of its volume has. c is nil if it is unknown.
func IsOversized(
	c *corev1.PersistentVolumeClaim, volume *corev1.PersistentVolume, node *corev1.Node,
) (disk resource.Quantity, isOversized bool) {
	disk, exceeds := provision.ExceedsDisk(volume, node)
	// A volume keeps its size when its claim requests less again, and that is the only way to take the request back.
	return disk, exceeds && (c == nil || c.Spec.Resources.Requests.Storage().Cmp(disk) > 0)
}

// resizeTimeout is how long a node may take to enlarge a volume. Older agents do not report that they cannot.
const resizeTimeout = 2 * time.Minute

// resizingClaim judges a claim that is smaller than it requests. It returns false for any other claim.
func resizingClaim(in *inputs, c *corev1.PersistentVolumeClaim, volume *corev1.PersistentVolume) (verdict, bool) {
	requested, actual := c.Spec.Resources.Requests.Storage(), c.Status.Capacity.Storage()
	if actual.IsZero() || requested.Cmp(*actual) <= 0 {
		return verdict{}, false
	}
	stuck := func(reason, why string) verdict {
		problem := fmt.Sprintf("has %s instead of %s: %s", actual, requested, why)
		return verdict{Check: claimCheck(c, Degraded, reason, problem)}
	}
	if refused := volumes.Condition(c, corev1.PersistentVolumeClaimControllerResizeError); refused != nil {
		return stuck(volumes.ReasonResizeFailed, refused.Message), true
	}
	deadline := in.now.Add(resizeTimeout) // if the controller has yet to set the condition
	if pending := volumes.Condition(c, corev1.PersistentVolumeClaimFileSystemResizePending); pending != nil {
		deadline = pending.LastTransitionTime.Add(resizeTimeout)
	}
	failure := volumes.Condition(c, corev1.PersistentVolumeClaimNodeResizeError)
	node := in.nodeNamed(provision.VolumeNode(volume))
	var v verdict
	switch {
	case failure == nil && in.now.Before(deadline):
		v.Check = claimCheck(c, Progressing, reasonVolumeResizing, "is growing to "+requested.String())
		v.recheckAt = deadline
	case failure == nil && (node == nil || !object.NodeReady(node)):
		v = stuck(volumes.ReasonResizeFailed, "its node is not ready")
		v.DependsOn = []Ref{{Kind: kindNode, Name: provision.VolumeNode(volume)}}
	case failure != nil && failure.Reason == volumes.ReasonResizeFailed:
		v = stuck(volumes.ReasonResizeFailed, "its node has failed to resize it")
	default:
		v = stuck(volumes.ReasonRestartRequired, "its node cannot resize it while it is in use")
		v.Steps = append(v.Steps, restartForResize(in, c)...)
	}
	return v, true
}

// restartForResize returns the step that says how to free a claim's volume for a moment. There is none if no Pod uses
// the volume.
func restartForResize(in *inputs, c *corev1.PersistentVolumeClaim) []Step {
	pods := livePodsOfClaim(in.view, c)
	if len(pods) == 0 {
		return nil
	}
	_, top := tables.Owners(in.view, pods[0])
	if top == nil || !slices.Contains([]string{"Deployment", "StatefulSet", "DaemonSet"}, RefOf(top).Kind) {
		return []Step{{Ref: RefOf(pods[0]), Text: fmt.Sprintf("it grows once %s has stopped", wording.Short(pods[0]))}}
	}
	owner := RefOf(top)
	// With a shared volume, a Deployment starts the new Pod before it stops the old one.
	if len(pods) > 1 || owner.Kind == "Deployment" && provision.IsSharedVolume(c.Spec.AccessModes) {
		const format = "it grows once no %s uses it: scale its %s to zero"
		return []Step{{Ref: RefOf(pods[0]), Text: wording.For(c).Sprintf(format, wording.Pod, wording.Workloads)}}
	}
	return []Step{{
		Ref:     owner,
		Text:    wording.Name(top).String() + " needs a restart",
		Command: in.command("restart", owner),
	}}
}
