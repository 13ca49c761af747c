package sops

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
)

func looksLikeJSON(text []byte) bool {
	return bytes.HasPrefix(bytes.TrimLeft(text, whitespace), []byte("{"))
}

// hasJSONMetadata also reports true for a damaged file, so that it is not mistaken for a plain one.
func hasJSONMetadata(text []byte) bool {
	var entries map[string]json.RawMessage
	return bytes.Contains(text, []byte(`"sops"`)) &&
		(json.Unmarshal(text, &entries) != nil || entries[metadataKey] != nil)
}

type jsonReader struct {
	*json.Decoder
	text            []byte
	offset          int // of the last node
	line, lineStart int // at that offset
}

func readJSON(text []byte) (*tree, error) {
	r := jsonReader{Decoder: json.NewDecoder(bytes.NewReader(text)), text: text, line: 1}
	r.UseNumber()
	if syntax, ok := errors.AsType[*json.SyntaxError](json.Unmarshal(text, new(json.RawMessage))); ok {
		return nil, r.nodeAt(max(int(syntax.Offset)-1, 0)).errorf("invalid JSON") // The reason would quote the text.
	}
	document, err := r.read(0)
	if err != nil {
		return nil, err
	}
	if document.kind != mapNode {
		return nil, document.errorf("the file must hold a JSON object")
	}
	t := &tree{documents: []*node{document}, indent: "\t"}
	if _, rest, ok := bytes.Cut(text, []byte("{\n ")); ok {
		t.indent = strings.Repeat(" ", min(1+len(rest)-len(bytes.TrimLeft(rest, " ")), maxIndent))
	}
	return t, nil
}

func (r *jsonReader) nodeAt(offset int) *node {
	for ; r.offset < offset; r.offset++ {
		if r.text[r.offset] == '\n' {
			r.line, r.lineStart = r.line+1, r.offset+1
		}
	}
	return &node{line: r.line, column: offset - r.lineStart + 1, span: span{start: offset}}
}

func (r *jsonReader) read(depth int) (*node, error) {
	n := r.nodeAt(len(r.text) - len(bytes.TrimLeft(r.text[r.InputOffset():], whitespace+",:")))
	if depth > maxDepth {
		return nil, n.errorf("values are nested more than %d deep", maxDepth)
	}
	token, err := r.Token()
	if err != nil {
		return nil, n.errorf("invalid JSON")
	}
	switch token := token.(type) {
	case json.Delim:
		n.kind = listNode
		if token == '{' {
			n.kind = mapNode
		}
		if err := r.readChildren(n, depth+1); err != nil {
			return nil, err
		}
	case json.Number:
		if n.value, err = strconv.Atoi(token.String()); err != nil {
			if n.value, err = token.Float64(); err != nil {
				return nil, n.errorf("the number is too large: put it in quotes")
			}
		}
	default:
		n.value = token
	}
	n.end = int(r.InputOffset())
	return n, nil
}

func (r *jsonReader) readChildren(n *node, depth int) error {
	for r.More() {
		child, err := r.read(depth)
		if err != nil {
			return err
		}
		if key := child; n.kind == mapNode {
			if child, err = r.read(depth); err != nil {
				return err
			}
			child.key = key.text()
			if depth == 1 && child.key == metadataKey {
				child.start = key.start
			}
		}
		n.children = append(n.children, child)
	}
	if _, err := r.Token(); err != nil {
		return n.errorf("invalid JSON")
	}
	return nil
}

func writeJSON(t *tree) ([]byte, error) {
	var out bytes.Buffer
	if err := json.Indent(&out, appendJSON(nil, t.documents[0]), "", t.indent); err != nil {
		return nil, fmt.Errorf("write JSON: %w", err)
	}
	return append(out.Bytes(), '\n'), nil
}

func appendJSON(out []byte, n *node) []byte {
	if n.kind == scalarNode {
		return appendJSONScalar(out, n.value)
	}
	brackets := "[]"
	if n.kind == mapNode {
		brackets = "{}"
	}
	out = append(out, brackets[0])
	for _, child := range n.children {
		if child.kind == commentNode {
			continue
		}
		if n.kind == mapNode {
			out = append(appendJSONScalar(out, child.key), ':')
		}
		out = append(appendJSON(out, child), ',')
	}
	return append(bytes.TrimSuffix(out, []byte(",")), brackets[1])
}

func appendJSONScalar(out []byte, value any) []byte {
	text, err := json.Marshal(value)
	if err != nil { // JSON has no infinity and no NaN
		return strconv.AppendQuote(out, fmt.Sprint(value))
	}
	return append(out, text...)
}
