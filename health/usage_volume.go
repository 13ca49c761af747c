package health

import (
	"fmt"
	"slices"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/usage"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// The shares of a volume that must be free. A state ends only well above the share at which it began, so that it does
// not flap.
const (
	nearlyFullBelow = 0.10
	nearlyFullUntil = 0.15
	// A program that runs out of space often deletes the file that did not fit, so a little may be left.
	fullBelow = 0.02
	// fullUntilFactor times as much must be free before a volume is no longer full.
	fullUntilFactor = 2.5
)

// Limits on what fullBelow amounts to. The kernel refuses a large write although a few blocks are free.
const (
	minFullBytes  = 1 << 20
	maxFullBytes  = 100 << 20
	maxFullInodes = 100
)

// JudgeVolumeUsage judges how full a claim's volume is. previous is its last result, or the zero Check.
func JudgeVolumeUsage(
	view state.Reader, c *corev1.PersistentVolumeClaim, used usage.Volume, previous Check, now time.Time,
) Check {
	byBytes := spaceState(used.Bytes, minFullBytes, maxFullBytes, previous.State)
	byInodes := spaceState(used.Inodes, 0, maxFullInodes, previous.State)
	var check Check
	switch {
	case used.Aborted:
		check = claimCheck(c, Down, reasonVolumeReadOnly, "is read-only, because a write to its node's disk has failed")
	case byBytes == Down:
		check = claimCheck(c, Down, reasonVolumeFull, "is full")
	case byInodes == Down:
		check = claimCheck(c, Down, reasonVolumeFull, "is full: it has no inodes left")
	case byBytes == Degraded:
		check = claimCheck(c, Degraded, reasonVolumeNearlyFull, fmt.Sprintf("is %d%% full", percentUsed(used.Bytes)))
	case byInodes == Degraded:
		problem := fmt.Sprintf("has used %d%% of its inodes", percentUsed(used.Inodes))
		check = claimCheck(c, Degraded, reasonVolumeNearlyFull, problem)
	default:
		return healthyClaim(c)
	}
	check.Since = sinceOfUsage(check.State, previous, now)
	in := &inputs{view: view, now: now}
	check.Steps = append(check.Steps, spaceRemedy(in, c, used)...)
	setComposeName(view, &check)
	return check
}

// sinceOfUsage returns when a subject entered a state.
func sinceOfUsage(s State, previous Check, now time.Time) time.Time {
	if s == previous.State && !previous.Since.IsZero() {
		return previous.Since
	}
	return now
}

// spaceState returns Down for full, and Degraded for nearly full.
func spaceState(s usage.Space, minFull, maxFull float64, previous State) State {
	free := float64(s.Available)
	total := float64(s.Used) + free // as in df: what the file system reserves does not count
	nearlyFull := nearlyFullBelow
	full := min(max(fullBelow*total, minFull), maxFull, nearlyFullBelow*total)
	if previous == Down {
		full *= fullUntilFactor
	}
	if previous.IsFailing() {
		nearlyFull = nearlyFullUntil
	}
	switch {
	case free < full:
		return Down
	case free < nearlyFull*total:
		return Degraded
	}
	return Healthy
}

func percentUsed(s usage.Space) int {
	return int(100 * float64(s.Used) / (float64(s.Used) + float64(s.Available)))
}

// spaceRemedy returns the steps that say how a claim gets more space.
func spaceRemedy(in *inputs, c *corev1.PersistentVolumeClaim, used usage.Volume) []Step {
	if used.Aborted {
		const text = "the node repairs it as soon as that disk has room, and reports in an Event if it cannot"
		return []Step{{Ref: RefOf(c), Text: text}}
	}
	if used.Shared {
		return []Step{{Ref: RefOf(c), Text: "it has no size limit of its own: free some space on its disk or share"}}
	}
	if volume := volumes.BoundVolume(in.view, c); volume != nil {
		if resizing, ok := resizingClaim(in, c, volume); ok {
			return resizing.Steps
		}
	}
	if field := object.SettingsOf(c).LimitsField; field != "" {
		return []Step{{Ref: RefOf(c), Text: "raise " + field + ".volumeSize in mainstay.yaml"}}
	}
	text := "request more than " + c.Status.Capacity.Storage().String() + " of storage"
	if composeview.PartOf(c) != nil {
		text = "raise its x-mainstay.size above " + c.Status.Capacity.Storage().String()
	}
	source := sourceOfClaim(in.view, c)
	if source == nil {
		return []Step{{Ref: RefOf(c), Text: text}}
	}
	text += fmt.Sprintf(" in %s:%d", display.Printable(source.Spec.Path), source.Spec.Line)
	return []Step{{Ref: Ref{Kind: kindSource, Namespace: c.Namespace, Name: source.Name}, Text: text}}
}

// sourceOfClaim returns the declaration of a claim, or of the StatefulSet whose template it comes from. It is nil if
// neither is known.
func sourceOfClaim(view state.Reader, c *corev1.PersistentVolumeClaim) *object.Source {
	declaring := []object.Object{c}
	for _, pod := range livePodsOfClaim(view, c) {
		_, top := tables.Owners(view, pod)
		isTemplate := func(t corev1.PersistentVolumeClaim) bool { return t.Name+"-"+pod.Name == c.Name }
		if set, ok := top.(*appsv1.StatefulSet); ok && slices.ContainsFunc(set.Spec.VolumeClaimTemplates, isTemplate) {
			declaring = append(declaring, set)
		}
	}
	for _, obj := range declaring {
		key := state.Key{Namespace: c.Namespace, Name: object.SourceName(object.KindOf(obj), obj.GetName())}
		if source, ok := state.Get[*object.Source](view, key); ok {
			return source
		}
	}
	return nil
}
