package plan

import (
	"fmt"
	"slices"
	"time"

	"github.com/mainstay-cluster/mainstay/cluster/releases"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// SaveLastGood saves the previous declaration of each object that the plan changes in a scope, so that RollBack can
// restore that declaration. An older saved declaration is never overwritten.
func (p *Plan) SaveLastGood(tx *state.Txn, scope object.Scope) {
	for i := range p.Changes {
		c := &p.Changes[i]
		key := tables.SourceKey(c.Kind, c.Key)
		if c.Source == nil && !c.Undeclared || !scope.Covers(tables.NamespaceOfSource(key)) {
			continue
		}
		lastGood := &object.LastGood{}
		lastGood.Namespace, lastGood.Name = key.Namespace, key.Name
		if c.OldSource != nil {
			lastGood.Annotations, lastGood.Spec = c.OldSource.Annotations, c.OldSource.Spec
		}
		if _, known := state.Get[*object.LastGood](tx, key); !known {
			tx.Create(lastGood)
		}
	}
}

// RollBack restores a scope's declarations from before the first plan that SaveLastGood saved. It needs only the store,
// not the repository. It deletes nothing that PreservedOnRollback names. If there are problems, it writes nothing.
func RollBack(tx *state.Txn, scope object.Scope, rules Rules, now time.Time) (Plan, []object.Problem) {
	c := &planner{rules: rules, reader: tx, isRollback: true, plan: Plan{scope: scope}}
	_, preserved := PreservedOnRollback(tx, scope)
	c.declareLastGood(preserved)
	if len(c.problems) > 0 {
		return Plan{}, c.problems
	}
	p, problems := c.compute()
	if len(problems) > 0 {
		return Plan{}, problems
	}
	releases.BeforeCommit(tx, tx)
	retained := retentionCache{}
	for i := range p.Changes {
		p.Changes[i].write(tx, retained, now)
	}
	restoreSources(tx, scope, preserved)
	p.withdrawRequiredBackups(tx)
	return p, nil
}

// declareLastGood fills desired from the Sources, using the saved declaration for each object that has changed since.
// The new objects in preserved remain declared.
func (c *planner) declareLastGood(preserved map[state.Key]bool) {
	for source := range activeSources(c.reader, "") {
		key := state.KeyOf(source)
		_, changed := state.Get[*object.LastGood](c.reader, key)
		if !changed || preserved[key] || !c.plan.scope.Covers(tables.NamespaceOfSource(key)) {
			c.addRecordedDeclaration(source.Namespace, &source.Spec)
		}
	}
	for lastGood := range tables.LastGoods(c.reader, c.plan.scope) {
		if lastGood.Spec.Kind != "" {
			c.addRecordedDeclaration(lastGood.Namespace, &lastGood.Spec)
		}
	}
}

// addRecordedDeclaration adds a recorded declaration to desired. It skips kinds that only another version of Mainstay
// knows.
func (c *planner) addRecordedDeclaration(namespace string, spec *object.SourceSpec) {
	source := &object.Source{Spec: *spec}
	source.Namespace = namespace
	kind, key, ok := DeclaredObject(source)
	if !ok {
		return
	}
	declared, err := decodeDeclaration(kind, key.Namespace, spec.Declared, c.rules)
	if err != nil {
		c.problems = append(c.problems, object.Problem{
			Path:    spec.Path,
			Line:    spec.Line,
			Object:  objectName(kind, key),
			Message: fmt.Sprintf("cannot decode its recorded declaration: %T", err), // the error may quote a Secret
			Code:    object.CodeInternalError,
		})
		return
	}
	c.desired = append(c.desired, Desired{
		Object:   declared,
		Kind:     kind,
		Declared: spec.Declared,
		Keys:     spec.Keys,
		Path:     spec.Path,
		Line:     spec.Line,
	})
}

// restoreSources restores the saved Sources and deletes the saved copies.
func restoreSources(tx *state.Txn, scope object.Scope, preserved map[state.Key]bool) {
	for _, lastGood := range slices.Collect(tables.LastGoods(tx, scope)) {
		source, declared := state.Get[*object.Source](tx, state.KeyOf(lastGood))
		switch {
		case lastGood.Spec.Kind != "" && declared:
			previous := source.DeepCopy()
			previous.Annotations, previous.Spec = lastGood.Annotations, lastGood.Spec
			previous.Spec.PinsImages = previous.Spec.PinsImages || source.Spec.PinsImages
			tx.Update(previous)
		case lastGood.Spec.Kind != "":
			previous := &object.Source{Spec: lastGood.Spec}
			previous.Namespace, previous.Name = lastGood.Namespace, lastGood.Name
			previous.Annotations = lastGood.Annotations
			previous.Spec.PinsImages = previous.Spec.PinsImages || len(previous.Spec.Images) > 0
			tx.Create(previous)
		case declared && !preserved[state.KeyOf(lastGood)]:
			tx.Delete(source)
		}
		tx.Delete(lastGood)
	}
}
