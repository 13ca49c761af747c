package revision

import (
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/esapi"
	"github.com/mainstay-cluster/mainstay/internal/wording"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/verdict"
)

// sinceActivation is the progress of something that happens in one step.
func sinceActivation(time.Time) time.Time { return time.Time{} }

func brokenIf(isBroken bool) verdict.State {
	if isBroken {
		return verdict.Broken
	}
	return verdict.Unfinished
}

// growingClaims returns the claims that Pods use, and that request more storage than their volumes have.
func growingClaims(r state.Reader) (pending []verdict.Fact) {
	for claim := range state.List[*corev1.PersistentVolumeClaim](r, "") {
		if !volumes.IsGrowing(claim) || len(volumes.PodsUsing(r, state.KeyOf(claim))) == 0 {
			continue
		}
		problem := volumes.ResizeError(claim)
		pending = append(pending, verdict.Fact{
			Text:     func() string { return joinReason(growthMessage(claim), problem) },
			State:    brokenIf(problem != ""),
			Basis:    verdict.Observed,
			Object:   claim,
			Progress: sinceActivation,
		})
	}
	return pending
}

// claimKind is the noun for a claim at the beginning of a revision's message.
const claimKind = "PersistentVolumeClaim"

func growthMessage(claim *corev1.PersistentVolumeClaim) string {
	return fmt.Sprintf("%s has not grown from %s to %s", wording.Name(claim).As(claimKind),
		claim.Status.Capacity.Storage(), claim.Spec.Resources.Requests.Storage())
}

// pendingSecrets returns the changed ExternalSecrets that have not been fetched yet. New values may replace Pods.
func pendingSecrets(r state.Reader) (pending []verdict.Fact) {
	for e := range state.List[*esapi.ExternalSecret](r, "") {
		if e.Ready().ObservedGeneration != e.Generation {
			w := pendingf("ExternalSecret %s: its values are being fetched", state.KeyOf(e))
			w.Object, w.Progress = e, sinceActivation
			pending = append(pending, *w)
		}
	}
	return pending
}
