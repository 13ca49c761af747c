package verdict

import (
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// This file answers whether a commit has caused a problem. If it cannot have, the problem is unrelated, and the commit
// converges in spite of it. If something else may have, there is doubt: the commit fails, but is not rolled back.

// recoveredNodeGrace is how long a node's recovery excuses Pods that have started. Others get the whole deadline.
const recoveredNodeGrace = 3 * Grace

// IsUnrelated reports whether an object was down before the commit, or has gone down for another reason: its node is
// down, or nothing has changed in the namespaces that it depends on. obj may be nil.
func (b *Baseline) IsUnrelated(obj object.Object, facts Facts) bool {
	if obj == nil {
		return false
	}
	if lists(b.Unaffected, obj) {
		return true
	}
	subject := object.SubjectOf(obj)
	if !b.Confined || !subject.IsLongRunning() || b.Expectation(subject).Subject == subject {
		return false
	}
	trace := facts.Trace(obj)
	switch {
	case !trace.IsFailing:
		return false
	case trace.AtNode:
		return trace.NodeIsDown
	}
	hasChanges := func(namespace string) bool { return slices.Contains(b.Namespaces, namespace) }
	return !trace.LacksRoom && !slices.ContainsFunc(trace.Namespaces, hasChanges)
}

// isUnrelated is IsUnrelated for a pending fact. What the commit has asked for is never unrelated.
func (j *judge) isUnrelated(f Fact) bool { return !f.IsRequested && j.IsUnrelated(f.Object, j.facts) }

// doubt returns why the commit may not have caused a failure, or why a rollback would not help, or else "".
func (j *judge) doubt(f Fact) (why string) {
	c := j.facts.Circumstances(f)
	isAffected := f.Subject != object.Subject{} // it may be a client of a Service in another namespace
	switch {
	case c.IsUnchanged && !isAffected:
		return "nothing changed in namespace " + f.Object.GetNamespace()
	case c.Irreversible != "":
		return c.Irreversible
	}
	grace := recoveredNodeGrace
	if !isAffected {
		grace = j.facts.Deadline(f.Object)
	}
	for _, conditions := range c.Nodes {
		why = j.nodeProblem(conditions, grace)
		if why == "" {
			return "" // one Pod that fails on a sound node is enough
		}
	}
	return why
}

// nodeProblem describes the first condition that lasts, or has ended during the rollout and less than grace ago.
func (j *judge) nodeProblem(conditions []NodeCondition, grace time.Duration) string {
	for _, c := range conditions {
		isRecent := c.IsOver && c.EndedAt.After(j.ActivatedAt) && !j.hasPassed(c.EndedAt.Add(grace))
		switch {
		case !c.IsOver && c.Type == corev1.NodeReady:
			return fmt.Sprintf("node %s is not Ready", c.Node)
		case !c.IsOver:
			return fmt.Sprintf("node %s has %s", c.Node, c.Type)
		case isRecent && c.Type == corev1.NodeReady:
			return fmt.Sprintf("node %s became Ready only recently", c.Node)
		case isRecent:
			return fmt.Sprintf("node %s had %s until recently", c.Node, c.Type)
		}
	}
	return ""
}
