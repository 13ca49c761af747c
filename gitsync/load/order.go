package load

import (
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/object"
)

const beforeField = "metadata.annotations[" + object.BeforeAnnotation + "]"

// nameHook gives an Argo CD hook Job that has only a generateName the name that this prefix suggests. Argo CD needs a
// new name for each run, whereas Mainstay replaces the Job.
func nameHook(kind object.Kind, v *value) *value {
	meta := v.get("metadata")
	prefix := meta.get("generateName")
	isHook := kind.Kind == "Job" && meta.get("annotations").get(object.ArgoHook) != nil
	if !isHook || textOf(prefix) == "" || meta.get("name") != nil {
		return v
	}
	meta = cloneOf(meta)
	meta.remove("generateName")
	meta.set("name", &value{form: formText, text: strings.TrimRight(prefix.text, "-."), position: prefix.position})
	v = cloneOf(v)
	v.set("metadata", meta)
	return v
}

// ordered is a declared workload with its order.
type ordered struct {
	located
	order object.Order
}

// orderGraph holds the workloads of one namespace. An edge leads from a workload to each one that waits for it.
type orderGraph struct {
	all, staged []*ordered
	byName      map[string]*ordered // by Kind/name
	finished    map[*ordered]bool   // false while the search is below a workload, true afterwards
	path        []*ordered
}

// order reports Jobs that name an undeclared workload, and workloads that wait for each other.
func (c *cross) order(all []located, missed *unread) {
	graphs := map[string]*orderGraph{}
	for _, d := range all {
		if d.Kind.Kind == "Job" && d.Object.GetAnnotations()[object.BeforeAnnotation] != "" {
			graphs[d.id.namespace] = &orderGraph{byName: map[string]*ordered{}, finished: map[*ordered]bool{}}
		}
	}
	for _, d := range all {
		if g := graphs[d.id.namespace]; g != nil && slices.Contains(object.OrderedKinds(), d.Kind.Kind) {
			g.add(&ordered{d, object.OrderOf(d.Object)})
		}
	}
	for _, g := range graphs {
		for _, w := range g.all {
			c.targets(g, w, missed)
			c.circles(g, w)
		}
	}
}

func (g *orderGraph) add(w *ordered) {
	g.all = append(g.all, w)
	g.byName[w.name()] = w
	if w.order.Staged {
		g.staged = append(g.staged, w)
	}
}

func (w *ordered) name() string { return w.Kind.Kind + "/" + w.id.name }

func (c *cross) targets(g *orderGraph, job *ordered, missed *unread) {
	for _, target := range job.order.Before {
		kind, name, _ := strings.Cut(target, "/")
		valid := name != "" && !strings.Contains(name, "/") && slices.Contains(object.OrderedKinds(), kind)
		if valid && g.byName[target] == nil && !missed.mayDeclare(kind, name) { // validation reports invalid ones
			const text = "%s %s is not declared in the repository: correct the name, or remove it from the list"
			id := identity{kind: kind, namespace: job.id.namespace, name: name}
			c.add(job.problem(job.facts.before, beforeField, text, kind, id.shown()))
		}
	}
}

// circles searches depth first from a workload, and reports the circles that it finds.
func (c *cross) circles(g *orderGraph, w *ordered) {
	finished, seen := g.finished[w]
	if seen {
		if !finished {
			c.add(circleProblem(g.path[slices.Index(g.path, w):]))
		}
		return
	}
	g.finished[w] = false
	g.path = append(g.path, w)
	for _, next := range g.later(w) {
		c.circles(g, next)
	}
	g.path = g.path[:len(g.path)-1]
	g.finished[w] = true
}

// later returns the workloads that wait for w.
func (g *orderGraph) later(w *ordered) (later []*ordered) {
	for _, target := range w.order.Before {
		if next := g.byName[target]; next != nil {
			later = append(later, next)
		}
	}
	candidates := g.staged
	if w.order.Staged {
		candidates = g.all
	}
	for _, next := range candidates {
		if w.order.Precedes(next.order) {
			later = append(later, next)
		}
	}
	return later
}

// circleProblem describes a circle, at a Job whose annotation is part of it. There always is one, since hooks and waves
// alone cannot form a circle.
func circleProblem(circle []*ordered) object.Problem {
	first := 0
	for !slices.Contains(circle[first].order.Before, circle[(first+1)%len(circle)].name()) {
		first++
	}
	job := circle[first]
	names := []string{object.Shorten(job.name())}
	for _, w := range slices.Concat(circle[first+1:], circle[:first]) {
		names = append(names, object.Shorten(w.name())+" ("+w.place()+")")
	}
	const text = "the order forms a circle, so none of these would start: %s before %s; " +
		"remove an entry from this list, or change a hook or sync wave"
	return job.problem(job.facts.before, beforeField, text, strings.Join(names, " before "), names[0])
}
