package revision

import (
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/verdict"
)

// JudgeNamespace returns the verdict on the commit of a temporary namespace, and why it has failed. The commit has no
// stored Revision, and so no baseline and no rollback. Everything that it declares must work, as it does in production.
func JudgeNamespace(
	r state.Reader, namespace, commit string, activatedAt metav1.Time, now time.Time,
) (outcome verdict.Outcome, failure string) {
	rev := &object.Revision{}
	rev.Name = object.RevisionName(namespace, commit)
	rev.Spec = object.RevisionSpec{Commit: commit, Submodule: namespace}
	rev.Status = object.RevisionStatus{Phase: object.RevisionActive, ActivatedAt: &activatedAt}
	baseline := object.Baseline{Scope: object.Scope{Only: namespace}}
	for source := range state.List[*object.Source](r, namespace) {
		subject := object.Subject{Kind: source.Spec.Kind, Namespace: namespace, Name: source.Spec.Name}
		switch {
		case subject.IsLongRunning():
			baseline.Expected = append(baseline.Expected, object.Expectation{Subject: subject})
		case subject.Kind == "Service", subject.Kind == "Job":
			baseline.Expected = append(baseline.Expected, object.Expectation{Subject: subject, New: true})
		}
	}
	c := newCollector(r, rev, baseline, now)
	v := c.decide()
	if v.Outcome == verdict.Failed {
		failure = c.failureMessage(v.Evidence[0])
	}
	return v.Outcome, failure
}
