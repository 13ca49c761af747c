package health

import (
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// resizeTimeout is how long a node may take to enlarge a volume. Older agents do not report that they cannot.
const resizeTimeout = 2 * time.Minute

// resizingClaim judges a claim that is smaller than it requests. It returns false for any other claim.
func (j *judge) resizingClaim(c *corev1.PersistentVolumeClaim, volume *corev1.PersistentVolume) (verdict, bool) {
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
	deadline := j.now.Add(resizeTimeout) // if the controller has yet to set the condition
	if pending := volumes.Condition(c, corev1.PersistentVolumeClaimFileSystemResizePending); pending != nil {
		deadline = pending.LastTransitionTime.Add(resizeTimeout)
	}
	failure := volumes.Condition(c, corev1.PersistentVolumeClaimNodeResizeError)
	node := j.nodeNamed(object.VolumeNode(volume))
	var v verdict
	switch {
	case failure == nil && j.now.Before(deadline):
		v.Check = claimCheck(c, Progressing, reasonVolumeResizing, "is growing to "+requested.String())
		v.recheckAt = deadline
	case failure == nil && (node == nil || !object.NodeReady(node)):
		v = stuck(volumes.ReasonResizeFailed, "its node is not ready")
		v.DependsOn = []Ref{{Kind: kindNode, Name: object.VolumeNode(volume)}}
	case failure != nil && failure.Reason == volumes.ReasonResizeFailed:
		v = stuck(volumes.ReasonResizeFailed, "its node has failed to resize it")
	default:
		v = stuck(volumes.ReasonRestartRequired, "its node cannot resize it while it is in use")
		v.Steps = append(v.Steps, j.restartForResize(c)...)
	}
	return v, true
}

// restartForResize returns the step that says how to free a claim's volume for a moment. There is none if no Pod uses
// the volume.
func (j *judge) restartForResize(c *corev1.PersistentVolumeClaim) []Step {
	pods := livePodsOfClaim(j.view, c)
	if len(pods) == 0 {
		return nil
	}
	_, top := tables.Owners(j.view, pods[0])
	if top == nil || !slices.Contains([]string{"Deployment", "StatefulSet", "DaemonSet"}, RefOf(top).Kind) {
		return []Step{{Ref: RefOf(pods[0]), Text: "it grows once Pod " + pods[0].Name + " has stopped"}}
	}
	owner := RefOf(top)
	// With a shared volume, a Deployment starts the new Pod before it stops the old one.
	if len(pods) > 1 || owner.Kind == "Deployment" && object.IsSharedVolume(c.Spec.AccessModes) {
		return []Step{{Ref: RefOf(pods[0]), Text: "it grows once no Pod uses it: scale its workloads to zero"}}
	}
	return []Step{{
		Ref:     owner,
		Text:    owner.String() + " needs a restart",
		Command: "mainstay restart " + strings.ToLower(owner.Kind) + "/" + owner.Name + " -n " + owner.Namespace,
	}}
}
