package inventory

import (
	"fmt"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
)

// The paths of the annotations that order workloads.
const (
	beforeField = "metadata.annotations[" + object.BeforeAnnotation + "]"
	afterField  = "metadata.annotations[" + object.AfterAnnotation + "]"
)

// orderedWorkload is a declared workload with its order.
type orderedWorkload struct {
	decode.Located
	step
	order  object.Order
	app    *application  // nil if it belongs to none
	member object.Member // its entry in app
}

func (w *orderedWorkload) name() string { return w.Kind.Kind + "/" + w.ID.Name }

func (w *orderedWorkload) isOrdered() bool { return slices.Contains(object.OrderedKinds(), w.ID.Kind) }

// isOrderedByNamespace reports whether the workload belongs to no application, and is not the hook of a release.
func (w *orderedWorkload) isOrderedByNamespace() bool {
	return w.app == nil || w.app.Spec.Kind == object.ChartKind && !w.member.Hook
}

// checkOrder reports workloads that name an undeclared workload, and workloads that wait for each other.
func (apps *applications) checkOrder(c *manifest.Compilation) {
	all := apps.workloads
	if !slices.ContainsFunc(all, func(w *orderedWorkload) bool { return len(w.order.Before)+len(w.order.After) > 0 }) {
		return // hooks and waves alone form no cycle
	}
	byName := map[string]*orderedWorkload{} // keyed by namespace/Kind/name
	byNamespace := map[string][]*orderedWorkload{}
	var steps []*step
	for _, w := range all {
		byName[w.ID.Namespace+"/"+w.name()] = w
		steps = append(steps, &w.step)
		if w.isOrderedByNamespace() {
			byNamespace[w.ID.Namespace] = append(byNamespace[w.ID.Namespace], w)
		}
	}
	for _, w := range all {
		addOrderTargets(c, w, byName)
	}
	for _, workloads := range byNamespace {
		orderHooks(workloads, func(a, b *orderedWorkload) bool { return a.order.Precedes(b.order) })
	}
	for _, app := range apps.all {
		orderHooks(app.workloads, func(a, b *orderedWorkload) bool { return app.Spec.Precedes(&a.member, &b.member) })
	}
	findCycles(steps, func(cycle []*edge) { reportCycle(c, cycle) })
}

// orderHooks adds the edges from and to each hook, and each Job with a wave.
func orderHooks(workloads []*orderedWorkload, precedes func(a, b *orderedWorkload) bool) {
	isHook := func(w *orderedWorkload) bool { return w.order.Staged || w.member.Hook }
	hooks := slices.DeleteFunc(slices.Clone(workloads), func(w *orderedWorkload) bool { return !isHook(w) })
	for _, w := range workloads {
		candidates := hooks
		if isHook(w) {
			candidates = workloads
		}
		for _, next := range candidates {
			if precedes(w, next) {
				w.precede(&next.step)
			}
		}
	}
}

// addOrderTargets adds the edges of a workload's BeforeAnnotation and AfterAnnotation.
func addOrderTargets(c *manifest.Compilation, w *orderedWorkload, byName map[string]*orderedWorkload) {
	find := func(target, field string) *orderedWorkload {
		kind, name, _ := strings.Cut(target, "/")
		valid := name != "" && !strings.Contains(name, "/") && slices.Contains(object.OrderedKinds(), kind)
		other := byName[w.ID.Namespace+"/"+target]
		if other == nil && valid && !c.Unparsed.MayDeclare(kind, name) { // validation reports bad targets
			const text = "%s %s is not declared in the repository: correct the name, or remove it from the list"
			id := decode.Identity{Kind: kind, Namespace: w.ID.Namespace, Name: name}
			c.RejectUndeclared(id, w.RawFieldProblem(object.CodeUndeclaredReference, field, text, kind, id.String()))
		}
		return other
	}
	for _, target := range w.order.Before {
		if next := find(target, beforeField); next != nil {
			w.precede(&next.step)
		}
	}
	for _, d := range w.order.Dependencies() {
		if previous := find(d.Target(), afterField); previous != nil {
			previous.precede(&w.step)
		}
	}
}

// annotationOrdering returns the annotation of w that puts it before next, or after previous. field is "" if there is
// none.
func (w *orderedWorkload) annotationOrdering(previous, next *orderedWorkload) (field string) {
	namesPrevious := func(d object.Dependency) bool { return d.Target() == previous.name() }
	switch {
	case next.ID.Namespace == w.ID.Namespace && slices.Contains(w.order.Before, next.name()):
		return beforeField
	case previous.ID.Namespace == w.ID.Namespace && slices.ContainsFunc(w.order.Dependencies(), namesPrevious):
		return afterField
	}
	return ""
}

// reportCycle describes a cycle, positioned at a workload whose annotation is part of the cycle. Such a workload always
// exists, since checkDependencies has broken all other cycles.
func reportCycle(c *manifest.Compilation, edges []*edge) {
	var cycle []*orderedWorkload
	for i := range edges {
		if w := edges[(i+len(edges)-1)%len(edges)].to.workload; w != nil {
			cycle = append(cycle, w)
		}
	}
	for i, first := range cycle {
		field := first.annotationOrdering(cycle[(i+len(cycle)-1)%len(cycle)], cycle[(i+1)%len(cycle)])
		if field == "" {
			continue
		}
		names := []string{display.Shorten(first.name())}
		for _, w := range slices.Concat(cycle[i+1:], cycle[:i]) {
			names = append(names, fmt.Sprintf("%s (%s)", display.Shorten(w.name()), w.Location()))
		}
		const text = "the order forms a cycle, so none of these would start: %s before %s; " +
			"remove an entry from this list, or change a hook or sync wave"
		p := first.RawFieldProblem(object.CodeConflict, field, text, strings.Join(names, " before "), names[0])
		p.Unverified = slices.ContainsFunc(cycle, func(w *orderedWorkload) bool { return w.Unverified })
		c.Reject(p)
		return
	}
}
