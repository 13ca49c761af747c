package load

import (
	"fmt"
	"reflect"
	"strings"
	"sync"

	"github.com/mainstay-cluster/mainstay/gitsync/load/kustomize"
	"github.com/mainstay-cluster/mainstay/object"
)

// kustomization is the content of a kustomization file. All directories with the same content share it.
type kustomization struct {
	*kustomize.Kustomization // nil if there are problems
	text                     []byte
	value                    *value
	uses                     []kustomize.Use
	problems                 []object.Problem // without a Path
}

// parseKustomization parses a kustomization file. It returns nil if the file only has the name of one, but is empty or
// holds plain objects. It never panics.
func parseKustomization(data []byte) (k *kustomization) {
	var p problems
	k = &kustomization{value: &value{form: formObject, position: position{1, 1}}}
	defer func() {
		if reason := recover(); reason != nil {
			p.at(position{1, 1}, bug, reason)
			k.Kustomization, k.problems = nil, p.done()
		}
	}()
	text, ok := checkText(data, &p)
	if ok {
		k.text = text
		documents := parseYAML(text, &p)
		if len(documents) == 0 && len(p.list) == 0 || len(documents) > 0 && isPlain(documents[0]) {
			return nil
		}
		if len(documents) > 0 {
			k.value = documents[0]
		}
		if len(documents) > 1 {
			p.at(documents[1].position, "is a second document, and kustomize reads only the first of a kustomization")
		}
	}
	if len(p.list) == 0 {
		k.decode(&p)
	}
	explain(text, p.list)
	k.problems = p.done()
	return k
}

// isPlain reports whether a document is an ordinary Kubernetes object rather than a kustomization.
func isPlain(v *value) bool {
	group, _, _ := strings.Cut(textOf(v.get("apiVersion")), "/")
	return group != "kustomize.config.k8s.io" && v.get("metadata") != nil
}

// decode validates and decodes the kustomization. It checks the fields with this package's decoder first, because
// kustomize's errors have no positions.
func (k *kustomization) decode(p *problems) {
	d := decoder{kind: "Kustomization", anyCase: true, report: func(at position, _, shown, message string) {
		p.add(object.Problem{
			Line:    at.line,
			Column:  at.col,
			Field:   shown,
			Message: message,
		})
	}}
	d.decode(k.value, reflect.ValueOf(&kustomize.Kustomization{}).Elem())
	if len(p.list) > 0 {
		return
	}
	content, uses, refused, err := kustomize.Read(k.text)
	if err != nil {
		p.at(k.value.position, "cannot be read as a kustomization")
		return
	}
	for _, r := range refused {
		k.problem(p, r.Field, "%s", r.Message)
	}
	k.literals(p, "configMapGenerator")
	k.literals(p, "secretGenerator")
	k.Kustomization, k.uses = content, uses
}

// problem adds a problem with a field.
func (k *kustomization) problem(p *problems, field, format string, args ...any) {
	at := k.place(field)
	p.add(object.Problem{
		Line:    at.line,
		Column:  at.col,
		Field:   field,
		Message: fmt.Sprintf(format, args...),
	})
}

// place returns the position of a field's value.
func (k *kustomization) place(field string) position {
	v, at, complete := k.value.place(field)
	if complete {
		return v.position
	}
	return at
}

// literals reports the literals of a generator that kustomize would refuse. Kustomize's own message would show their
// values, which may be secret.
func (k *kustomization) literals(p *problems, field string) {
	generators := k.value.get(field)
	if generators == nil {
		return
	}
	for i, g := range generators.items {
		literals := g.get("literals")
		if literals == nil {
			continue
		}
		for j, literal := range literals.items {
			if strings.Index(literal.text, "=") < 1 {
				k.problem(p, fmt.Sprintf("%s[%d].literals[%d]", field, i, j), "must have the form KEY=VALUE")
			}
		}
	}
}

// kustomizations caches parsed kustomization files by content.
type kustomizations struct {
	mu    sync.Mutex
	known map[string]*kustomization // guarded by mu; nil for files that are not kustomizations
	bytes int                       // the total cost of the entries in known
}

// parse returns the kustomization in data, from the cache if possible. id identifies the content.
func (c *kustomizations) parse(id string, data []byte) *kustomization {
	c.mu.Lock()
	defer c.mu.Unlock()
	if k, ok := c.known[id]; ok {
		return k
	}
	k := parseKustomization(data)
	size := len(data) + entryBytes
	if c.known == nil || c.bytes+size > maxTreeBytes { // if it is full, forget everything
		c.known = make(map[string]*kustomization)
		c.bytes = 0
	}
	c.bytes += size
	c.known[id] = k
	return k
}

// get returns the cached result of parse for the content with this id, and whether there is one.
func (c *kustomizations) get(id string) (*kustomization, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	k, ok := c.known[id]
	return k, ok
}
