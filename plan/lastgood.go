package plan

import (
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// Keep saves the previous declaration of each object that the plan changes, so that Return can restore it. A
// declaration that is already saved is older and is not overwritten.
func (p *Plan) Keep(tx *state.Txn) {
	for i := range p.Changes {
		c := &p.Changes[i]
		if c.Source == nil && !c.Undeclared {
			continue
		}
		kept := &object.LastGood{}
		key := sourceKey(c.Kind, c.Key)
		kept.Namespace, kept.Name = key.Namespace, key.Name
		if c.OldSource != nil {
			kept.Annotations, kept.Spec = c.OldSource.Annotations, c.OldSource.Spec
		}
		if _, known := state.Get[*object.LastGood](tx, key); !known {
			tx.Create(kept)
		}
	}
}

// Forget deletes what Keep has stored.
func Forget(tx *state.Txn) {
	for _, kept := range slices.Collect(state.List[*object.LastGood](tx, "")) {
		tx.Delete(kept)
	}
}

// Return restores the declarations from before the first plan that Keep saved. It needs only the store, not the
// repository. If there are problems, it writes nothing.
func Return(tx *state.Txn, rules Rules, now time.Time) (Counts, []object.Problem) {
	c := &computation{rules: rules, r: tx, returning: true}
	c.declareFormer()
	if len(c.problems) > 0 {
		return Counts{}, c.problems
	}
	p, problems := c.compute()
	if len(problems) > 0 {
		return Counts{}, problems
	}
	for i := range p.Changes {
		p.Changes[i].writeObject(tx, now)
	}
	returnSources(tx)
	return p.Counts, nil
}

// declareFormer fills desired from the Sources, using the saved declaration for each object that has changed since.
func (c *computation) declareFormer() {
	for source := range state.List[*object.Source](c.r, "") {
		if _, changed := state.Get[*object.LastGood](c.r, state.KeyOf(source)); !changed {
			c.declare(source.Namespace, &source.Spec)
		}
	}
	for kept := range state.List[*object.LastGood](c.r, "") {
		if kept.Spec.Kind != "" {
			c.declare(kept.Namespace, &kept.Spec)
		}
	}
}

// declare adds a recorded declaration to desired. It leaves out kinds that only another version of Mainstay knows.
func (c *computation) declare(namespace string, spec *object.SourceSpec) {
	source := &object.Source{Spec: *spec}
	source.Namespace = namespace
	kind, key, ok := Declares(source)
	if !ok {
		return
	}
	declared := kind.New()
	if err := json.Unmarshal(spec.Declared, declared); err != nil {
		c.problems = append(c.problems, object.Problem{
			Path:    spec.Path,
			Line:    spec.Line,
			Object:  describe(kind, key),
			Message: fmt.Sprintf("what is recorded of it cannot be read: %T", err), // the error may quote a Secret
		})
		return
	}
	declared.SetNamespace(key.Namespace)
	c.rules.Default(declared)
	c.desired = append(c.desired, Desired{
		Object:   declared,
		Kind:     kind,
		Declared: spec.Declared,
		Path:     spec.Path,
		Line:     spec.Line,
	})
}

// returnSources restores the saved Sources and deletes the saved copies.
func returnSources(tx *state.Txn) {
	for _, kept := range slices.Collect(state.List[*object.LastGood](tx, "")) {
		source, declared := state.Get[*object.Source](tx, state.KeyOf(kept))
		switch {
		case kept.Spec.Kind != "" && declared:
			former := source.DeepCopy()
			former.Annotations, former.Spec = kept.Annotations, kept.Spec
			tx.Update(former)
		case kept.Spec.Kind != "":
			former := &object.Source{Spec: kept.Spec}
			former.Namespace, former.Name, former.Annotations = kept.Namespace, kept.Name, kept.Annotations
			tx.Create(former)
		case declared:
			tx.Delete(source)
		}
		tx.Delete(kept)
	}
}
