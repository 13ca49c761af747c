package engine

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/santhosh-tekuri/jsonschema/v6"
	"github.com/santhosh-tekuri/jsonschema/v6/kind"
	"helm.sh/helm/v4/pkg/chart/common"
	chart "helm.sh/helm/v4/pkg/chart/v2"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/encrypted"
	"github.com/mainstay-cluster/mainstay/manifest/limits"
	"github.com/mainstay-cluster/mainstay/manifest/source/helm/job"
)

const (
	schemaFile = "values.schema.json"
	chartURL   = "file:///" // the address of the chart's directory in schemas
)

// checkSchemas checks the values of a chart and of its dependencies. prefix is their path in the release's values.
func (r *renderer) checkSchemas(c *chart.Chart, values map[string]any, prefix []string) (problems []job.Problem) {
	if c.Schema != nil {
		problems = r.checkSchema(c, values, prefix)
	}
	for _, dependency := range c.Dependencies() {
		if values, ok := values[dependency.Name()].(map[string]any); ok {
			path := append(slices.Clone(prefix), dependency.Name())
			problems = append(problems, r.checkSchemas(dependency, values, path)...)
		}
	}
	slices.SortStableFunc(problems, func(a, b job.Problem) int { return strings.Compare(a.Message, b.Message) })
	return problems[:min(len(problems), limits.FileProblems)]
}

func (r *renderer) checkSchema(c *chart.Chart, values map[string]any, prefix []string) (problems []job.Problem) {
	file := job.Template{Name: c.ChartFullPath() + "/" + schemaFile, File: r.indexOf(c.Schema)}
	files := &schemaLoader{chart: c}
	compiler := jsonschema.NewCompiler()
	compiler.UseLoader(files)
	schema, err := compiler.Compile(chartURL + schemaFile)
	if err != nil {
		reason, _, _ := strings.Cut(err.Error(), "\n")
		problems = failf(object.CodeInvalidFile, "the schema is invalid: %s", reason)
		problems[0].Template, problems[0].InChart = file, true
		return problems
	}
	if files.hasForeign {
		const text = "some values are not checked: the schema refers to another one, which is not fetched"
		r.Notes = append(r.Notes, job.Problem{Code: object.CodeSkipped, Message: text, Template: file})
	}
	failure, ok := errors.AsType[*jsonschema.ValidationError](schema.Validate(values))
	if !ok {
		return nil
	}
	for _, v := range (schemaCheck{files.hasForeign, r.HasPlaceholders}).violations(failure) {
		path := slices.Concat(prefix, v.path)
		message := display.Printable(cmp.Or(strings.Join(path, "."), "the values") + " " + v.message)
		p := job.Problem{Code: object.CodeInvalidValue, Message: message, Value: r.locate(path), Template: file}
		if !slices.ContainsFunc(problems, func(other job.Problem) bool { return other.Message == message }) {
			problems = append(problems, p)
		}
	}
	return problems
}

// schemaLoader loads schemas from a chart's files. It removes the references to anything else.
type schemaLoader struct {
	chart      *chart.Chart
	hasForeign bool
}

func (l *schemaLoader) file(address string) []byte {
	name, ok := strings.CutPrefix(address, chartURL)
	if i := slices.IndexFunc(l.chart.Raw, func(f *common.File) bool { return f.Name == name }); ok && i >= 0 {
		return l.chart.Raw[i].Data
	}
	return nil
}

// Load implements jsonschema.URLLoader.
func (l *schemaLoader) Load(address string) (any, error) {
	schema, err := jsonschema.UnmarshalJSON(bytes.NewReader(l.file(address)))
	if err != nil {
		return nil, err
	}
	own, err := url.Parse(address)
	if err != nil {
		return nil, err
	}
	ids := map[string]bool{}
	walkSchemas(schema, own, func(_ map[string]any, base *url.URL) { ids[resolve(base, "")] = true })
	walkSchemas(schema, own, func(s map[string]any, base *url.URL) {
		if dialect, ok := s["$schema"].(string); ok && !strings.Contains(dialect, "://json-schema.org/") {
			delete(s, "$schema")
		}
		ref, ok := s["$ref"].(string)
		target, fragment, _ := strings.Cut(ref, "#")
		switch {
		case !ok || ids[resolve(base, target)]:
		case l.file(resolve(own, target)) != nil:
			s["$ref"] = resolve(own, target) + "#" + fragment
		default:
			delete(s, "$ref")
			l.hasForeign = true
		}
	})
	return schema, nil
}

