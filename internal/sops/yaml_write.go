package sops

import (
	"bytes"
	"errors"
	"strings"
	"unicode"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"
)

// errWriteYAML replaces the library's errors, which may quote a value.
var errWriteYAML = errors.New("the file has a value or comment that cannot be written as YAML")

func writeYAML(t *tree) ([]byte, error) {
	var out bytes.Buffer
	encoder := yaml.NewEncoder(&out)
	encoder.SetIndent(len(t.indent))
	for _, document := range t.documents {
		root, err := toYAML(document)
		if err != nil || encoder.Encode(root) != nil {
			return nil, errWriteYAML
		}
	}
	if encoder.Close() != nil {
		return nil, errWriteYAML
	}
	return out.Bytes(), nil
}

func toYAML(n *node) (*yaml.Node, error) {
	if n.kind == scalarNode {
		return scalarToYAML(n.value)
	}
	out := &yaml.Node{Kind: yaml.SequenceNode}
	if n.kind == mapNode {
		out.Kind = yaml.MappingNode
	}
	var above, inline []string
	var last *yaml.Node // the last key or item
	for _, child := range n.children {
		switch {
		case child.kind == commentNode && child.inline:
			inline = append(inline, "#"+child.text())
			continue
		case child.kind == commentNode:
			above = append(above, "#"+child.text())
			continue
		}
		value, err := toYAML(child)
		if err != nil {
			return nil, err
		}
		last = value
		if n.kind == mapNode {
			if last, err = scalarToYAML(child.key); err != nil {
				return nil, err
			}
			if child.key == "<<" { // the library would quote it, and so end the merge
				last.Tag, last.Style = "!!merge", yaml.TaggedStyle
			}
			out.Content = append(out.Content, last)
		}
		out.Content = append(out.Content, value)
		last.HeadComment = strings.Join(above, "\n")
		value.LineComment += strings.Join(inline, "\n")
		above, inline = nil, nil
	}
	if last == nil {
		out.LineComment = strings.Join(above, "\n")
	} else {
		last.FootComment = strings.Join(above, "\n")
	}
	return out, nil
}

func scalarToYAML(value any) (*yaml.Node, error) {
	out := &yaml.Node{}
	if s, ok := value.(string); ok && utf8.ValidString(s) && needsQuotes(s) {
		return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: s, Style: yaml.DoubleQuotedStyle}, nil
	}
	return out, out.Encode(value)
}

// needsQuotes reports whether the library might write s as a block scalar that does not parse back to s.
func needsQuotes(s string) bool {
	first, _ := utf8.DecodeRuneInString(s)
	return unicode.IsSpace(first) && strings.Contains(s, "\n") || strings.ContainsAny(s, "\u0085\u2028\u2029")
}
