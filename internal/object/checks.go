package object

import (
	"cmp"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// ChecksLevel added spec.checks of the Cluster.
const ChecksLevel = 9

// CheckState is how far a check of a CI system has come.
type CheckState string

// The values of CheckState.
const (
	CheckPassed  CheckState = "Passed"
	CheckPending CheckState = "Pending"
	CheckFailed  CheckState = "Failed"
	CheckSkipped CheckState = "Skipped"
	CheckMissing CheckState = "Missing" // the Git host lists no check of that name
	CheckUnknown CheckState = "Unknown" // the Git host cannot be asked
)

// CheckResult is the result of the check that decides about a commit.
// +k8s:deepcopy-gen=false
type CheckResult struct {
	State CheckState `json:"state"`
	Check string     `json:"check,omitempty"`
	Link  string     `json:"link,omitempty"`
	// Detail is the job or the workflow that has the state, if its name is not Check. For a missing check, it lists
	// those that exist. For an unknown state, it is the Git host's error.
	Detail string `json:"detail,omitempty"`
}

// IsRed reports whether the check has ended without a success.
func (r CheckResult) IsRed() bool { return r.State == CheckFailed || r.State == CheckSkipped }

// Summary describes the result, without its link.
func (r CheckResult) Summary() string {
	where := ""
	if r.Detail != "" {
		where = " in " + r.Detail
	}
	switch r.State {
	case CheckPassed:
		return "its checks have passed"
	case CheckFailed:
		return "the check " + r.Check + " has failed" + where
	case CheckSkipped:
		return "the check " + r.Check + " was skipped" + where
	case CheckUnknown:
		return "its checks cannot be read: " + r.Detail
	case CheckMissing:
		return "the check " + r.Check + " has not started; the Git host lists " + cmp.Or(r.Detail, "none")
	}
	return "the check " + r.Check + " has not finished" + where
}

// Text describes the result.
func (r CheckResult) Text() string {
	if r.Link == "" {
		return r.Summary()
	}
	return r.Summary() + " (" + r.Link + ")"
}

// QueuedCommit is a valid commit that is applied once its checks pass. One that has failed them also has a Rejected
// Revision, and stays queued because they may be rerun.
type QueuedCommit struct {
	Commit      string   `json:"commit"` // full hash
	Checks      []string `json:"checks"`
	HasTrailers bool     `json:"hasTrailers,omitempty"`
	// Forge is the commit's own spec.forge, which may differ from the active one.
	Forge ForgeSpec `json:"forge,omitzero"`

	CheckResult `json:",inline"`
	Since       metav1.Time `json:"since"` // when State last changed
}

// QueuedCommit returns the entry of a commit, whose hash may be abbreviated, or nil.
func (s *ClusterStatus) QueuedCommit(hash string) *QueuedCommit {
	for i := range s.Queue {
		if strings.HasPrefix(s.Queue[i].Commit, hash) {
			return &s.Queue[i]
		}
	}
	return nil
}

// AwaitedCommit returns the newest commit whose checks have not ended, or nil.
func (s *ClusterStatus) AwaitedCommit() *QueuedCommit {
	for i := range slices.Backward(s.Queue) {
		if !s.Queue[i].IsRed() {
			return &s.Queue[i]
		}
	}
	return nil
}
