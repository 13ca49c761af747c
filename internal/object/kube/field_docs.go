package kube

import (
	"regexp"
	"strings"
)

// FieldDoc is what the reference says about a field.
type FieldDoc struct {
	Description string   // "" if there is none
	Values      []string // nil if any value is supported
	IsListed    bool     // it is supported, and not a former name
}

var (
	pointerToPage = regexp.MustCompile(`(: |^)see \[[^\]]*\]\([^)]*\)(; )?`)
	markdownLink  = regexp.MustCompile(`\[([^\]]*)\]\([^)]*\)`)
)

// DocOf returns the documentation of a field of a kind, without links. The path has no list indexes.
func DocOf(kind string, path ...string) FieldDoc {
	n := fieldTrees()[kind]
	for _, key := range path {
		if n == nil {
			return FieldDoc{}
		}
		if n.children == nil {
			return FieldDoc{IsListed: true}
		}
		n = n.children[key]
	}
	if n == nil {
		return FieldDoc{}
	}
	text := markdownLink.ReplaceAllString(pointerToPage.ReplaceAllString(n.note, ""), "$1")
	if text != "" {
		text = strings.ToUpper(text[:1]) + text[1:] + "."
	}
	return FieldDoc{Description: text, Values: n.values, IsListed: !n.hidden && n.rejection == ""}
}
