package clitest

import (
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// Two commits, the second after the first.
const (
	Commit1 = "1111111aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa"
	Commit2 = "2222222bbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbb"
)

// ClusterAt returns a Cluster that has seen head, and runs revision.
func ClusterAt(head, revision string) *object.Cluster {
	return &object.Cluster{
		ObjectMeta: Meta("", "demo"),
		Status: object.ClusterStatus{
			Repo:     "/srv/app.git",
			Branch:   "main",
			Head:     head,
			Revision: revision,
		},
	}
}

// Revision returns one that was activated FiveHoursAgo.
func Revision(commit string, sequence int64, phase string) *object.Revision {
	at := FiveHoursAgo()
	return &object.Revision{
		ObjectMeta: Meta("", commit[:12]),
		Spec: object.RevisionSpec{
			Commit:     commit,
			Author:     "Ada Lovelace <ada@example.org>",
			Subject:    "Change " + commit[:2],
			CommitTime: at,
			Branch:     "main",
			Sequence:   sequence,
		},
		Status: object.RevisionStatus{
			Phase:       phase,
			FetchedAt:   &at,
			ActivatedAt: &at,
			Created:     2,
			Changed:     1,
			Untouched:   7,
		},
	}
}

// At returns the time that lies the given duration before now.
func At(now time.Time, before time.Duration) *metav1.Time {
	t := metav1.NewTime(now.Add(-before))
	return &t
}

// Converged returns the Revision of Commit1.
func Converged(now time.Time) *object.Revision {
	r := Revision(Commit1, 1, object.RevisionConverged)
	r.Spec.Subject = "Run four web servers"
	r.Spec.CommitTime = *At(now, time.Hour)
	r.Status.FetchedAt = At(now, time.Hour)
	r.Status.ActivatedAt = At(now, time.Hour)
	r.Status.EndedAt = At(now, time.Hour-12*time.Second)
	return r
}

// Rejected returns a Revision of Commit2 with problems.
func Rejected(now time.Time) *object.Revision {
	r := Revision(Commit2, 2, object.RevisionRejected)
	r.Spec.Subject = "Raise the limit"
	r.Spec.CommitTime = *At(now, 2*time.Minute)
	r.Status.FetchedAt = At(now, time.Minute)
	r.Status.ActivatedAt = nil
	r.Status.EndedAt = At(now, time.Minute)
	r.Status.Problems = []object.Problem{
		{
			Path:    "apps/web.yaml",
			Line:    12,
			Column:  5,
			Object:  "Deployment default/web",
			Field:   "spec.replica",
			Message: `unknown field; did you mean "replicas"?`,
		},
		{Path: "big.yaml", Message: "is 2097152 bytes large; at most 1048576 are read"},
	}
	r.Status.ProblemsTotal = 7
	return r
}

// Held returns a Revision of Commit2 that needs a confirmation.
func Held(now time.Time) *object.Revision {
	r := Revision(Commit2, 2, object.RevisionHeld)
	r.Spec.Subject = "Tidy up"
	r.Spec.CommitTime = *At(now, 2*time.Minute)
	r.Status.FetchedAt = At(now, time.Minute)
	r.Status.ActivatedAt = nil
	r.Status.EndedAt = At(now, time.Minute)
	r.Status.Message = "it would delete 34 of 50 objects, with namespace shop and all that is in it"
	r.Status.Confirm = "Delete-Objects: 34"
	r.Status.Deleted = 34
	r.Status.Problems = []object.Problem{
		{Path: "shop/namespace.yaml", Line: 1, Object: "Namespace shop", Message: "would be deleted"},
		{Path: "shop/web.yaml", Line: 12, Object: "Deployment shop/web", Message: "would be deleted"},
	}
	r.Status.ProblemsTotal = 34
	return r
}

// RolledBackRevision returns a revision that failed, so that Commit1 is active again.
func RolledBackRevision(now time.Time) *object.Revision {
	r := Revision(Commit2, 2, object.RevisionFailed)
	r.Spec.Subject = "Use the new image"
	r.Spec.CommitTime = *At(now, 12*time.Minute)
	r.Status.FetchedAt = At(now, 11*time.Minute)
	r.Status.ActivatedAt = At(now, 11*time.Minute)
	r.Status.EndedAt = At(now, time.Minute)
	r.Status.Message = "Deployment default/web: 0 of 3 Pods updated: Pod web-1: ErrImagePull (no progress for 10m)"
	r.Status.Fallback, r.Status.RolledBack = Commit1[:12], true
	return r
}
