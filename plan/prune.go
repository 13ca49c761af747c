package plan

import (
	apiequality "k8s.io/apimachinery/pkg/api/equality"

	"github.com/mainstay-cluster/mainstay/plan/fielddiff"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// prune deletes objects that are no longer declared.
func (c *planner) prune() {
	sources, count := c.prunable()
	if c.numWithSource == count {
		return // every object that was declared before is still declared
	}
	for source := range sources {
		kind, key, ok := DeclaredObject(source)
		isInScope := c.plan.scope.Covers(tables.NamespaceOfSource(state.KeyOf(source)))
		if !ok || !isInScope || c.isDeclared(kind.Resource, key) {
			continue
		}
		if kind.Singleton && !c.isRollback {
			c.rejectMissingCluster(source)
			continue
		}
		change := Change{
			Action:     Delete,
			Kind:       kind,
			Key:        key,
			OldSource:  source,
			Undeclared: true,
		}
		change.Before, _ = state.GetKind(c.reader, kind, key)
		switch {
		case change.Before != nil && (kind.Singleton || kind.Keep != nil && kind.Keep(change.Before)):
			c.revertDeclaredFields(&change)
		case c.isAdoptedReplicaSet(change.Before):
			change.Action = Record
		}
		c.plan.Changes = append(c.plan.Changes, change)
	}
}

// revertDeclaredFields clears every field that the repository set on an object that is not deleted, such as a Node.
func (c *planner) revertDeclaredFields(change *Change) {
	empty := change.Kind.New()
	empty.SetName(change.Key.Name) // a Namespace's default label contains its name
	c.rules.Default(empty)

	merged := fielddiff.Merge(c.mergeBase(change), empty, change.Before)
	change.Action = Record
	if !apiequality.Semantic.DeepEqual(change.Before, merged) {
		change.Action, change.After = Update, merged
	}
}
