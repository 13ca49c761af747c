package health

import (
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// The reasons of a claim's Check. Package volumes has two more, for a resize that is stuck.
const (
	reasonVolumeMissing    = "VolumeMissing"
	reasonVolumeUnbound    = "VolumeUnbound"
	reasonVolumeOversized  = "VolumeOversized"
	reasonVolumeResizing   = "Resizing"
	reasonVolumeNearlyFull = "VolumeNearlyFull"
	reasonVolumeFull       = "VolumeFull"
)

// claimRecheck is how often an unbound claim is judged, because it depends on classes, nodes and other volumes.
const claimRecheck = 30 * time.Second

// claim judges what the store says about a claim. See JudgeVolumeUsage for how full it is.
func (j *judge) claim(c *corev1.PersistentVolumeClaim) verdict {
	volume := volumes.BoundVolume(j.view, c)
	switch {
	case c.DeletionTimestamp != nil:
		return verdict{Check: healthyClaim(c)}
	case c.Status.Phase == corev1.ClaimLost, volume != nil && volumes.IsMissing(volume):
		return verdict{Check: j.lostClaim(c, volume)}
	case volume == nil:
		return verdict{Check: j.unboundClaim(c), recheckAt: j.now.Add(claimRecheck)}
	}
	if v, ok := j.resizingClaim(c, volume); ok {
		return v
	}
	return verdict{Check: j.oversizedClaim(c, volume)}
}

func healthyClaim(c *corev1.PersistentVolumeClaim) Check {
	return Check{Subject: RefOf(c), State: Healthy}
}

// claimCheck returns a Check whose only step says that the claim has a problem. A Degraded claim is advisory.
func claimCheck(c *corev1.PersistentVolumeClaim, s State, reason, problem string) Check {
	v := newVerdict(RefOf(c), s, reason, "claim "+c.Namespace+"/"+c.Name+" "+problem, describeCommand(RefOf(c)))
	v.Advisory = s == Degraded
	return v.Check
}

// lostClaim describes a claim whose data is gone. volume is nil if the PersistentVolume is gone, too.
func (j *judge) lostClaim(c *corev1.PersistentVolumeClaim, volume *corev1.PersistentVolume) Check {
	if task := tables.Transfer(j.view, state.KeyOf(c)); task != nil {
		check := claimCheck(c, Down, reasonVolumeMissing, "has lost its data")
		check.DependsOn = []Ref{RefOf(task)}
		return check
	}
	if volume == nil {
		return claimCheck(c, Down, reasonVolumeMissing, "has lost its volume "+c.Spec.VolumeName)
	}
	check := claimCheck(c, Down, reasonVolumeMissing, "has lost its data")
	remedy := fmt.Sprintf(`discard it with the line "Delete-Volume: %s"`, state.KeyOf(c))
	if volumes.IsLocal(volume) && volumes.BackupSkipped(j.view, c) == "" {
		remedy = fmt.Sprintf(`go back to the last backup with the line "Restore-Volume: %s@latest"`, state.KeyOf(c))
	}
	const format = "volume %s is gone from node %s: mount its disk, copy it back, or %s in a commit message"
	text := fmt.Sprintf(format, volume.Name, object.VolumeNode(volume), remedy)
	check.Steps = append(check.Steps, Step{Ref: RefOf(volume), Text: text})
	return check
}

// unboundClaim judges a claim without a volume. It is Down if a Pod needs it and nothing can bind it.
func (j *judge) unboundClaim(c *corev1.PersistentVolumeClaim) Check {
	if tables.Transfer(j.view, state.KeyOf(c)) != nil {
		return healthyClaim(c) // the task is a subject itself
	}
	pods := livePodsOfClaim(j.view, c)
	severity := Degraded
	if len(pods) > 0 {
		severity = Down
	}
	if why := volumes.AwaitedVolume(j.view, c); why != "" && !j.isRecovering() {
		return claimCheck(c, severity, reasonVolumeUnbound, withDetail("cannot be bound", why))
	}
	class, _, hasClass := volumes.ClassOf(j.view, c)
	waitsForPod := len(pods) == 0 && hasClass && c.Spec.VolumeName == "" && !volumes.BindsImmediately(class)
	if waitsForPod || volumes.ReservedVolume(j.view, c) != nil || volumes.BlockedVolume(j.view, c) != nil {
		return healthyClaim(c)
	}
	if j.isRecovering() {
		return healthyClaim(c) // its node may be about to report the volume
	}
	if awaited := volumes.AwaitedNodes(j.view); len(awaited) > 0 {
		return claimAwaitingNodes(c, severity, awaited)
	}
	if obstacle := j.bindingObstacle(c); obstacle != "" {
		return claimCheck(c, severity, reasonVolumeUnbound, "cannot be bound: "+obstacle)
	}
	if j.now.Sub(c.CreationTimestamp.Time) < claimRecheck {
		return healthyClaim(c)
	}
	if why := volumes.AwaitedData(j.view, c); why != "" {
		return claimCheck(c, severity, reasonVolumeUnbound, withDetail("cannot be bound", why))
	}
	// The scheduler binds a Pod and its claims together, so this Pod was adopted from a node that has lost the data.
	if len(pods) > 0 && pods[0].Spec.NodeName != "" {
		return claimCheck(c, Down, reasonVolumeMissing,
			"has lost its volume: copy it back to its node, or change its Pod to get an empty volume")
	}
	return healthyClaim(c)
}

func (j *judge) isRecovering() bool {
	cluster := tables.Cluster(j.view)
	return cluster != nil && object.IsRecovering(cluster)
}

// livePodsOfClaim returns the Pods that use a claim or wait for it.
func livePodsOfClaim(view state.Reader, c *corev1.PersistentVolumeClaim) (pods []*corev1.Pod) {
	for pod := range state.ListBy(view, tables.PodsByClaim, state.KeyOf(c).String()) {
		if pod.DeletionTimestamp == nil && !object.PodFinished(pod) {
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
func (j *judge) bindingObstacle(c *corev1.PersistentVolumeClaim) string {
	class, name, ok := volumes.ClassOf(j.view, c)
	switch {
	case c.Spec.VolumeName != "":
		return "volume " + c.Spec.VolumeName + " is missing, taken or does not match"
	case !ok:
		return fmt.Sprintf("there is no StorageClass %q", name)
	case volumes.CanProvision(class) && c.Spec.Selector == nil, len(volumes.AvailableVolumes(j.view, c)) > 0:
		return ""
	}
	return "no free PersistentVolume matches it"
}

// oversizedClaim judges whether a volume can ever be filled.
func (j *judge) oversizedClaim(c *corev1.PersistentVolumeClaim, volume *corev1.PersistentVolume) Check {
	node := j.nodeNamed(object.VolumeNode(volume))
	if node == nil {
		return healthyClaim(c)
	}
	disk, exceeds := object.ExceedsDisk(volume, node)
	// A volume keeps its size when its claim requests less again, and that is the only way to take the request back.
	requested := c.Spec.Resources.Requests.Storage()
	if !exceeds || requested.Cmp(disk) <= 0 {
		return healthyClaim(c)
	}
	check := claimCheck(c, Degraded, reasonVolumeOversized, "requests "+requested.String()+", more than its disk has")
	text := fmt.Sprintf("node %s has %s for volumes", node.Name, &disk)
	check.Steps = append(check.Steps, Step{Ref: RefOf(node), Text: text})
	return check
}
