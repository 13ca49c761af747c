package plan

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// claimRename is a claim with data that a plan removes, and the claim without data that is mounted in its place.
type claimRename struct{ from, to state.Key }

// isOfImage reports whether the claim keeps the VOLUMEs of an image. Such a commit is held, so it needs no note.
func (r claimRename) isOfImage() bool {
	return strings.HasSuffix(r.from.Name, composeview.ImageClaimSuffix)
}

// ReplacedVolumeNotes returns a note for each claim that takes the place of a removed one, but not its data. Nothing
// fails then, so the author may not notice. deletes names the claims whose data the commit deletes.
func (p *Plan) ReplacedVolumeNotes(r state.Reader, deletes []string) (notes []object.Problem) {
	removesClaim := func(c Change) bool { return c.Action == Delete && c.Kind.Kind == "PersistentVolumeClaim" }
	if !slices.ContainsFunc(p.Changes, removesClaim) {
		return nil // this spares most commits the comparison
	}
	for _, rename := range p.mountChanges(r).renames {
		if rename.isOfImage() || slices.Contains(deletes, rename.from.String()) {
			continue
		}
		const format = "A new volume has replaced %s, whose files are kept but no longer mounted. " +
			"If that is a rename, commit the line %q in the cluster's repository. " +
			"It mounts those files again, and hides any that were written since."
		message := fmt.Sprintf(format, rename.from, p.renameLine(r, rename))
		notes = append(notes, object.Problem{Code: object.CodeReplacedVolume, Message: message})
	}
	return notes
}

func (p *Plan) renameLine(r state.Reader, rename claimRename) string {
	return p.Scope(r).Line(RenameVolume, rename.from.String()+" "+rename.to.String())
}

// imageRenameLines returns the lines that give renamed services the data of their images' VOLUMEs.
func (p *Plan) imageRenameLines(r state.Reader, renames []claimRename) (lines []string) {
	for _, rename := range renames {
		if rename.isOfImage() {
			lines = append(lines, p.renameLine(r, rename))
		}
	}
	return lines
}

// missingRenames returns the claims that a container's new mounts replace by ones without data.
func (c *mountComparer) missingRenames(namespace string, old, next serviceMounts) (renames []claimRename) {
	after := next.dataLocations()
	for at, was := range old.dataLocations() {
		now := after[at]
		isOtherClaim := was.claim != "" && now.claim != "" && was.claim != now.claim
		if !isOtherClaim || was.path != now.path {
			continue
		}
		project := c.project(namespace)
		isRemoved := was.claim == old.imageClaim || project.removedClaims[was.claim]
		losesData := project.losesData(mount{location: was}, mount{location: now})
		if isRemoved && losesData && project.startsEmpty(now.claim) {
			renames = append(renames, claimRename{project.key(was.claim), project.key(now.claim)})
		}
	}
	return renames
}

// startsEmpty reports whether a claim has no data, and gets none from the plan.
func (c *projectChange) startsEmpty(name string) bool {
	if claim, ok := c.claims[name].(*corev1.PersistentVolumeClaim); ok {
		if claim.Spec.VolumeName != "" || claim.Spec.DataSource != nil || claim.Spec.DataSourceRef != nil {
			return false
		}
	}
	key := c.key(name)
	isRequested := slices.ContainsFunc(c.transfers, func(t transferRequest) bool { return t.claim == key })
	return !isRequested && tables.Transfer(c.r, key) == nil && volumes.LastVolume(c.r, key) == nil
}

// unknownSuccessor stands for the new name of a claim if several claims could be its successor.
const unknownSuccessor = "NEW-NAME"

// oncePerClaim returns one rename for each removed claim, sorted.
func oncePerClaim(all []claimRename) (renames []claimRename) {
	successors := map[state.Key]state.Key{}
	for _, rename := range all {
		if other, exists := successors[rename.from]; exists && other != rename.to {
			rename.to.Name = unknownSuccessor
			if rename.isOfImage() {
				rename.to.Name += composeview.ImageClaimSuffix
			}
		}
		successors[rename.from] = rename.to
	}
	for from, to := range successors {
		renames = append(renames, claimRename{from, to})
	}
	slices.SortFunc(renames, func(a, b claimRename) int { return cmp.Compare(a.from.String(), b.from.String()) })
	return renames
}
