package argo

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/gotemplate"
	"github.com/mainstay-cluster/mainstay/manifest/limits"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// maxNesting is how deep Argo CD lets matrix and merge generators contain each other.
const maxNesting = 2

// generatorSpec is one entry of a list of generators.
type generatorSpec struct {
	List *struct {
		Elements     []*yamltree.Value `json:"elements"`
		ElementsYAML string            `json:"elementsYaml"`
		Template     *yamltree.Value   `json:"template"`
	} `json:"list"`
	Clusters *struct {
		Selector *yamltree.Value `json:"selector"`
		Values   *yamltree.Value `json:"values"`
		FlatList bool            `json:"flatList"`
		Template *yamltree.Value `json:"template"`
	} `json:"clusters"`
	Git      *gitSpec        `json:"git"`
	Matrix   *combinedSpec   `json:"matrix"`
	Merge    *combinedSpec   `json:"merge"`
	Selector *yamltree.Value `json:"selector"`

	SCMProvider             *yamltree.Value `json:"scmProvider"`
	PullRequest             *yamltree.Value `json:"pullRequest"`
	ClusterDecisionResource *yamltree.Value `json:"clusterDecisionResource"`
	Plugin                  *yamltree.Value `json:"plugin"`
}

type combinedSpec struct {
	Generators []*yamltree.Value `json:"generators"`
	MergeKeys  []string          `json:"mergeKeys"`
	Template   *yamltree.Value   `json:"template"`
}

// parametersOf runs a generator. depth counts the generators around it.
func (g *generation) parametersOf(ctx context.Context, v *yamltree.Value, depth int) (sets []parameters, err error) {
	o := *g.object
	o.Value = &yamltree.Value{Type: yamltree.Object, Position: v.Position}
	o.Value.Set("generator", v)
	r := &source.Report{Object: &o}
	var spec generatorSpec
	r.Decode("generator", &spec)
	r.Unsupported("it asks a service, so the commit alone would not say what runs; use a list or a git generator",
		"generator.scmProvider", "generator.pullRequest", "generator.clusterDecisionResource", "generator.plugin")
	r.Unsupported("there is only one cluster; remove it", "generator.clusters.flatList")
	switch {
	case len(r.Problems) > 0:
	case spec.List != nil:
		sets = g.list(r, spec.List.Elements, spec.List.ElementsYAML)
	case spec.Clusters != nil:
		sets, err = g.withValues(ctx, g.clusters(r, spec.Clusters.Selector), spec.Clusters.Values)
	case spec.Git != nil:
		sets, err = g.git(ctx, r, spec.Git)
	case depth >= maxNesting:
		r.Addf(object.CodeInvalidValue, "generator", "is nested too deeply: use a list, git or clusters generator here")
	case spec.Matrix != nil:
		sets, err = g.matrix(ctx, r, spec.Matrix.Generators, depth+1)
	case spec.Merge != nil:
		sets, err = g.merge(ctx, r, spec.Merge, depth+1)
	default:
		r.Addf(object.CodeMissingField, "generator", "needs list, git, clusters, matrix or merge")
	}
	err = cmp.Or(context.Cause(ctx), err)
	if err != nil {
		return nil, err
	}
	if len(sets) > limits.Applications {
		r.Addf(object.CodeLimitExceeded, "generator", "yields more than %d applications", limits.Applications)
	}
	selector := selectorOf(r, "generator.selector", spec.Selector)
	return slices.DeleteFunc(sets, func(set parameters) bool { return !selector.Matches(flatten(set)) }), r.Err()
}

// selectorOf returns a label selector. If v is nil, it matches everything.
func selectorOf(r *source.Report, field string, v *yamltree.Value) labels.Selector {
	var declared metav1.LabelSelector
	if v != nil && json.Unmarshal(v.AppendJSON(nil), &declared) != nil {
		r.Addf(object.CodeInvalidValue, field, "must have matchLabels or matchExpressions, with text as values")
	}
	selector, err := metav1.LabelSelectorAsSelector(&declared)
	if err != nil {
		r.Addf(object.CodeInvalidValue, field, "is not a valid label selector")
		return labels.Nothing()
	}
	return selector
}

// flatten returns the values in a set, with keys such as cluster.name.
func flatten(set parameters) labels.Set {
	flat := labels.Set{}
	var add func(key string, value any)
	add = func(key string, value any) {
		switch value := value.(type) {
		case map[string]any:
			for name, item := range value {
				add(key+"."+name, item)
			}
		case []any:
			for i, item := range value {
				add(key+"."+strconv.Itoa(i), item)
			}
		default:
			flat[key] = fmt.Sprint(value)
		}
	}
	for key, value := range set {
		add(key, value)
	}
	return flat
}

// inForm returns nested parameters in the form that the set's templates use, or none if the load has ended.
func (g *generation) inForm(nested parameters) parameters {
	if g.charge(parameterCost(0, nested)) != nil {
		return parameters{}
	}
	if g.spec.GoTemplate {
		return nested
	}
	flat := parameters{}
	for key, value := range flatten(nested) {
		flat[key] = value
	}
	return flat
}

// elementsOf returns the parameters of an object, or of each object in a list. ok is false for other values.
func (g *generation) elementsOf(v *yamltree.Value) (sets []parameters, ok bool) {
	items := []*yamltree.Value{v}
	if v.Type == yamltree.List {
		items = v.Items
	}
	for _, item := range items {
		if item == nil || item.Type != yamltree.Object {
			return nil, false
		}
		sets = append(sets, g.inForm(item.Raw().(map[string]any)))
	}
	return sets, true
}

