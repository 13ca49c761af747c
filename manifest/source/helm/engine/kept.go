package engine

import (
	"encoding/base64"
	"fmt"
	"maps"
	"slices"

	"github.com/mainstay-cluster/mainstay/internal/jsontree"
	"github.com/mainstay-cluster/mainstay/internal/object/release"
)

// A chart may look up its own objects, to keep a password or to compute a checksum. In an install it finds none.

// followOwnLookups gives Pod templates the annotations that they have once the chart finds its objects. It also sets
// Document.Kept.
func (r *renderer) followOwnLookups(documents []document, g *generator) {
	if r.IsTemplate {
		return
	}
	for i := range documents {
		if d := &documents[i]; d.Secret != "" && !r.runsAt(*d, release.Upgrade) {
			d.Kept = slices.Sorted(maps.Keys(d.entries()))
		}
	}
	if !slices.ContainsFunc(r.Lookups, isOwnData) {
		return
	}
	after := byID(r.renderSettled(documents, g))
	for i := range documents {
		documents[i].takeAnnotations(after[documents[i].id()], g)
	}
	r.findKept(documents, g)
}

// renderSettled returns the documents of a chart that finds its own objects, or nil if it fails then.
func (r *renderer) renderSettled(installed []document, g *generator) []document {
	if r.settled == nil {
		r.settled, _ = r.render(g.forUpgrade(installed), r.asInstall(1))
	}
	return r.settled
}

// takeAnnotations replaces the annotations of a Pod template with those of another rendering. One that covers a
// generated value stays, because it already changes with the Secret.
func (d *document) takeAnnotations(other document, g *generator) {
	path := []string{"spec", "template", "metadata", "annotations"}
	annotations, _ := jsontree.At(other.value, path...).(map[string]any)
	for key, value := range annotations {
		own, text := d.text(append(path, key)...), fmt.Sprint(value)
		if _, isText := value.(string); isText && own != text && !g.hasGenerated(own) {
			d.set(text, append(path, key)...)
		}
	}
}

// hasGenerated reports whether a text has the result of a call, or its checksum.
func (g *generator) hasGenerated(text string) bool {
	for _, c := range g.calls {
		if slices.ContainsFunc(c.results, func(r *result) bool { return r.isIn(text) }) {
			return true
		}
	}
	return false
}

// findKept lets the chart find other values than its own, and records the entries that then get these.
func (r *renderer) findKept(documents []document, g *generator) {
	const other = "73920516" // valid as a number, too
	altered := slices.Clone(documents)
	for i := range altered {
		d := &altered[i]
		for key := range d.entries() {
			if d.Secret == "" {
				d.set(other, "data", key)
			} else {
				d.set(other, "stringData", key)
			}
		}
	}
	rendered, problem := r.render(g.forUpgrade(altered), r.asInstall(1))
	if problem != nil {
		return
	}
	after := byID(rendered)
	for i := range documents {
		d := &documents[i]
		next, isRendered := after[d.id()]
		found := next.entries()
		for _, key := range slices.Sorted(maps.Keys(d.entries())) {
			isKept := found[key] == other || !isRendered && d.Secret != "" && !d.isAdded
			if isKept && !slices.Contains(d.Kept, key) {
				d.Kept = append(d.Kept, key)
			}
		}
	}
}

// entries returns the decoded data of a ConfigMap or a Secret.
func (d document) entries() map[string]string {
	if d.Secret == "" && d.text("kind") != "ConfigMap" {
		return nil
	}
	entries := map[string]string{}
	for _, field := range []string{"data", "stringData"} {
		values, _ := d.value[field].(map[string]any)
		for key, v := range values {
			entries[key] = fmt.Sprint(v)
			decoded, err := base64.StdEncoding.DecodeString(entries[key])
			if err == nil && field == "data" && d.Secret != "" {
				entries[key] = string(decoded)
			}
		}
	}
	return entries
}
