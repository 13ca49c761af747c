package setup

import (
	"bytes"
	"cmp"
	"errors"
	"io"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"
	sigsyaml "sigs.k8s.io/yaml"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/source"
)

// Setting is an entry of a list or a map in mainstay.yaml, or a whole field of spec.
type Setting struct {
	Field   string // its path below spec
	Key     string // "" for a list
	Value   string // text; for spec.skip, YAML
	Comment string

	isWholeField bool   // Value is the field's YAML
	label        string // if it is set, Value is the entry's YAML, and label stands for it in the summary
}

// fieldSetting returns the setting for a whole field of spec.
func fieldSetting(field string, value any) Setting {
	text, _ := sigsyaml.Marshal(value) // the values are plain data
	return Setting{Field: field, Value: string(text), isWholeField: true}
}

// fieldComments explain the fields that Merge adds.
var fieldComments = map[string]string{
	"repositoryURLs": "Applications that name one of these addresses are read from the same commit.",
	"charts":         "Each of these charts is installed in a namespace that is named after its directory.",
	"compose":        "Only these Compose files of the project are deployed. Later ones override earlier ones.",
	"follow":         "These submodules are deployed from the head of their branch.",
	"namespaces":     "The repository uses these namespaces, but does not declare them.",
	"storageClasses": "A volume of class local is a directory on one node. It is not replicated.",
	"ingressClasses": "The built-in routers serve these classes, on all addresses of the nodes.",
	"loadBalancer":   "Services of type LoadBalancer get these addresses. No other cluster may use them meanwhile.",
	"skip":           "These objects are not deployed.",
}

// Merge adds settings to the text of a mainstay.yaml, and returns those that were new. It keeps all values and
// comments, except the entries of spec.skip in replaced. If nothing is new, it returns text unchanged.
func Merge(text []byte, settings []Setting, replaced ...Setting) (merged []byte, added []Setting, err error) {
	var documents []*yaml.Node
	var cluster *yaml.Node
	for decoder := yaml.NewDecoder(bytes.NewReader(text)); ; {
		document := new(yaml.Node)
		if err := decoder.Decode(document); errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			return nil, nil, errors.New("is not valid YAML: `mainstay lint` shows where")
		}
		documents = append(documents, document)
		if kind := valueOf(document.Content[0], "kind"); kind != nil && kind.Value == "Cluster" {
			cluster = document.Content[0]
		}
	}
	if cluster == nil {
		return nil, nil, errors.New("declares no Cluster: rename the file, or add one")
	}
	for _, s := range replaced {
		if rules := valueOf(cmp.Or(valueOf(cluster, "spec"), cluster), "skip"); rules != nil {
			rules.Content = slices.DeleteFunc(rules.Content, func(n *yaml.Node) bool { return isEqual(n, s.entry()) })
		}
	}
	for _, s := range settings {
		if s.addTo(cluster) {
			added = append(added, s)
		}
	}
	if len(added) == 0 {
		return text, nil, nil
	}
	var out bytes.Buffer
	encoder := yaml.NewEncoder(&out)
	encoder.SetIndent(2)
	for _, document := range documents {
		err = errors.Join(err, encoder.Encode(document))
	}
	err = errors.Join(err, encoder.Close())
	return out.Bytes(), added, err
}

// addTo adds the setting to a Cluster, unless it is there or the field has another type.
func (s Setting) addTo(node *yaml.Node) bool {
	steps := strings.Split("spec."+s.Field, ".")
	parents := []*yaml.Node{node}
	for i, name := range steps {
		kind := yaml.MappingNode
		if i == len(steps)-1 && s.Key == "" && !s.isWholeField {
			kind = yaml.SequenceNode
		}
		child := valueOf(node, name)
		if child == nil {
			key := scalar(name)
			key.HeadComment = fieldComments[name]
			child = &yaml.Node{Kind: kind}
			node.Content = append(node.Content, key, child)
		}
		if child.Tag == "!!null" {
			child.Kind, child.Tag, child.Value = kind, "", ""
		}
		node = child
		if node.Kind != kind {
			return false
		}
		parents = append(parents, node)
	}
	entry := s.entry()
	entry.LineComment = display.OneLine(s.Comment)
	switch {
	case s.isWholeField && len(node.Content) > 0:
		return false
	case s.isWholeField:
		node.Content = entry.Content
	case s.Key != "" && valueOf(node, s.Key) == nil:
		node.Content = append(node.Content, scalar(s.Key), entry)
	case s.Key == "" && !slices.ContainsFunc(node.Content, func(n *yaml.Node) bool { return isEqual(n, entry) }):
		node.Content = append(node.Content, entry)
	default:
		return false
	}
	if s.Comment != "" {
		for _, parent := range parents {
			parent.Style &^= yaml.FlowStyle // it has no room for comments
		}
	}
	return true
}

func (s Setting) entry() *yaml.Node {
	var document yaml.Node
	isYAML := s.Field == "skip" || s.isWholeField || s.label != ""
	if isYAML && yaml.Unmarshal([]byte(s.Value), &document) == nil {
		return document.Content[0]
	}
	return scalar(s.Value)
}

// skipSetting returns the entry of spec.skip for an application or an object, or for a kind if id has no name.
func skipSetting(id source.ID, reason string) Setting {
	if id.Kind == object.ComposeKind { // it has its namespace's name
		id.Namespace = ""
	}
	isApplication := id.Name != "" && source.IsToolKind(id.Group, id.Kind)
	rule := &yaml.Node{Kind: yaml.MappingNode, Style: yaml.FlowStyle}
	keys := []string{"group", "kind", "namespace", "name"}
	for i, value := range []string{id.Group, id.Kind, id.Namespace, id.Name} {
		if value != "" && (keys[i] != "group" || !isApplication) {
			rule.Content = append(rule.Content, scalar(keys[i]), scalar(value))
		}
	}
	text, _ := yaml.Marshal(rule) // it has only texts
	return Setting{Field: "skip", Value: strings.TrimSpace(string(text)), Comment: reason}
}

// urlSetting returns the entry of spec.skip for a resource of a kustomization.
func urlSetting(url, reason string) Setting {
	return Setting{Field: "skip", Value: "{url: " + strconv.Quote(url) + "}", Comment: reason}
}

func scalar(text string) *yaml.Node {
	node := new(yaml.Node)
	_ = node.Encode(text) // this cannot fail; it quotes text such as "on"
	return node
}

func isEqual(a, b *yaml.Node) bool {
	return a.Value == b.Value && slices.EqualFunc(a.Content, b.Content, isEqual)
}

// valueOf returns the value of a key, or nil.
func valueOf(mapping *yaml.Node, key string) *yaml.Node {
	for i := 0; mapping.Kind == yaml.MappingNode && i+1 < len(mapping.Content); i += 2 {
		if mapping.Content[i].Value == key {
			return mapping.Content[i+1]
		}
	}
	return nil
}
