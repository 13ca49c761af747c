package usagecheck

import (
	"context"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cluster/event"
	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/internal/usage"
	"github.com/mainstay-cluster/mainstay/state"
)

// measurement is the usage of a volume, with the capacity that its claim had at the time.
type measurement struct {
	usage.Volume
	capacity int64
}

// describes reports whether the claim still has the volume that was measured, at the same size.
func (m measurement) describes(claim *corev1.PersistentVolumeClaim) bool {
	return claim.Spec.VolumeName == m.Name && claim.Status.Capacity.Storage().Value() == m.capacity
}

// PromisedWork returns what Run reports to the Watchdog. Nodes measure some volumes only while a Pod uses them.
func PromisedWork(view state.Reader) (all []health.Work) {
	isRunning := func(pod *corev1.Pod) bool {
		node, exists := state.Get[*corev1.Node](view, state.Key{Name: pod.Spec.NodeName})
		return exists && object.NodeReady(node) && podstatus.PodReady(pod)
	}
	for claim := range state.List[*corev1.PersistentVolumeClaim](view, "") {
		if slices.ContainsFunc(volumes.PodsUsing(view, state.KeyOf(claim)), isRunning) {
			all = append(all, health.MeasuringVolume(claim))
		}
	}
	return all
}

func (c *checker) addVolumes(view state.Reader, report *usage.Report) {
	for _, used := range report.Volumes {
		if claim := volumes.BoundClaim(view, used.Name); claim != nil {
			c.volumes[health.RefOf(claim)] = measurement{used, claim.Status.Capacity.Storage().Value()}
			c.watchdog.Report(health.MeasuringVolume(claim), nil)
		}
	}
}

// judgeClaims returns the checks that have got worse. A failing check stays until a measurement shows that it is over,
// or until its volume is gone.
func (c *checker) judgeClaims(view state.Reader, now time.Time) (worse []health.Check) {
	for ref, check := range c.failing {
		if claim := boundClaim(view, ref); ref.Host == "" && (claim == nil || isNewer(claim, check)) {
			delete(c.failing, ref)
		}
	}
	for ref, used := range c.volumes {
		if claim := boundClaim(view, ref); claim != nil && used.describes(claim) {
			check := health.JudgeVolumeUsage(view, claim, used.Volume, c.failing[ref], now)
			if check.State.Compare(c.failing[ref].State) > 0 {
				worse = append(worse, check)
			}
			c.record(check)
		}
		if !c.failing[ref].State.IsFailing() {
			delete(c.volumes, ref)
		}
	}
	return worse
}

// boundClaim returns a claim if it has its data, or else nil.
func boundClaim(view state.Reader, ref health.Ref) *corev1.PersistentVolumeClaim {
	claim, ok := state.Get[*corev1.PersistentVolumeClaim](view, state.Key{Namespace: ref.Namespace, Name: ref.Name})
	if !ok || claim.Status.Phase != corev1.ClaimBound {
		return nil
	}
	return claim
}

// isNewer reports whether a check is about an earlier claim with the same name.
func isNewer(claim *corev1.PersistentVolumeClaim, check health.Check) bool {
	const clockSkew = time.Minute // another server may have created the claim
	return claim.CreationTimestamp.Sub(check.Since) > clockSkew
}

// emit writes a warning about the claim of each check.
func emit(ctx context.Context, store *state.Store, checks []health.Check) error {
	if len(checks) == 0 {
		return nil
	}
	return store.Mutate(ctx, func(tx *state.Txn) {
		for _, check := range checks {
			if claim := boundClaim(tx, check.Subject); claim != nil {
				event.For(tx, claim, "volume-monitor", time.Now()).Warning(check.Reason, check.Steps[0].Text)
			}
		}
	})
}
