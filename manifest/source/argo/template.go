package argo

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/cache"
	"github.com/mainstay-cluster/mainstay/manifest/child"
	"github.com/mainstay-cluster/mainstay/manifest/filetree"
	"github.com/mainstay-cluster/mainstay/manifest/gotemplate"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// maxCachedBytes limits each generation of Templates. A thousand applications take about a fifth of it.
const maxCachedBytes = 2 << 20

// Templates caches the results of Go templates, so that an unchanged ApplicationSet needs no child process. The zero
// value is ready to use, and it is safe for concurrent use.
type Templates struct {
	outputs cache.Map[string, [][]byte] // by a digest of the requests
}

func (t *Templates) render(ctx context.Context, program string, requests []gotemplate.Request) ([][]byte, error) {
	encoded, _ := json.Marshal(requests) // they hold only JSON values
	key := filetree.ContentID(encoded)
	if outputs, ok := t.outputs.Get(key); ok {
		return outputs, nil
	}
	outputs, err := gotemplate.InChild(cmp.Or(program, child.Self))(ctx, requests)
	if err != nil {
		return nil, err
	}
	size := len(key)
	for _, output := range outputs {
		size += len(output) + 24 // with its slice header
	}
	t.outputs.Put(key, outputs, size, maxCachedBytes)
	return outputs, nil
}

// parameters are what a generator yields for one Application. They are nested for Go templates, and otherwise flat,
// with keys such as path.basename.
type parameters = map[string]any

// placeholder matches a parameter in a template that is not a Go template.
var placeholder = regexp.MustCompile(`\{\{\s*([^{}]*?)\s*\}\}`)

// render returns a copy of v for each set of parameters, with the templates in its strings and keys replaced.
func (g *generation) render(ctx context.Context, v *yamltree.Value, sets []parameters) ([]*yamltree.Value, error) {
	if err := g.charge(renderCost(v, sets)); err != nil {
		return nil, err
	}
	rendered := make([]*yamltree.Value, len(sets))
	if !g.spec.GoTemplate {
		for i, set := range sets {
			rendered[i] = mapStrings(v, func(text string) string { return replaceParameters(text, set) })
		}
		return rendered, nil
	}
	outputs, err := g.runTemplates(ctx, v, sets)
	if err != nil {
		return nil, err
	}
	for _, output := range outputs {
		if err := g.charge(int64(len(output))); err != nil {
			return nil, err
		}
	}
	for i := range sets {
		rendered[i] = mapStrings(v, func(text string) string {
			if !gotemplate.IsLiteral(text) {
				text, outputs = string(outputs[0]), outputs[1:]
			}
			return text
		})
	}
	return rendered, nil
}

// replaceParameters leaves unknown parameters as they are, like Argo CD.
func replaceParameters(text string, set parameters) string {
	return placeholder.ReplaceAllStringFunc(text, func(found string) string {
		if value, ok := set[parameterName(found)]; ok {
			return fmt.Sprint(value)
		}
		return found
	})
}

// runTemplates returns the output of each Go template in v for each set of parameters, in the order of mapStrings.
func (g *generation) runTemplates(ctx context.Context, v *yamltree.Value, sets []parameters) ([][]byte, error) {
	var templates []gotemplate.Template
	mapStrings(v, func(text string) string {
		if !gotemplate.IsLiteral(text) {
			templates = append(templates, gotemplate.Template{Name: text, Text: text})
		}
		return text
	})
	if len(templates) == 0 || len(sets) == 0 {
		return nil, nil
	}
	requests := make([]gotemplate.Request, len(sets))
	for i, set := range sets {
		requests[i] = gotemplate.Request{Templates: templates, Data: set, MissingKey: g.missingKey()}
	}
	cached := g.Templates
	if g.scope.Decrypt != nil { // loads without the key share that cache, so it must hold no plaintext
		cached = new(Templates)
	}
	outputs, err := cached.render(ctx, g.scope.Program, requests)
	if failure, ok := errors.AsType[*gotemplate.Error](err); ok {
		at := g.object.Locate(findText(v, failure.Name).Position)
		return nil, source.Problems{at.Problem(object.CodeInvalidValue, "the template fails: %s", failure.Message)}
	}
	if errors.Is(err, child.ErrLimitExceeded) {
		at := g.object.Locate(v.Position)
		return nil, source.Problems{at.Problem(object.CodeLimitExceeded, "the templates take too much time or memory")}
	}
	return outputs, err
}

func (g *generation) missingKey() string {
	mode := "default"
	for _, option := range g.spec.GoTemplateOptions {
		if name := strings.TrimPrefix(option, "missingkey="); name == "error" || name == "zero" {
			mode = name
		}
	}
	return mode
}

// findText returns the first string in v with this text, or else v.
func findText(v *yamltree.Value, text string) *yamltree.Value {
	for _, found := range v.All {
		if found.Text == text {
			return found
		}
	}
	return v
}
