// Package intent finds what a commit asks of one cluster, apart from its files: which trailers are for that cluster,
// and what the commit takes back. The sync loop, pull requests and `mainstay plan` all use it. Start at Read.
package intent

import (
	"cmp"
	"path"
	"slices"
	"strings"
	"sync"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/storer"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/timeline"
	"github.com/mainstay-cluster/mainstay/internal/trailer"
	"github.com/mainstay-cluster/mainstay/plan"
)

// Commit is a commit that a cluster's branch may move to.
type Commit struct {
	Hash    plumbing.Hash
	Tree    plumbing.Hash // for a pull request, that of its merge
	Message string
	Objects storer.EncodedObjectStorer
	History History
	// Branches lists the heads of the repository's branches, by name. It is nil if the commit is yet to be merged.
	Branches func() (map[string]plumbing.Hash, error)
}

// Target is the cluster that reads a commit.
type Target struct {
	Cluster   trailer.Scope // see ScopeOf
	Active    string        // the name of the active revision
	Revisions []*object.Revision
	// Submodule is the followed submodule that has the commit, or "". Revisions are those of that repository.
	Submodule string
	// HasNothingToKeep means that no volume is to be deleted. It saves a request to the Git host.
	HasNothingToKeep bool
}

// TargetOf returns the target for a cluster that stays with its branch and path. submodule is "" for a commit of
// its own repository.
func TargetOf(cluster *object.Cluster, submodule string, revisions []*object.Revision) Target {
	scope := ScopeOf(cluster.Name, cluster.Status.Of(submodule).Branch, cluster.Status.Path)
	t := Target{Cluster: scope, Revisions: timeline.Of(submodule, revisions), Submodule: submodule}
	if running := timeline.Running(submodule, revisions, cluster.Status.Revision); running != nil {
		t.Active = running.Name
	}
	return t
}

// ScopeOf returns the scope that matches exactly one cluster.
func ScopeOf(name, branch, dir string) trailer.Scope {
	return trailer.Scope{Name: name, Branch: branch, Path: path.Clean(dir)}
}

func (t *Target) revision(matches func(*object.Revision) bool) *object.Revision {
	if i := slices.IndexFunc(t.Revisions, matches); i >= 0 {
		return t.Revisions[i]
	}
	return nil
}

// Reading is a commit as one cluster understands it.
type Reading struct {
	plan.Intent
	// Message has only the trailers that certainly are for this cluster, without their scope.
	Message string
	Notes   []object.Problem // on the other trailers
}

// Read returns what a commit asks of a cluster.
func Read(c Commit, t Target) Reading {
	r := reader{commit: c, target: t}
	r.directories = sync.OnceValue(func() []trailer.Scope { return otherDirectories(c.Objects, c.Tree, t.Cluster) })
	r.isPromoted = sync.OnceValue(func() bool { return r.wasHeldForScope() || c.isOnOtherBranch(t.Cluster.Branch) })
	r.readTrailers()
	r.Stops = trailer.Values(trailer.StopJob, r.Message)
	active := t.revision(func(rev *object.Revision) bool { return rev.Name == t.Active })
	if active != nil && active.Spec.Commit != c.Hash.String() {
		r.readReverts(active)
	}
	return r.Reading
}

type reader struct {
	Reading
	commit Commit
	target Target
	// These are slow, and few commits need them.
	directories func() []trailer.Scope
	isPromoted  func() bool
}

// blank replaces a trailer that is not for this cluster. Removing the line could change which others are trailers.
const blank = "Other-Cluster:"

func (r *reader) readTrailers() {
	replacements := map[string]string{}
	identity := func(key, value string) string { return strings.ToLower(key) + ":" + strings.TrimSpace(value) }
	for _, m := range plan.Mentions(r.commit.Message) {
		if m.IsTrailer {
			replacements[identity(m.Key, m.Value)] = r.readTrailer(m)
		}
	}
	lines := strings.Split(r.commit.Message, "\n")
	for i, line := range lines {
		key, value, _ := strings.Cut(line, ":")
		lines[i] = cmp.Or(replacements[identity(key, value)], line)
	}
	r.Message = strings.Join(lines, "\n")
}

// submoduleKeys are the trailers that concern only a commit's own changes.
var submoduleKeys = []string{
	trailer.SkipChecks, plan.DeleteObjects, plan.ReplaceHistory, plan.ReplaceMounts, plan.ReplaceObjects,
}

// CountsIn reports whether a trailer counts in a repository. A followed one can restore only its own volumes.
func CountsIn(submodule string, m trailer.Mention) bool {
	isOwnRestore := m.Key == plan.RestoreVolume && strings.HasPrefix(m.Value, submodule+"/")
	return submodule == "" || isOwnRestore || slices.Contains(submoduleKeys, m.Key)
}

// readTrailer returns the line that takes a trailer's place.
func (r *reader) readTrailer(m trailer.Mention) string {
	line, scope := trailer.CutScope(m.String())
	switch {
	case !CountsIn(r.target.Submodule, m):
		r.Notes = append(r.Notes, plan.NoEffect(m, "this is a followed repository: commit it in the cluster's"))
	case !scope.Matches(r.target.Cluster):
		if m.Key == plan.RenameVolume {
			r.OtherRenames = append(r.OtherRenames, line)
		}
		r.ignore(m, "it is for another cluster")
	case !r.isAmbiguous(m, scope):
		return line
	default:
		if plan.AffectsData(m) {
			r.Ambiguous = append(r.Ambiguous, line)
		}
		r.ignore(m, "it may be meant for another cluster")
	}
	return blank
}

// isAmbiguous reports whether a trailer destroys something, and another cluster may obey it too. A confirmation may be
// promoted to another branch, because the files that it confirms go with it.
func (r *reader) isAmbiguous(m trailer.Mention, scope trailer.Scope) bool {
	if !plan.Destroys(m) {
		return false
	}
	if scope.Path == "" && slices.ContainsFunc(r.directories(), scope.Matches) {
		return true
	}
	return plan.AffectsData(m) && scope.Branch == "" && r.isPromoted()
}

// wasHeldForScope keeps a commit held when a new leader reads it again, even if the other branch is gone by then.
func (r *reader) wasHeldForScope() bool {
	own := r.target.revision(func(rev *object.Revision) bool { return rev.Spec.Commit == r.commit.Hash.String() })
	return own != nil && IsHeldForScope(own)
}

// IsHeldForScope reports whether a revision is held because a trailer does not name the cluster.
func IsHeldForScope(revision *object.Revision) bool {
	return slices.ContainsFunc(plan.Mentions(revision.Status.Confirm), plan.AffectsData)
}

// ignore adds a note on a trailer, and sets the scope with which the trailer would count.
func (r *reader) ignore(m trailer.Mention, why string) {
	r.Scope = trailer.Scope{Name: r.target.Cluster.Name, Branch: r.target.Cluster.Branch}
	if slices.ContainsFunc(r.directories(), r.Scope.Matches) {
		r.Scope = r.target.Cluster
	}
	r.Notes = append(r.Notes, plan.NoEffect(m, why+": this is cluster "+r.Scope.String()))
}
