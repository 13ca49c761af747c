package inventory

import (
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest"
	"github.com/mainstay-cluster/mainstay/manifest/source"
)

// checkDependencies checks the dependsOn of all applications, and records it in their Inventories.
func (apps *applications) checkDependencies(c *manifest.Compilation, t manifest.Decoded) {
	// An application with problems may declare the missing one.
	isComplete := !c.Unparsed.All && !slices.ContainsFunc(t.Rendered, func(r manifest.Rendered) bool {
		return r.Manifest != nil && len(r.Problems) > 0
	})
	var dependencies []*edge
	var steps []*step
	apps.root.orderChildren()
	for _, a := range apps.all {
		steps = append(steps, a.start, a.finish)
		a.orderChildren()
		if a.declared == nil || a.declared.Skipped != nil {
			continue // nothing has to wait for it, or for what it waits for
		}
		a.start.precede(a.finish)
		for _, d := range a.declared.DependsOn {
			if dependency := apps.byID[d.ID]; dependency != nil {
				e := dependency.finish.precede(a.start)
				e.dependent, e.dependency, e.at = a, dependency, d.At
				dependencies = append(dependencies, e)
			} else if isComplete && !c.Unparsed.MayDeclare(d.Kind, d.Name) {
				const text = "%s is not declared in the repository: correct the name, or remove it from the list"
				c.Reject(dependencyProblem(a, d.At, object.CodeUndeclaredReference, text, d.ID))
			}
		}
	}
	findCycles(steps, func(cycle []*edge) { breakCycle(c, cycle) })
	for _, e := range dependencies {
		if spec := &e.dependent.Spec; !e.removed && !slices.Contains(spec.DependsOn, e.dependency.ref()) {
			spec.DependsOn = append(spec.DependsOn, e.dependency.ref())
		}
	}
}

// orderChildren adds the edges between an application and what it deploys, and those of its sync waves.
func (a *application) orderChildren() {
	isRoot := a.Inventory == nil
	stages := map[object.Stage][]span{}
	for _, child := range a.children {
		if !isRoot {
			a.start.precede(child.start)
			child.finish.precede(a.finish)
		}
		if stage := (object.Stage{Wave: child.Spec.Wave}); child.Spec.HasWaves() {
			stages[stage] = append(stages[stage], span{child.start, child.finish})
		}
	}
	for _, w := range a.workloads {
		a.start.precede(&w.step)
		if !a.Spec.IsAwaited(&w.member) {
			continue
		}
		w.precede(a.finish)
		if !w.member.Hook {
			stages[w.member.Stage] = append(stages[w.member.Stage], span{&w.step, &w.step})
		}
	}
	if isRoot || a.Spec.HasWaves() {
		orderWaves(stages)
	}
}

// breakCycle removes one dependency from a cycle. If the cycle exists only because an application is not finished
// before those that it declares, that gives a note: Flux does not wait for them unless it is told to. Any other cycle
// is a problem.
func breakCycle(c *manifest.Compilation, cycle []*edge) {
	var dependencies []*edge
	for _, e := range cycle {
		if e.dependent == nil {
			continue
		}
		if !slices.ContainsFunc(cycle, func(other *edge) bool { return other.to == e.dependency.start }) {
			e.removed = true
			const text = "has no effect: %s contains this application, or one that waits for it"
			c.Note(dependencyProblem(e.dependent, e.at, object.CodeNoEffect, text, e.dependency.Title()))
			return
		}
		dependencies = append(dependencies, e)
	}
	slices.Reverse(dependencies)
	first := dependencies[0] // nesting and waves alone form no cycle
	first.removed = true
	names := []string{first.dependent.Title()}
	for _, e := range dependencies {
		names = append(names, e.dependency.Title())
	}
	if last := len(names) - 1; last > maxCycleNames {
		names = append(names[:maxCycleNames], "…", names[last])
	}
	const text = "the dependencies form a cycle, so none of these would start: %s; remove one of them"
	c.Reject(dependencyProblem(first.dependent, first.at, object.CodeConflict, text,
		strings.Join(names, " depends on ")))
}

// maxCycleNames is how many applications the problem of a cycle names.
const maxCycleNames = 10

func dependencyProblem(
	a *application, at source.Place, code object.ProblemCode, format string, args ...any,
) object.Problem {
	p := at.Problem(code, format, args...)
	p.Object, p.Field = a.declared.ID.String(), "spec.dependsOn"
	return p
}
