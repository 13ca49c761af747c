package overview

import (
	"bytes"
	"fmt"
	"strconv"
	"strings"

	yamlv3 "go.yaml.in/yaml/v3"
	"sigs.k8s.io/yaml"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/state"
)

// maxManifestLines limits how much of a manifest is shown.
const maxManifestLines = 2000

// Manifest is an object as YAML, with sorted keys and without comments.
type Manifest struct {
	Lines List[Line] `json:"lines"`
	// Commits describes the commits of Lines, as far as the user may know them.
	Commits map[string]Author `json:"commits,omitempty"`
}

// Line is one line of YAML.
type Line struct {
	Text   string `json:"text"`
	Commit string `json:"commit,omitempty"` // the commit that last changed it; "" if that is not known
}

// manifestOf returns an object as the active commit declares it, or nil. As for `kubectl diff`, the user must be
// allowed to get the object.
//
// Values that are encrypted in Git, or whose names suggest a secret, are redacted. A copy of a Secret's value is
// not: the user can get it from the API, so redacting it would reveal that it equals the Secret.
func manifestOf(o *Objects, obj object.Object) *Manifest {
	kind := object.KindOf(obj)
	key := state.Key{Namespace: obj.GetNamespace(), Name: object.SourceName(kind, obj.GetName())}
	source, ok := state.Get[*object.Source](o.View, key)
	if !ok || len(source.Spec.Declared) == 0 || !o.Allows("get", kind.Group, kind.Resource, key.Namespace) {
		return nil
	}
	declared := plan.HideInManifest(source.Spec.Declared, plan.EncryptedFields(source))
	return yamlOf(declared, func(doc *document) map[string]Author {
		if _, seesSource := o.sourceOf(obj); !seesSource {
			return nil
		}
		return blame(o, doc, kind, source)
	})
}

// yamlOf converts an object's JSON, and redacts the values whose names suggest a secret.
func yamlOf(encoded []byte, addCommits func(*document) map[string]Author) *Manifest {
	doc, err := parseManifest(plan.HideBySecretName(encoded))
	if err != nil {
		return &Manifest{Lines: firstOf([]Line{{Text: "# this manifest cannot be shown as YAML"}}, 1)}
	}
	m := &Manifest{Commits: addCommits(doc)}
	m.Lines = firstOf(doc.lines, maxManifestLines)
	return m
}

// document is a manifest as YAML.
type document struct {
	lines []Line
	root  *yamlv3.Node
}

func parseManifest(declared []byte) (*document, error) {
	text, err := yaml.JSONToYAML(declared)
	if err != nil {
		return nil, fmt.Errorf("convert the manifest: %w", err)
	}
	var parsed yamlv3.Node
	if err := yamlv3.Unmarshal(text, &parsed); err != nil {
		return nil, fmt.Errorf("parse the manifest: %w", err)
	}
	doc := &document{root: parsed.Content[0]}
	for line := range bytes.Lines(text) {
		doc.lines = append(doc.lines, Line{Text: strings.TrimSuffix(string(line), "\n")})
	}
	return doc, nil
}

// linesOf returns the lines of a field, whose path is written as in fielddiff.Change. It returns nil if the manifest
// does not have the field.
func (d *document) linesOf(path string) []Line {
	node, first, end := d.root, 1, len(d.lines)+1
	for path != "" {
		i, rest, ok := childAt(node, path)
		if !ok {
			return nil
		}
		first = node.Content[i].Line
		if node.Kind == yamlv3.MappingNode {
			i++ // from the key to its value
		}
		if i+1 < len(node.Content) {
			end = node.Content[i+1].Line
		}
		node, path = node.Content[i], rest
	}
	end = min(end, len(d.lines)+1) // YAML has more line breaks than "\n"
	return d.lines[min(first, end)-1 : end-1]
}

// childAt returns the index of the key or item with which a path begins, and the rest of the path.
func childAt(node *yamlv3.Node, path string) (index int, rest string, ok bool) {
	var name string
	if inner, bracketed := strings.CutPrefix(path, "["); bracketed {
		name, rest, _ = strings.Cut(inner, "]")
	} else {
		path = strings.TrimPrefix(path, ".")
		end := strings.IndexAny(path+".", ".[")
		name, rest = path[:end], path[end:]
	}
	for i, child := range node.Content {
		isKey := node.Kind == yamlv3.MappingNode && i%2 == 0 && child.Value == name
		isItem := node.Kind == yamlv3.SequenceNode && (strconv.Itoa(i) == name || hasMergeKey(child, name))
		if isKey || isItem {
			return i, rest, true
		}
	}
	return 0, "", false
}

// hasMergeKey reports whether a list item is the one that an id such as name=web stands for.
func hasMergeKey(item *yamlv3.Node, id string) bool {
	for i := 0; item.Kind == yamlv3.MappingNode && i+1 < len(item.Content); i += 2 {
		if item.Content[i].Value+"="+item.Content[i+1].Value == id {
			return true
		}
	}
	return false
}
