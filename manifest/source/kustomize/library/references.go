package library

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"sigs.k8s.io/kustomize/kyaml/resid"
	"sigs.k8s.io/kustomize/kyaml/yaml"
)

// isReference reports whether kustomize may read the value of a key as the name or the namespace of another object.
// It covers the last steps of all paths in kustomize's built-in nameReference configuration.
func isReference(key string) bool {
	switch key {
	case "name", "namespace", "configMap", "secretRef", "service", "subjects", "resourceNames":
		return true
	}
	return strings.HasSuffix(key, "Name") || strings.HasSuffix(key, "-secret") || strings.HasSuffix(key, "-configmap")
}

// addMentions adds the references in the value of a key.
func addMentions(mentions map[string]bool, key string, value *yaml.Node) {
	if value.Kind == yaml.ScalarNode && isReference(key) {
		mentions[value.Value] = true
	}
	for i, item := range value.Content {
		if value.Kind != yaml.MappingNode {
			addMentions(mentions, key, item)
		} else if i%2 == 1 {
			addMentions(mentions, value.Content[i-1].Value, item)
		}
	}
}

// These scopes are not valid namespaces.
const (
	clusterScope = "(cluster)"
	anyScope     = "(any)"
)

// maxScopes is the number of namespaces above which a RoleBinding simply looks in all of them.
const maxScopes = 16

// scopedName is a name in the final namespace of an object, or in one of the other scopes.
type scopedName struct{ name, scope string }

// hashSuffix matches what kustomize appends to the names of generated objects.
var hashSuffix = regexp.MustCompile(`-[a-z0-9]{10}$`)

// linkNames makes each object need those to which it may refer, and those with which it may collide. Both kinds of
// edge come from its mentions, which include its own names.
func (g *graph) linkNames() {
	named, witnesses := g.setsByName(), g.witnesses()
	for _, o := range g.objects {
		for _, name := range o.names {
			o.mentions[hashSuffix.ReplaceAllString(name, "")] = true
		}
		scopes := o.visibleScopes()
		for name := range o.mentions {
			for _, scope := range scopes {
				for _, set := range []*node{named[scopedName{name, scope}], witnesses[scopedName{name, scope}]} {
					if set != nil {
						o.need(set)
					}
				}
			}
		}
	}
}

// setsByName returns a node for each name in each scope, which needs the objects that have had the name.
func (g *graph) setsByName() map[scopedName]*node {
	sets := map[scopedName]*node{}
	for _, o := range g.objects {
		for _, scope := range append(o.ownScopes(), anyScope) {
			for _, name := range o.names {
				// Kustomize may rewrite one field several times, so a reference also leads to the new name.
				set := g.set(sets, scopedName{name, scope})
				set.needs = append(set.needs, o.node, g.set(sets, scopedName{o.name(), scope}))
				if plain := hashSuffix.ReplaceAllString(name, ""); plain != name {
					g.set(sets, scopedName{plain, scope}).need(o.node)
				}
			}
		}
	}
	return sets
}

// witnesses returns a node for each written namespace in each scope, which needs enough of the objects with that
// namespace for one to remain. The namespace of a subject means the written one if any object had it, and the final
// one otherwise.
func (g *graph) witnesses() map[scopedName]*node {
	sets := map[scopedName]*node{}
	complete := map[scopedName]bool{}
	for _, o := range g.objects {
		for _, scope := range []string{o.ownScopes()[0], anyScope} {
			if key := (scopedName{o.writtenNamespace, scope}); !o.isClusterScoped && !complete[key] {
				g.set(sets, key).need(o.node)
				complete[key] = !o.mayVanish
			}
		}
	}
	return sets
}

func (g *graph) set(sets map[scopedName]*node, key scopedName) *node {
	if sets[key] == nil {
		sets[key] = g.add(nil, nil)
	}
	return sets[key]
}

// ownScopes returns the final namespace of an object first. The object of a chart does not move with the others, but
// may collide with one of them before they move.
func (o *object) ownScopes() []string {
	moved := cmp.Or(o.layerNamespace, o.writtenNamespace)
	switch {
	case o.isClusterScoped:
		return []string{clusterScope}
	case o.isFromChart:
		return []string{o.writtenNamespace, moved}
	}
	return []string{moved}
}

// visibleScopes returns the scopes in which kustomize looks for what an object refers to.
func (o *object) visibleScopes() []string {
	scopes := append(o.ownScopes(), clusterScope)
	if o.kind == "RoleBinding" { // also in the namespaces of its subjects
		for namespace := range o.mentions {
			scopes = append(scopes, cmp.Or(namespace, resid.DefaultNamespace))
		}
	}
	if o.isClusterScoped || len(scopes) > maxScopes {
		return []string{anyScope}
	}
	slices.Sort(scopes)
	return slices.Compact(scopes)
}
