package library

import (
	"cmp"
	"maps"
	"slices"

	"sigs.k8s.io/kustomize/api/types"
	"sigs.k8s.io/kustomize/kyaml/resid"
	"sigs.k8s.io/yaml"
)

// Kustomize compares each object with all others whenever it adds, moves, sorts or refers to one. So a large
// kustomization is built in parts. Each part is the same kustomization with fewer entries: some nodes of its graph, and
// everything that they need. Parts may overlap.

// partSize is how many objects a part should add. At this size, the comparisons take about as long as setting up
// another part would.
const partSize = 64

// part is a list of nodes, in the order of the graph.
type part []*node

// divide returns parts that together have every node, and the number of pairs of objects in them. It fails as soon as
// that reaches maxPairs.
func (g *graph) divide(size, maxPairs int) (parts []part, pairs int, err error) {
	lastPart := make([]int, len(g.nodes)) // the number of the last part with each node, from 1
	for next := 0; next < len(g.nodes); {
		var p part
		fresh, repeated := 0, 0
		include := func(n *node) {
			if lastPart[n.index] == 0 {
				fresh += n.objects
			} else {
				repeated += n.objects
			}
			lastPart[n.index] = len(parts) + 1
			p = append(p, n)
		}
		for visited := 0; next < len(g.nodes) && fresh < max(size, repeated); next++ {
			if lastPart[next] == 0 && g.nodes[next].isEntry() {
				include(g.nodes[next])
			}
			for ; visited < len(p); visited++ {
				for _, n := range p[visited].needs {
					if lastPart[n.index] != len(parts)+1 {
						include(n)
					}
				}
			}
		}
		pairs += (fresh + repeated) * (fresh + repeated)
		if pairs >= maxPairs {
			return nil, 0, errUncertain
		}
		if len(p) > 0 {
			slices.SortFunc(p, func(a, b *node) int { return a.index - b.index })
			parts = append(parts, p)
		}
	}
	return parts, pairs, nil
}

func (n *node) isEntry() bool { return n.layer != nil }

// filesOf returns the files for building a part.
func (g *graph) filesOf(p part) (files, error) {
	edited := map[*layer]*Kustomization{}
	for _, n := range p {
		if n.self != nil {
			edited[n.self] = n.self.withoutEntries()
		}
		if n.isEntry() {
			n.addTo(edited[n.layer])
		}
	}
	f := g.files
	f.pieces, f.versions = g.pieces, map[string][][]byte{}
	for _, n := range p {
		if l := n.self; l != nil {
			text, err := yaml.Marshal(edited[l])
			if err != nil {
				return files{}, err
			}
			f.versions[l.file] = append(f.versions[l.file], text)
		}
	}
	return f, nil
}

// buildParts returns what a build of the whole kustomization in dir would. Objects that collide need each other, so
// two parts that have the same ID have the same object.
func (g *graph) buildParts(parts []part, dir string) ([]built, error) {
	byID := map[resid.ResId]built{}
	for _, p := range parts {
		f, err := g.filesOf(p)
		if err != nil {
			return nil, err
		}
		objects, err := run(f, dir)
		if err != nil {
			return nil, err
		}
		for _, o := range objects {
			byID[o.id] = o
		}
	}
	return slices.SortedFunc(maps.Values(byID), func(a, b built) int { return compareIDs(a.id, b.id) }), nil
}

// compareIDs orders objects as `kustomize build` does by default.
func compareIDs(a, b resid.ResId) int {
	if a.Gvk.Equals(b.Gvk) {
		key := func(id resid.ResId) string { return cmp.Or(id.Namespace, "~X") + "|" + id.Name }
		return cmp.Compare(key(a), key(b))
	}
	isReversed := a.Kind == types.NamespaceKind && b.Kind == types.NamespaceKind && (a.Group == "" || b.Group == "")
	if a.Gvk.IsLessThan(b.Gvk) != isReversed {
		return -1
	}
	return 1
}
