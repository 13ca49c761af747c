package kustomize

import (
	"fmt"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/cache"
	"github.com/mainstay-cluster/mainstay/manifest/limits"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/source/kustomize/library"
	"github.com/mainstay-cluster/mainstay/manifest/unmarshal"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// kustomization is the content of a kustomization file. All directories with the same content share it.
type kustomization struct {
	*library.Kustomization // nil if there are problems
	text                   []byte
	value                  *yamltree.Value
	uses                   []library.Use
	charts                 []library.Chart
	problems               []object.Problem // the problems found; their Path is not set
}

// parseKustomization parses a kustomization file. It returns nil if the file is named like a kustomization but is empty
// or holds plain objects. It never panics.
func parseKustomization(data []byte) (k *kustomization) {
	var p yamltree.Problems
	k = &kustomization{value: &yamltree.Value{Type: yamltree.Object, Position: yamltree.Start()}}
	defer func() {
		if reason := recover(); reason != nil {
			p.Addf(object.CodeInternalError, yamltree.Start(), source.BugMessage, reason)
			k.Kustomization, k.problems = nil, p.Finish()
		}
	}()
	text, ok := yamltree.CheckText(data, &p)
	if ok {
		k.text = text
		documents := yamltree.ParseYAML(text, &p)
		if len(documents) == 0 && len(p.List) == 0 || len(documents) > 0 && isPlain(documents[0]) {
			return nil
		}
		if len(documents) > 0 {
			k.value = documents[0]
		}
		if len(documents) > 1 {
			p.Addf(object.CodeInvalidKustomization, documents[1].Position,
				"is a second YAML document, but kustomize reads only the first one in a kustomization file")
		}
	}
	if len(p.List) == 0 {
		k.decode(&p)
	}
	yamltree.AddPasteHints(text, p.List)
	k.problems = p.Finish()
	return k
}

// isPlain reports whether a document is an ordinary Kubernetes object rather than a kustomization.
func isPlain(v *yamltree.Value) bool {
	group, _, _ := strings.Cut(yamltree.StringOf(v.Get("apiVersion")), "/")
	return group != "kustomize.config.k8s.io" && v.Get("metadata") != nil
}

// decode validates and decodes the kustomization. It checks the fields with our decoder first, because
// kustomize's errors have no positions.
func (k *kustomization) decode(p *yamltree.Problems) {
	if key, section := k.value.Find("sops"); section != nil {
		p.Addf(object.CodeInvalidKustomization, key.Position,
			"a kustomization cannot be encrypted: move its secret values to encrypted files that it lists")
		return
	}
	report := func(_ string, problem object.Problem) { // a chart's values may be null
		if !strings.Contains(problem.Field, "].valuesInline[") && !strings.Contains(problem.Field, "].valuesLocal[") {
			p.Add(problem)
		}
	}
	fields := unmarshal.Decoder{Kind: "Kustomization", IgnoreCase: true, Report: report}
	fields.Decode(k.value, &library.Kustomization{})
	if len(p.List) > 0 {
		return
	}
	content, uses, rejected, err := library.Read(k.text)
	if err != nil {
		p.Addf(object.CodeInvalidKustomization, k.value.Position, "cannot be read as a kustomization")
		return
	}
	charts, rejectedCharts := library.Charts(content)
	for _, r := range append(rejected, rejectedCharts...) {
		k.addProblem(p, r.Field, "%s", r.Message)
	}
	k.checkLiterals(p, "configMapGenerator")
	k.checkLiterals(p, "secretGenerator")
	k.Kustomization, k.uses = content, uses
	if len(rejectedCharts) == 0 {
		k.charts = charts
	}
}

// addProblem adds a problem with a field.
func (k *kustomization) addProblem(p *yamltree.Problems, field, format string, args ...any) {
	problem := k.positionOf(field).Problem(object.CodeInvalidKustomization, format, args...)
	problem.Field = field
	p.Add(problem)
}

// positionOf returns the position of a field's value.
func (k *kustomization) positionOf(field string) yamltree.Position {
	v, pos, complete := k.value.Lookup(field)
	if complete {
		return v.Position
	}
	return pos
}

// checkLiterals reports the literals of a generator that kustomize would reject. Kustomize's own message would show
// their values, which may be secret.
func (k *kustomization) checkLiterals(p *yamltree.Problems, field string) {
	for i, g := range yamltree.ListField(k.value, field) {
		for j, literal := range yamltree.ListField(g, "literals") {
			if strings.Index(literal.Text, "=") < 1 {
				k.addProblem(p, fmt.Sprintf("%s[%d].literals[%d]", field, i, j), "must have the form KEY=VALUE")
			}
		}
	}
}

// kustomizationCache caches parsed kustomization files by content. It has nil for files that are not kustomizations.
type kustomizationCache struct {
	cache.Map[string, *kustomization]
}

// parse returns the kustomization in data, from the cache if possible. id identifies the content.
func (c *kustomizationCache) parse(id string, data []byte) *kustomization {
	const entryBytes = 256 // the overhead of an entry, in addition to its text
	k, ok := c.Get(id)
	if !ok {
		k = parseKustomization(data)
		c.Put(id, k, len(data)+entryBytes, limits.TreeBytes/2)
	}
	return k
}
