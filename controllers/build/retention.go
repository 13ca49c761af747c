package build

import (
	"slices"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

const (
	// keptReleases is how many releases before the newest one keep their images.
	keptReleases = 5
	// keptAttempts is how many commits that never converged keep their images, and the output of their failed builds.
	keptAttempts = 3
	// removedRetention is how long a namespace that no longer builds anything keeps its images for a revert.
	removedRetention = 7 * 24 * time.Hour
)

// newestRelease returns the number of the namespace's newest release, or 0.
func (p *pass) newestRelease() (newest int64) {
	for _, b := range p.builds {
		newest = max(newest, b.Spec.Release)
	}
	return newest
}

// recordRelease makes the declared images a release, once their revision has converged. A commit that changes no image
// is no release.
func (p *pass) recordRelease() {
	hasConverged := tables.RevisionIn(p.tx, p.namespace).Status.Phase == object.RevisionConverged
	if !hasConverged || len(p.declared) == 0 || p.isSimulated {
		return
	}
	release, released := p.newestRelease(), map[string]bool{}
	for _, b := range p.builds {
		if release > 0 && b.Spec.Release == release {
			released[b.Spec.Image] = true
		}
	}
	isNew := len(released) != len(p.declared)
	for image := range p.declared {
		isNew = isNew || !released[image]
	}
	if isNew {
		release++
	}
	for _, b := range p.builds {
		if p.declared[b.Spec.Image] != nil {
			b.Spec.Release = release
		}
	}
}

// mustKeep reports whether an image runs, or a rollback may need it. The newest release can still fail while it is
// observed, so the one before it counts, too.
func (p *pass) mustKeep(b *object.Build) bool {
	isRecent := b.Spec.Release > 0 && b.Spec.Release >= p.newestRelease()-1 && hasInputs(b)
	return b.Spec.RetiredAt == nil || p.demand.isInUse(b.Spec.Image) || isRecent
}

// deleteUnneeded deletes old Builds, and cancels those that nothing waits for. Nodes then delete their images.
func (p *pass) deleteUnneeded() {
	var kept []*object.Build
	for _, b := range p.builds {
		if p.isNeeded(b) {
			kept = append(kept, b)
		} else if stored, ok := state.Get[*object.Build](p.tx, state.KeyOf(b)); ok {
			p.tx.Delete(stored)
		}
	}
	p.builds = kept
}

func (p *pass) isNeeded(b *object.Build) bool {
	switch {
	case b.Spec.RetiredAt == nil:
		return true
	case b.Status.Phase == object.BuildPending || b.Status.Phase == object.BuildRunning:
		return b.Spec.Reason == object.BuildCopiesLost && p.demand.isMissed(b)
	case p.demand.isInUse(b.Spec.Image):
		return true
	case object.SettingsOf(b).Temporary: // it is never rolled back
		return false
	case len(p.declared) == 0 && p.hasPassed(b.Spec.RetiredAt.Add(removedRetention)):
		return false
	case b.Spec.Release > 0:
		return b.Spec.Release >= p.newestRelease()-keptReleases
	}
	return p.laterAttempts(b) < keptAttempts
}

// laterAttempts counts the commits without a release that were replaced after the one of a retired Build.
func (p *pass) laterAttempts(b *object.Build) int {
	var times []time.Time
	for _, other := range p.builds {
		at := other.Spec.RetiredAt
		isLater := at != nil && at.After(b.Spec.RetiredAt.Time)
		if isLater && other.Spec.Release == 0 && !slices.ContainsFunc(times, at.Time.Equal) {
			times = append(times, at.Time)
		}
	}
	return len(times)
}
