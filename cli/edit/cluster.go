package edit

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// ClusterValue is a field of the Cluster, or an item of one of its lists.
type ClusterValue struct {
	Path    []string
	IsItem  bool
	YAML    string // one line is written as it is
	Comment string // for an item of one line
}

// AddTo adds the value to the text of a mainstay.yaml, and keeps all other bytes. It changes nothing if the list has
// the item, or if the field is set. comments explain the keys that are new.
func (v ClusterValue) AddTo(text []byte, comments map[string]string) ([]byte, error) {
	f := file{source.ClusterFile, text}
	cluster := f.cluster()
	if cluster == nil {
		return nil, errors.New("declares no valid Cluster: see `mainstay lint`")
	}
	if !v.isMissingIn(cluster) {
		return text, nil
	}
	value := v.value()
	parent, depth := cluster, 0
	for depth < len(v.Path)-1 && !isUnset(parent.Get(v.Path[depth])) {
		parent, depth = parent.Get(v.Path[depth]), depth+1
	}
	switch key, present := v.Path[depth], parent.Get(v.Path[depth]); {
	case present.IsEmptyObject():
		f = f.replaceFlow(present, value)
	case !isUnset(present):
		f, _ = f.appendTo(parent, key, value)
	default:
		if v.IsItem {
			value = list{value}
		}
		for _, name := range slices.Backward(v.Path[depth:]) {
			if comments[name] != "" && parent.Get(name) == nil {
				value = explained{value, comments[name]}
			}
			value = fields{{name, value}}
		}
		f, _ = f.add(parent, value.(fields)[0])
	}
	if edited := f.cluster(); edited == nil || v.isMissingIn(edited) {
		const format = "cannot be edited: add this to %s yourself: %s"
		return nil, fmt.Errorf(format, strings.Join(v.Path, "."), flow(valueOf(v.parse()), Scalar))
	}
	return f.text, nil
}

// RemoveFrom removes an item that AddTo has written on a line of its own.
func (v ClusterValue) RemoveFrom(text []byte) []byte {
	f := file{source.ClusterFile, text}
	items, _, depth := f.cluster().Follow(v.Path)
	if i := slices.IndexFunc(items.Items, v.equals); depth == len(v.Path) && i >= 0 && !f.isFlow(items) {
		start := f.offset(items.Items[i].Position)
		if end := f.lineEnd(start); f.has(start, v.YAML) {
			f = f.splice(f.lineStart(start), end+f.match(lineBreak, end), "")
		}
	}
	return f.text
}

func (f file) cluster() *yamltree.Value {
	for _, document := range f.documents() {
		if yamltree.StringOf(document.Get("kind")) == "Cluster" {
			return document
		}
	}
	return nil
}

func isUnset(v *yamltree.Value) bool { return v == nil || v.Type == yamltree.Null }

func (v ClusterValue) isMissingIn(cluster *yamltree.Value) bool {
	present, _, depth := cluster.Follow(v.Path)
	if v.IsItem && depth == len(v.Path) {
		return !slices.ContainsFunc(present.Items, v.equals)
	}
	return depth < len(v.Path) || isUnset(present) || present.IsEmptyObject()
}

func (v ClusterValue) parse() *yamltree.Value { return file{text: []byte(v.YAML)}.documents()[0] }

func (v ClusterValue) equals(other *yamltree.Value) bool {
	return reflect.DeepEqual(v.parse().Raw(), other.Raw())
}

func (v ClusterValue) value() any {
	switch {
	case strings.Contains(v.YAML, "\n"):
		return valueOf(v.parse())
	case v.Comment != "":
		return explained{literal(v.YAML), display.OneLine(v.Comment)}
	}
	return literal(v.YAML)
}

// valueOf converts parsed YAML to the value of a field.
func valueOf(v *yamltree.Value) any {
	var object fields
	var items list
	for i, item := range v.Items {
		if v.Type == yamltree.Object {
			object = append(object, field{v.Keys[i].Name, valueOf(item)})
		} else {
			items = append(items, valueOf(item))
		}
	}
	switch {
	case object != nil:
		return object
	case items != nil:
		return items
	case v.Type == yamltree.String:
		return v.Text
	}
	return literal(v.AppendJSON(nil))
}
