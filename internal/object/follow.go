package object

import (
	"cmp"
	"path"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// FollowLevel added spec.follow of the Cluster.
const FollowLevel = 9

// MaxFollowed limits spec.follow, because each revision lists all of it.
const MaxFollowed = 100

// RevisionNameLen is how much of a commit's hash the name of its Revision has.
const RevisionNameLen = 12

// ShortHash abbreviates the hash of a commit as the name of its Revision does.
func ShortHash(commit string) string { return commit[:min(len(commit), RevisionNameLen)] }

// RevisionName returns the name of a commit's Revision. submodule is "" for the cluster's repository. Two submodules
// may have the same commit, as staging and production do.
func RevisionName(submodule, commit string) string {
	name := ShortHash(commit)
	if submodule == "" {
		return name
	}
	return name + "-" + submodule
}

// Pin is the commit that a revision has of a submodule in spec.follow.
// +k8s:deepcopy-gen=false
type Pin struct {
	Path   string `json:"path"` // from the root of the cluster's repository
	Repo   string `json:"repo"` // URL without credentials
	Branch string `json:"branch"`
	Commit string `json:"commit"` // full hash
	// Gitlink is the commit that the cluster's repository has for the submodule. It is usually outdated.
	Gitlink string `json:"gitlink"`
}

// Name returns the name of the submodule, which is also that of its Compose project and its namespace.
func (p Pin) Name() string { return path.Base(p.Path) }

// NoCommit is the Commit of a missing project. Git has the same hash for a ref that does not exist.
const NoCommit = "0000000000000000000000000000000000000000"

// IsMissing reports whether the repository was unreachable or invalid in a rebuild, and has had no usable commit since.
// What the project has on the nodes stays as it is (P3).
func (p Pin) IsMissing() bool { return p.Commit == NoCommit }

// MissingProjects returns the names of the pins that are missing.
func (s *RevisionSpec) MissingProjects() (names []string) {
	for _, p := range s.Pins {
		if p.IsMissing() {
			names = append(names, p.Name())
		}
	}
	return names
}

// Moved returns the commits that run if one repository moves to a commit, and no other does.
func (s *RevisionSpec) Moved(submodule, commit string) *RevisionSpec {
	next := &RevisionSpec{Submodule: submodule, Commit: commit, Pins: slices.Clone(s.Pins)}
	for i := range next.Pins {
		if next.Pins[i].Name() == submodule {
			next.Base, next.Pins[i].Commit = s.BaseCommit(), commit
		}
	}
	return next
}

// BaseCommit returns the revision's commit of the cluster's repository.
func (s *RevisionSpec) BaseCommit() string { return cmp.Or(s.Base, s.Commit) }

// Pin returns the zero value if the revision does not follow the submodule.
func (s *RevisionSpec) Pin(submodule string) Pin {
	for _, p := range s.Pins {
		if p.Name() == submodule {
			return p
		}
	}
	return Pin{}
}

// CommitOf returns the commit that a namespace comes from. For "", that is the commit of the cluster's repository.
func (s *RevisionSpec) CommitOf(namespace string) string {
	return cmp.Or(s.Pin(namespace).Commit, s.BaseCommit())
}

// FollowedStatus is what the cluster knows about the repository of a submodule in spec.follow. The fields after Name
// mean what they do in ClusterStatus.
type FollowedStatus struct {
	Name     string         `json:"name"`
	Repo     string         `json:"repo"`
	Branch   string         `json:"branch"`
	Head     string         `json:"head,omitempty"`
	Verified string         `json:"verified,omitempty"`
	Error    string         `json:"error,omitempty"`
	ErrorAt  *metav1.Time   `json:"errorAt,omitempty"`
	Waiting  *WaitingCommit `json:"waiting,omitempty"`
	Queue    []QueuedCommit `json:"queue,omitempty"`
}

// Submodules returns the arguments that Of takes: "", and then the name of each followed submodule.
func (s *ClusterStatus) Submodules() []string {
	names := []string{""}
	for i := range s.Followed {
		names = append(names, s.Followed[i].Name)
	}
	return names
}

// Of returns a shallow copy in which a submodule's repository takes the place of the cluster's, unless it is "".
func (s *ClusterStatus) Of(submodule string) *ClusterStatus {
	view := *s
	if submodule != "" {
		f := s.followed(submodule)
		view.Repo, view.Branch, view.Path = f.Repo, f.Branch, "" // a followed repository is deployed whole
		view.Head, view.Verified = f.Head, f.Verified
		view.Error, view.ErrorAt = f.Error, f.ErrorAt
		view.Waiting, view.Queue = f.Waiting, f.Queue
	}
	return &view
}

// Edit changes the result of Of. For a submodule, only the changes to its repository's progress are kept.
func (s *ClusterStatus) Edit(submodule string, change func(*ClusterStatus)) {
	if submodule == "" {
		change(s)
		return
	}
	view, f := s.Of(submodule), s.followed(submodule)
	change(view)
	f.Head, f.Verified = view.Head, view.Verified
	f.Error, f.ErrorAt = view.Error, view.ErrorAt
	f.Waiting, f.Queue = view.Waiting, view.Queue
}

func (s *ClusterStatus) followed(submodule string) *FollowedStatus {
	for i := range s.Followed {
		if s.Followed[i].Name == submodule {
			return &s.Followed[i]
		}
	}
	return &FollowedStatus{}
}

// SetFollowed lists the submodules of a revision that becomes active. Those that keep their branch keep their status.
func (s *ClusterStatus) SetFollowed(pins []Pin) {
	var all []FollowedStatus
	for _, p := range pins {
		f := *s.followed(p.Name())
		if f.Repo != p.Repo || f.Branch != p.Branch {
			f = FollowedStatus{Name: p.Name(), Repo: p.Repo, Branch: p.Branch}
			if !p.IsMissing() {
				f.Head = p.Commit
			}
		}
		all = append(all, f)
	}
	s.Followed = all
}
