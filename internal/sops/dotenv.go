package sops

import (
	"fmt"
	"strings"
)

// readDotenv, like sops, supports neither quotes nor "export". A value is the rest of its line; \n is a line break.
func readDotenv(text []byte) (*tree, error) {
	document := &node{kind: mapNode}
	offset := 0
	for i, line := range strings.Split(string(text), "\n") {
		n := &node{line: i + 1, column: 1, span: span{offset, offset + len(line)}}
		offset = n.end + len("\n")
		key, value, isEntry := strings.Cut(line, "=")
		switch {
		case strings.TrimSpace(line) == "":
			continue
		case line[0] == '#':
			n.kind, n.value = commentNode, comment(line[1:])
		case !isEntry:
			return nil, n.errorf(`expected NAME=VALUE or a comment: keep a value on one line, with \n for a line break`)
		case strings.HasPrefix(key, dotenvPrefix):
			n.key, n.value = key, unescapeDotenv(strings.TrimSuffix(value, "\r"))
		default:
			if strings.HasPrefix(value, ciphertextPrefix) { // Git may have converted the line endings.
				value = strings.TrimSuffix(value, "\r")
			}
			n.key, n.value = key, unescapeDotenv(value)
			n.column += len(key) + len("=")
			n.start += len(key) + len("=")
		}
		document.children = append(document.children, n)
	}
	return &tree{documents: []*node{document}}, nil
}

func escapeDotenv(value string) string   { return strings.ReplaceAll(value, "\n", `\n`) }
func unescapeDotenv(value string) string { return strings.ReplaceAll(value, `\n`, "\n") }

func writeDotenv(t *tree) []byte {
	out := []byte{}
	for _, n := range t.documents[0].children {
		if n.kind == commentNode {
			out = fmt.Appendf(out, "#%s\n", n.value)
		} else {
			out = fmt.Appendf(out, "%s=%s\n", n.key, escapeDotenv(fmt.Sprint(n.value)))
		}
	}
	return out
}

// A dotenv file stores sops.age[0].enc as sops_age__list_0__map_enc.
const (
	agePrefix    = "age__list_"
	mapSeparator = "__map_"
)

// unflattenMetadata returns the metadata as a map. Only the age keys become a list again: other keys stay flat.
func unflattenMetadata(entries []*node) *node {
	m := &node{kind: mapNode, key: metadataKey, line: entries[0].line, column: 1}
	list := &node{kind: listNode, key: "age"}
	items := map[string]*node{}
	for _, entry := range entries {
		entry.key = strings.TrimPrefix(entry.key, dotenvPrefix)
		rest, isAge := strings.CutPrefix(entry.key, agePrefix)
		if !isAge {
			m.children = append(m.children, entry)
			continue
		}
		var index string
		index, entry.key, _ = strings.Cut(rest, mapSeparator)
		if items[index] == nil {
			items[index] = &node{kind: mapNode, line: entry.line, column: 1}
			list.children = append(list.children, items[index])
		}
		items[index].children = append(items[index].children, entry)
	}
	m.set(list)
	return m
}

func flattenMetadata(m *node) []*node {
	var entries []*node
	for _, entry := range m.children {
		if entry.kind != listNode {
			entries = append(entries, &node{key: dotenvPrefix + entry.key, value: entry.value})
		}
		for i, item := range entry.children {
			for _, field := range item.children {
				key := fmt.Sprint(dotenvPrefix, agePrefix, i, mapSeparator, field.key)
				entries = append(entries, &node{key: key, value: field.value})
			}
		}
	}
	return entries
}
