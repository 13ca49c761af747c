package project

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// node is a value of a Compose file that knows where it comes from. Package compose-go works on plain maps, so each of
// its steps gets node.raw, and attach finds the origins of the result.
type node struct {
	scalar any              // nil for null, an object and a list
	fields map[string]*node // not nil for an object
	items  []*node          // not nil for a list

	place     source.Place   // of its key, or of the list item
	variables []source.Place // the lines of .env and env files that a scalar has text from
	short     string         // the short syntax that an object was written in
	isImplied bool           // a default that short syntax has added
}

func newObject(place source.Place) *node { return &node{fields: map[string]*node{}, place: place} }

// get returns the node below a path of fields, or nil. n may be nil.
func (n *node) get(names ...string) *node {
	for _, name := range names {
		n = n.fieldsOrNil()[name]
	}
	return n
}

// text returns a scalar as text. It returns "" for anything else, and for nil.
func (n *node) text() string {
	if n == nil || n.scalar == nil {
		return ""
	}
	return fmt.Sprint(n.scalar)
}

// names returns the sorted names of the fields. n may be nil.
func (n *node) names() []string { return slices.Sorted(maps.Keys(n.fieldsOrNil())) }

// list returns the items of a list, or a scalar as the only item. n may be nil.
func (n *node) list() []*node {
	switch {
	case n == nil:
		return nil
	case n.scalar != nil:
		return []*node{n}
	}
	return n.items
}

// entry returns a field, or the last item of a list that has the form NAME or NAME=VALUE. It returns nil if none does.
func (n *node) entry(name string) *node {
	for _, item := range slices.Backward(n.items) {
		if rest, ok := strings.CutPrefix(item.text(), name); ok && (rest == "" || rest[0] == '=' || rest[0] == ':') {
			return item
		}
	}
	return n.fields[name]
}

// find returns the node of a key, or else of its closest ancestor.
func (n *node) find(key Key) (found *node, isComplete bool) {
	for _, step := range key {
		next := n.fields[step]
		if i, err := strconv.Atoi(step); err == nil && i >= 0 && i < len(n.items) {
			next = n.items[i]
		} else if n.items != nil {
			next = n.entry(step)
		}
		if next == nil {
			return n, false
		}
		n = next
	}
	return n, true
}

// walk visits n and everything below it. visit must not keep the key.
func (n *node) walk(key Key, visit func(Key, *node)) {
	visit(key, n)
	for _, name := range n.names() {
		n.fields[name].walk(append(key, name), visit)
	}
	for i, item := range n.items {
		item.walk(append(key, strconv.Itoa(i)), visit)
	}
}

func (n *node) allVariables() (all []source.Place) {
	n.walk(nil, func(_ Key, below *node) { all = append(all, below.variables...) })
	return all
}

// raw returns a copy of n as compose-go takes it.
func (n *node) raw() any {
	switch {
	case n.fields != nil:
		fields := make(map[string]any, len(n.fields))
		for name, field := range n.fields {
			fields[name] = field.raw()
		}
		return fields
	case n.items != nil:
		items := make([]any, len(n.items))
		for i, item := range n.items {
			items[i] = item.raw()
		}
		return items
	}
	return n.scalar
}

// attach returns raw as a node. raw was made from sources, of which later ones take precedence.
func attach(raw any, key Key, sources []*node) *node {
	last := sources[len(sources)-1]
	n := &node{place: last.place, isImplied: last.isImplied}
	if list, ok := raw.([]any); ok && isPairs(key) {
		raw = pairsOf(list)
	}
	switch raw := raw.(type) {
	case map[string]any:
		n.fields, n.place = make(map[string]*node, len(raw)), sources[0].place
		n.short = cmp.Or(last.short, last.text())
		for name, field := range raw {
			n.fields[name] = attach(field, append(key, name), sourcesOfField(sources, name))
		}
	case []any:
		n.items = make([]*node, len(raw))
		sourceOf := sourcesOfItems(sources)
		for i, item := range raw {
			n.items[i] = attach(item, append(key, strconv.Itoa(i)), []*node{sourceOf(i, item)})
		}
	default:
		n.scalar, n.variables = raw, last.allVariables()
	}
	return n
}

// impliedFields are the defaults that compose-go adds when it expands short syntax.
var impliedFields = []string{"mode", "required", "create_host_path", "volume"}

func sourcesOfField(sources []*node, name string) (found []*node) {
	for _, s := range sources {
		if field := s.entry(name); field != nil {
			found = append(found, field)
		}
	}
	if len(found) > 0 {
		return found
	}
	whole := sources[len(sources)-1]
	isImplied := slices.Contains(impliedFields, name)
	return []*node{{place: whole.place, variables: whole.allVariables(), isImplied: isImplied}}
}

// sourcesOfItems returns a function that finds the source of a list item: the last equal item, or else the one with the
// same index.
func sourcesOfItems(sources []*node) func(i int, item any) *node {
	equal := map[string]*node{}
	for _, s := range sources {
		for _, item := range s.list() {
			equal[fmt.Sprint(item.raw())] = item
		}
	}
	last := sources[len(sources)-1]
	return func(i int, item any) *node {
		if i < len(last.items) && len(sources) == 1 && last.items[i].scalar == item && last.items[i].scalar != nil {
			return last.items[i]
		}
		if found := equal[fmt.Sprint(item)]; found != nil {
			return found
		}
		if i < len(last.items) {
			return last.items[i]
		}
		return last
	}
}

// isPairs reports whether a key is a map that may be written as a list of NAME=VALUE.
func isPairs(key Key) bool {
	return key.matches("*.*.labels") || key.matches("services.*.environment") || key.matches("services.*.sysctls") ||
		key.matches("services.*.annotations") || key.matches("services.*.deploy.labels")
}

func pairsOf(list []any) map[string]any {
	pairs := make(map[string]any, len(list))
	for _, item := range list {
		name, value, hasValue := strings.Cut(fmt.Sprint(item), "=")
		pairs[name] = nil
		if hasValue {
			pairs[name] = value
		}
	}
	return pairs
}

// tree returns n without its defaults, for Project.Tree.
func (n *node) tree() *yamltree.Value {
	v := &yamltree.Value{Position: n.place.Position, Text: cmp.Or(n.short, n.text()), Type: n.kind()}
	for _, name := range n.names() {
		if field := n.fields[name]; !field.isImplied {
			v.Keys = append(v.Keys, yamltree.Key{Name: name, Position: field.place.Position})
			v.Items = append(v.Items, field.tree())
		}
	}
	for _, item := range n.items {
		v.Items = append(v.Items, item.tree())
	}
	return v
}

func (n *node) kind() yamltree.Type {
	switch n.scalar.(type) {
	case string:
		return yamltree.String
	case bool:
		return yamltree.Bool
	case nil:
	default:
		return yamltree.Number
	}
	switch {
	case n.fields != nil:
		return yamltree.Object
	case n.items != nil:
		return yamltree.List
	}
	return yamltree.Null
}

// fieldsOrNil returns the fields of n, which may be nil.
func (n *node) fieldsOrNil() map[string]*node {
	if n == nil {
		return nil
	}
	return n.fields
}
