package kube

import (
	_ "embed"
	"flag"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/mainstay-cluster/mainstay/object"
)

var update = flag.Bool("update", false, "write docs/kinds.md")

const kindsDoc = "../../docs/kinds.md"

// intro is the start of docs/kinds.md: everything except the lists of fields.
//
//go:embed testdata/kinds_intro.txt
var intro string

// With -update, the test writes docs/kinds.md instead of only comparing it.
func TestKindsDocIsCurrent(t *testing.T) {
	got := kindsMarkdown()
	if *update {
		if err := os.WriteFile(kindsDoc, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(kindsDoc)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(string(want), got); diff != "" {
		t.Errorf("docs/kinds.md is out of date: run go test ./object/kube -update (-want +got):\n%s", diff)
	}
}

func kindsMarkdown() string {
	var b strings.Builder
	b.WriteString("<!-- Made by \"go test ./object/kube -update\" from files in that folder. Do not edit. -->\n")
	b.WriteString(intro)
	b.WriteString("| kind | apiVersion | short |\n|---|---|---|\n")
	for _, k := range supported() {
		name, short := k.Kind.Kind, strings.Join(k.Kind.ShortNames, ", ")
		fmt.Fprintf(&b, "| [%s](#%s) | `%s` | %s |\n", name, strings.ToLower(name), k.Kind.GroupVersion(), short)
	}
	for _, k := range supported() {
		fmt.Fprintf(&b, "\n## %s\n\n", k.Kind.Kind)
		table(&b, ownFields(k.Fields))
	}
	b.WriteString("\n## Metadata\n\n")
	table(&b, slices.DeleteFunc(supported()[0].Fields, func(f fieldLine) bool {
		return !strings.HasPrefix(f.Path, "metadata.")
	}))
	return b.String()
}

// claimSpec matches the spec of a claim within another object, up to its fields.
var claimSpec = regexp.MustCompile(`.*\.volumeClaimTemplates?(\[\])?\.spec\b`)

// ownFields leaves out metadata and the fields of Pods, which the page describes once for all kinds.
func ownFields(fields []fieldLine) (own []fieldLine) {
	once := func(path, note string) {
		if !slices.ContainsFunc(own, func(f fieldLine) bool { return f.Path == path }) {
			own = append(own, fieldLine{Path: path, Note: note})
		}
	}
	for _, f := range fields {
		claim := claimSpec.FindString(f.Path)
		switch {
		case strings.HasPrefix(f.Path, "metadata."), f.Path == "apiVersion", f.Path == "kind":
		case strings.HasPrefix(f.Path, "spec.jobTemplate.spec."):
			once("spec.jobTemplate.spec", "as `spec` of a [Job](#job)")
		case strings.HasPrefix(f.Path, "spec.template.spec."):
			once("spec.template.spec", "as `spec` of a [Pod](#pod)")
		case claim != "":
			once(claim, "as `spec` of a [PersistentVolumeClaim](#persistentvolumeclaim)")
		default:
			own = append(own, f)
		}
	}
	return own
}

func table(b *strings.Builder, fields []fieldLine) {
	if slices.ContainsFunc(fields, fieldLine.supported) {
		b.WriteString("| field | |\n|---|---|\n")
	}
	for _, f := range fields {
		if f.supported() {
			fmt.Fprintf(b, "| `%s` | %s |\n", f.Path, remark(f))
		}
	}
	ignoredFields(b, fields)
	refusedFields(b, fields)
}

func remark(f fieldLine) string {
	var parts []string
	if len(f.Values) > 0 {
		parts = append(parts, "`"+strings.Join(f.Values, "`, `")+"`")
	}
	if f.Note != "" {
		parts = append(parts, f.Note)
	}
	return strings.Join(parts, "; ")
}

func ignoredFields(b *strings.Builder, fields []fieldLine) {
	if !slices.ContainsFunc(fields, func(f fieldLine) bool { return f.Idle != nil }) {
		return
	}
	b.WriteString("\nIgnored, because it has no effect:\n\n")
	for _, f := range fields {
		if f.Idle == nil {
			continue
		}
		values := strings.Join(f.Idle, "`, `")
		if values != "" {
			values = ": " + values
		}
		fmt.Fprintf(b, "- `%s%s`", f.Path, values)
		if f.Note != "" {
			fmt.Fprintf(b, ": %s", f.Note)
		}
		b.WriteString("\n")
	}
}

func refusedFields(b *strings.Builder, fields []fieldLine) {
	if !slices.ContainsFunc(fields, func(f fieldLine) bool { return f.Refused != "" }) {
		return
	}
	b.WriteString("\nRefused, like everything that is not listed:\n\n")
	for _, f := range fields {
		if f.Refused != "" {
			fmt.Fprintf(b, "- `%s`: %s\n", f.Path, f.Refused)
		}
	}
}

// kindFields lists what fields.txt says about one kind.
type kindFields struct {
	Kind   object.Kind
	Fields []fieldLine
}

// fieldLine describes one field.
type fieldLine struct {
	Path    string   // [] marks a list
	Values  []string // the supported values; nil means any
	Idle    []string // the values that are ignored; empty but not nil means any
	Note    string
	Refused string // why the field rejects a commit; "" if it does not
}

// supported reports whether the field has an effect with at least one value.
func (f fieldLine) supported() bool { return f.Refused == "" && (f.Idle == nil || f.Values != nil) }

// supported lists the fields of each declarable kind, in the order of object.Kinds and of fields.txt.
func supported() []kindFields {
	var all []kindFields
	for _, k := range object.Kinds() {
		if tree := fieldTrees()[k.Kind]; tree != nil && k.Declarable {
			all = append(all, kindFields{Kind: k, Fields: tree.flatten("", nil)})
		}
	}
	return all
}

// flatten appends the fields below a node of fields.txt.
func (n *node) flatten(path string, fields []fieldLine) []fieldLine {
	if n.below == nil || n.refuse != "" {
		return append(fields, fieldLine{
			Path:    path,
			Values:  n.values,
			Idle:    n.idle,
			Note:    n.note,
			Refused: n.refuse,
		})
	}
	for _, key := range n.order {
		below := n.below[key]
		child := strings.TrimPrefix(path+"."+key, ".")
		if below.list {
			child += "[]"
		}
		fields = below.flatten(child, fields)
	}
	return fields
}
