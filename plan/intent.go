package plan

import (
	"cmp"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/trailer"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// Intent is what a plan needs to know about a commit's place in its repository. Package gitsync/intent finds it.
type Intent struct {
	// Scope tells this cluster from the repository's others. If it is empty, trailer.For does.
	Scope trailer.Scope `json:"scope,omitzero"`
	// Ambiguous are the trailers that act on data, and may be meant for another cluster.
	Ambiguous []string `json:"ambiguous,omitempty"`
	// OtherRenames are the RenameVolume lines for other clusters, without their scope.
	OtherRenames []string `json:"otherRenames,omitempty"`
	// Keeps are the values of the KeepVolume trailers.
	Keeps []string `json:"keeps,omitempty"`
	// Stops are the values of the StopJob trailers.
	Stops []string `json:"stops,omitempty"`
	// Reverted are the hashes of the commits that are reverted. They may be abbreviated.
	Reverted []string `json:"reverted,omitempty"`
	// RevertsActive means that the commit does nothing but revert the active one.
	RevertsActive bool `json:"revertsActive,omitempty"`
}

// SetIntent adds a commit's intent to a plan that was computed from r.
func (p *Plan) SetIntent(r state.Reader, in Intent) {
	p.intent = in
	var claims []state.Key
	for _, name := range in.Keeps {
		claims = append(claims, parseClaim(name))
	}
	p.kept = volumes.Keepable(r, claims, in.Reverted)
	p.findStoppedRuns(r)
}

// Intent returns what SetIntent has added.
func (p *Plan) Intent() Intent { return p.intent }

// Scope returns how a trailer names the cluster in r.
func (p *Plan) Scope(r state.Reader) trailer.Scope {
	return cmp.Or(p.intent.Scope, trailer.For(tables.Cluster(r)))
}

// KeptClaims returns the claims, as namespace/name, whose deletion the plan cancels.
func (p *Plan) KeptClaims() (claims []string) {
	for _, volume := range p.kept {
		claims = append(claims, volume.Spec.ClaimRef.Namespace+"/"+volume.Spec.ClaimRef.Name)
	}
	slices.Sort(claims)
	return slices.Compact(claims)
}

// IntentNotes returns a note for each KeepVolume and StopJob trailer that has no effect.
func (p *Plan) IntentNotes() (notes []object.Problem) {
	for _, name := range p.intent.Stops {
		if len(p.stopped[name]) == 0 {
			line := trailer.Mention{Key: trailer.StopJob, Value: name}
			notes = append(notes, NoEffect(line, "no replaced run of that Job is active: "+
				"to end the current one, also run `mainstay restart`"))
		}
	}
	kept := p.KeptClaims()
	for _, name := range p.intent.Keeps {
		if !slices.Contains(kept, parseClaim(name).String()) {
			line := trailer.Mention{Key: trailer.KeepVolume, Value: name}
			notes = append(notes, NoEffect(line, "no data of that name is waiting to be deleted"))
		}
	}
	return notes
}

// unscopedLines returns the lines that act on data, and that a commit must repeat for this cluster or omit. They
// include another cluster's rename if the same claim is renamed here, because the new claim would start empty.
func (p *Plan) unscopedLines(r state.Reader) []string {
	lines := slices.Clone(p.intent.Ambiguous)
	for _, line := range p.intent.OtherRenames {
		q := requestChecker{r: r, desired: p.desired}
		rename, err := q.check(line)
		if err != nil || volumes.LastVolume(r, rename.claim) != nil || slices.Contains(lines, line) {
			continue
		}
		if !slices.ContainsFunc(p.transfers, func(t transferRequest) bool { return t.claim == rename.claim }) {
			lines = append(lines, line)
		}
	}
	return lines
}

// isHarmlessRevert reports whether the plan only reverts the active commit, and releases no data that would expire.
func (p *Plan) isHarmlessRevert(r state.Reader) bool {
	if !p.intent.RevertsActive {
		return false
	}
	cluster := tables.Cluster(r)
	deleted := map[types.UID]bool{}
	for i := range p.Changes {
		c := &p.Changes[i]
		if c.Action == Delete && c.Before != nil {
			deleted[c.Before.GetUID()] = true
		}
		if changed, ok := c.After.(*object.Cluster); ok {
			cluster = changed
		}
	}
	namespaces := p.deletedNonEmptyNamespaces()
	isDeleted := func(owner metav1.OwnerReference) bool { return deleted[owner.UID] }
	for claim := range state.List[*corev1.PersistentVolumeClaim](r, "") {
		isRemoved := deleted[claim.UID] || slices.Contains(namespaces, claim.Namespace) ||
			slices.ContainsFunc(claim.OwnerReferences, isDeleted)
		volume := volumes.BoundVolume(r, claim)
		if isRemoved && volume != nil && !volumes.IsKeptForever(r, cluster, volume) {
			return false
		}
	}
	return true
}