// resolve returns the address that a reference names, without a fragment. It returns "" if the reference is invalid.
func resolve(base *url.URL, ref string) string {
	resolved, err := base.Parse(ref)
	if err != nil {
		return ""
	}
	address, _, _ := strings.Cut(resolved.String(), "#")
	return address
}

// walkSchemas calls visit for each object in v, with the address that its references are relative to.
func walkSchemas(v any, base *url.URL, visit func(map[string]any, *url.URL)) {
	switch v := v.(type) {
	case []any:
		for _, item := range v {
			walkSchemas(item, base, visit)
		}
	case map[string]any:
		if id, ok := v["$id"].(string); ok {
			if resolved, err := base.Parse(id); err == nil {
				base = resolved
			}
		}
		visit(v, base)
		for _, item := range v {
			walkSchemas(item, base, visit)
		}
	}
}

type violation struct {
	path    []string
	message string // follows the path, and repeats no value
}

// schemaCheck says what is unknown, so that some errors may be false.
type schemaCheck struct{ hasForeign, hasPlaceholders bool }

// violations returns the causes of an error. Of several alternatives, it picks the one that has matched furthest.
func (c schemaCheck) violations(e *jsonschema.ValidationError) (all []violation) {
	path := e.InstanceLocation
	switch k := e.ErrorKind.(type) {
	case *kind.AnyOf, *kind.OneOf:
		if len(e.Causes) > 0 {
			return c.closestAlternative(e)
		}
	case *kind.AdditionalProperties:
		for _, name := range k.Properties {
			all = append(all, violation{append(slices.Clone(path), name), "is not a value of this chart"})
		}
		return all
	case *kind.Required:
		for _, name := range k.Missing {
			all = append(all, violation{append(slices.Clone(path), name), "is required"})
		}
		return all
	}
	for _, cause := range e.Causes {
		all = append(all, c.violations(cause)...)
	}
	if len(e.Causes) == 0 && !c.mayBeFalse(e.ErrorKind) {
		all = append(all, violation{path, describeViolation(e.ErrorKind)})
	}
	return all
}

func (c schemaCheck) closestAlternative(e *jsonschema.ValidationError) (best []violation) {
	for _, cause := range e.Causes {
		found := c.violations(cause)
		if len(found) == 0 {
			return nil
		}
		if best == nil || len(found[0].path) > len(best[0].path) {
			best = found
		}
	}
	if len(best[0].path) == len(e.InstanceLocation) {
		return []violation{{e.InstanceLocation, "has none of the forms that the chart allows"}}
	}
	return best
}

func (c schemaCheck) mayBeFalse(k jsonschema.ErrorKind) bool {
	switch k := k.(type) {
	case *kind.OneOf, *kind.Not:
		return c.hasForeign
	case *kind.MinLength:
		return c.hasPlaceholders && k.Got == len(encrypted.PlaceholderFor(""))
	case *kind.MaxLength:
		return c.hasPlaceholders && k.Got == len(encrypted.PlaceholderFor(""))
	case *kind.Minimum:
		return c.hasPlaceholders && k.Got.RatString() == "1" // an encrypted number
	}
	return c.hasPlaceholders && encrypted.HasPlaceholder(fmt.Sprint(k))
}

func describeViolation(k jsonschema.ErrorKind) string {
	switch k := k.(type) {
	case *kind.Type:
		return "must be of type " + strings.Join(k.Want, " or ") + ", not " + k.Got
	case *kind.Enum:
		allowed, _ := json.Marshal(k.Want) // it was JSON
		return "must be one of " + string(allowed)
	case *kind.Pattern:
		return "must match " + k.Want
	case *kind.Minimum:
		return "must be at least " + k.Want.RatString()
	case *kind.Maximum:
		return "must be at most " + k.Want.RatString()
	case *kind.MinLength:
		return fmt.Sprintf("must have at least %d characters", k.Want)
	case *kind.MaxLength:
		return fmt.Sprintf("must have at most %d characters", k.Want)
	case *kind.FalseSchema, *kind.Not:
		return "is not allowed"
	}
	return "violates the schema's rule " + strings.Join(k.KeywordPath(), ".")
}
