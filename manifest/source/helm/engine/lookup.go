package engine

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/source/helm/job"
)

// maxQueries limits the different objects and lists that one release looks up.
const maxQueries = 1000

// query is a call of lookup.
type query struct {
	source.Query
	template string // as Helm shows it
	isFound  bool
}

// lookup returns an object that the commit declares, or a list of them if name is "". An upgrade also finds the
// ConfigMaps and Secrets of the install.
func (g *generator) lookup(apiVersion, kind, namespace, name string) (map[string]any, error) {
	q := source.Query{APIVersion: apiVersion, Kind: kind, Namespace: namespace, Name: name}
	data := g.findInstalled(q)
	if i := slices.IndexFunc(g.found, func(f job.Found) bool { return f.Query == q }); i >= 0 {
		data = g.found[i].JSON
	}
	if !slices.ContainsFunc(g.queries, func(other query) bool { return other.Query == q }) {
		g.queries = append(g.queries, query{q, g.fullTemplate, data != nil})
	}
	if len(g.queries) > maxQueries {
		return nil, fmt.Errorf("the chart looks up more than %d objects", maxQueries)
	}
	found := map[string]any{}
	if data == nil {
		return found, nil
	}
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.UseNumber()
	if err := decoder.Decode(&found); err != nil {
		return nil, err
	}
	if metadata, ok := found["metadata"].(map[string]any); ok { // charts use it as a checksum
		sum := sha256.Sum256(data)
		metadata["resourceVersion"] = fmt.Sprint(binary.BigEndian.Uint32(sum[:]))
	}
	return withNumbers(found).(map[string]any), nil
}

// withNumbers converts numbers as Kubernetes' client does, so that templates can compare them.
func withNumbers(v any) any {
	switch v := v.(type) {
	case map[string]any:
		for key, item := range v {
			v[key] = withNumbers(item)
		}
	case []any:
		for i, item := range v {
			v[i] = withNumbers(item)
		}
	case json.Number:
		if n, err := v.Int64(); err == nil {
			return n
		}
		n, _ := v.Float64()
		return n
	}
	return v
}

// findInstalled returns a ConfigMap or a Secret of the install as the API would, or nil.
func (g *generator) findInstalled(q source.Query) []byte {
	i := slices.IndexFunc(g.installed, func(d document) bool { return d.matches(q, g.namespace) })
	if i < 0 || q.Kind != "ConfigMap" && q.Kind != "Secret" {
		return nil
	}
	d := g.installed[i]
	texts, _ := d.value["stringData"].(map[string]any)
	for _, key := range slices.Sorted(maps.Keys(texts)) {
		d.set(base64.StdEncoding.EncodeToString(fmt.Append(nil, texts[key])), "data", key)
	}
	return d.JSON
}

func (d document) matches(q source.Query, defaultNamespace string) bool {
	id := d.id()
	isInNamespace := q.Namespace == "" || q.Namespace == cmp.Or(id.namespace, defaultNamespace)
	return id.kind == q.Kind && id.name == q.Name && isInNamespace
}

func isOwnData(l source.Lookup) bool { return l.IsOwn && (l.Kind == "Secret" || l.Kind == "ConfigMap") }

// reportQueries sets Response.Lookups, and adds a note for each object that was not found.
func (r *renderer) reportQueries(g *generator, documents []document) {
	if r.IsTemplate {
		return
	}
	for _, q := range g.queries {
		isOwn := slices.ContainsFunc(documents, func(d document) bool { return d.matches(q.Query, r.Namespace) })
		r.Lookups = append(r.Lookups, source.Lookup{Query: q.Query, IsOwn: isOwn})
		if !q.isFound && !isOwn && documents != nil {
			text := "lookup finds no " + display.Shorten(q.String()) + ": it sees only what the commit declares"
			note := job.Problem{Code: object.CodeNoEffect, Message: display.Printable(text)}
			note.Template = r.files[q.template].Template
			r.Notes = append(r.Notes, note)
		}
	}
}