// parseElements is elementsOf for YAML text. An empty text is an object without fields.
func (g *generation) parseElements(text []byte) (sets []parameters, ok bool) {
	var problems yamltree.Problems
	documents := yamltree.ParseYAML(text, &problems)
	if len(problems.List) > 0 || len(documents) == 0 {
		return []parameters{{}}, len(problems.List) == 0
	}
	return g.elementsOf(documents[0])
}

func (g *generation) list(r *source.Report, elements []*yamltree.Value, text string) []parameters {
	sets, ok := g.elementsOf(&yamltree.Value{Type: yamltree.List, Items: elements})
	text = strings.TrimSpace(text)
	if ok && text != "" && text != "null" {
		var more []parameters
		more, ok = g.parseElements([]byte(text))
		sets = append(sets, more...)
	}
	if !ok {
		r.Addf(object.CodeInvalidValue, "generator.list", "must be a list of objects")
	}
	return sets
}

// clusters yields this cluster if the selector matches it. As in Argo CD, a cluster Secret can give it labels.
func (g *generation) clusters(r *source.Report, declared *yamltree.Value) []parameters {
	name, meta := ownCluster, parameters{"labels": parameters{}, "annotations": parameters{}}
	if secret := clusterSecret(g.scope, g.object); secret != nil {
		maps.Copy(meta, secret.Value.Get("metadata").Raw().(map[string]any))
		name = cmp.Or(secret.Data["name"], name)
	}
	own, _ := meta["labels"].(parameters)
	if !selectorOf(r, "generator.clusters.selector", declared).Matches(flatten(own)) {
		const text = "does not match this cluster: declare a cluster Secret with these labels for " + ownServer +
			", or list the set in spec.skip of " + source.ClusterFile
		problem := r.Object.Problem(object.CodeInvalidReference, "generator.clusters.selector", text)
		g.unmatched = source.Problems{problem}
		return nil
	}
	set := parameters{"name": name, "nameNormalized": gotemplate.Normalize(name), "server": ownServer, "project": ""}
	set["metadata"] = meta
	return []parameters{g.inForm(set)}
}

// withValues adds a generator's values to each set. They may use the other parameters.
func (g *generation) withValues(ctx context.Context, sets []parameters, values *yamltree.Value) ([]parameters, error) {
	if values == nil {
		return sets, nil
	}
	rendered, err := g.render(ctx, values, sets)
	for i, v := range rendered {
		maps.Copy(sets[i], g.inForm(parameters{"values": v.Raw()}))
	}
	return sets, err
}

// matrix combines each result of one generator with each of another, which may use the parameters of the first.
func (g *generation) matrix(
	ctx context.Context, r *source.Report, generators []*yamltree.Value, depth int,
) (sets []parameters, err error) {
	if len(generators) != 2 || slices.Contains(generators, nil) {
		r.Addf(object.CodeInvalidValue, "generator.matrix.generators", "must have exactly two generators")
		return nil, nil
	}
	firsts, err := g.parametersOf(ctx, generators[0], depth)
	if err != nil {
		return nil, err
	}
	rendered, err := g.render(ctx, generators[1], firsts)
	for i := 0; i < len(rendered) && len(sets) <= limits.Applications; i++ {
		seconds, err := g.parametersOf(ctx, rendered[i], depth)
		if err != nil {
			return nil, err
		}
		for _, second := range seconds {
			if err := g.charge(parameterCost(0, firsts[i])); err != nil {
				return nil, err
			}
			sets = append(sets, overlaid(second, firsts[i]))
		}
	}
	return sets, err
}

// merge overrides the results of the first generator with those of the others that have the same merge keys.
func (g *generation) merge(
	ctx context.Context, r *source.Report, spec *combinedSpec, depth int,
) (sets []parameters, err error) {
	if len(spec.Generators) < 2 || len(spec.MergeKeys) == 0 || slices.Contains(spec.Generators, nil) {
		r.Addf(object.CodeInvalidValue, "generator.merge", "needs mergeKeys and at least two generators")
		return nil, nil
	}
	indexes := map[string]int{}
	for n, generator := range spec.Generators {
		results, err := g.parametersOf(ctx, generator, depth)
		if err != nil {
			return nil, err
		}
		for _, set := range results {
			flat, key := flatten(set), ""
			for _, name := range spec.MergeKeys {
				key += strconv.Quote(flat[name])
			}
			switch i, exists := indexes[key]; {
			case n == 0 && exists:
				r.Addf(object.CodeInvalidValue, "generator.merge.mergeKeys", "do not tell all results apart")
				return nil, nil
			case n == 0:
				indexes[key], sets = len(sets), append(sets, set)
			case exists:
				if err := g.charge(parameterCost(0, sets[i])); err != nil {
					return nil, err
				}
				sets[i] = overlaid(sets[i], set)
			}
		}
	}
	return sets, nil
}

// overlaid returns base with the values of top, at any depth.
func overlaid(base, top parameters) parameters {
	result := maps.Clone(base)
	for key, value := range top {
		inBase, isNested := result[key].(parameters)
		if inTop, ok := value.(parameters); ok && isNested {
			value = overlaid(inBase, inTop)
		}
		result[key] = value
	}
	return result
}
