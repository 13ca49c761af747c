package argo

import (
	"cmp"
	"context"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/limits"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// setSpec is the spec of an ApplicationSet.
type setSpec struct {
	Generators        []*yamltree.Value `json:"generators"`
	Template          *yamltree.Value   `json:"template"`
	TemplatePatch     *yamltree.Value   `json:"templatePatch"`
	GoTemplate        bool              `json:"goTemplate"`
	GoTemplateOptions []string          `json:"goTemplateOptions"`

	ApplyNestedSelectors         bool            `json:"applyNestedSelectors"` // they always apply
	SyncPolicy                   setSyncPolicy   `json:"syncPolicy"`
	Strategy                     *yamltree.Value `json:"strategy"`
	PreservedFields              *yamltree.Value `json:"preservedFields"`
	IgnoreApplicationDifferences *yamltree.Value `json:"ignoreApplicationDifferences"`
}

type setSyncPolicy struct {
	PreserveResourcesOnDeletion bool   `json:"preserveResourcesOnDeletion"`
	ApplicationsSync            string `json:"applicationsSync"`
}

// preservesApplications reports whether Argo CD would keep the objects of an application that is no longer generated.
func (p setSyncPolicy) preservesApplications() bool {
	return p.PreserveResourcesOnDeletion || p.ApplicationsSync == "create-only" || p.ApplicationsSync == "create-update"
}

// generation is the expansion of one ApplicationSet.
type generation struct {
	Source
	scope  *source.Scope
	object *source.Object
	spec   setSpec
	// charge pays for memory before it is taken. After an error, the load has ended.
	charge func(bytes int64) error
	// unmatched is about a selector that does not match this cluster. It counts only if the set yields nothing.
	unmatched source.Problems
	notes     []source.Note // those of its generators

	// The remaining fields belong to the current entry of spec.generators.

	project      string                // that of its template; it may have parameters
	repositories []generatorRepository // those that the projects of its applications must allow
}

// generate returns the Applications of an ApplicationSet. Their fields have the positions of its template.
func (s Source) generate(
	ctx context.Context, scope *source.Scope, o *source.Object,
) (apps []*source.Object, notes []source.Note, err error) {
	g := &generation{Source: s, scope: scope, object: o}
	g.charge = func(bytes int64) error { return limits.Charge(ctx, overhead*bytes) }
	r := o.ReadSpec(&g.spec)
	if g.spec.SyncPolicy.preservesApplications() {
		r.Note(object.CodeSubstituted, "spec.syncPolicy", "a commit that removes one of its applications is held: "+
			"confirming it deletes the application's objects")
	}
	if policy := g.spec.SyncPolicy.ApplicationsSync; policy == "create-only" || policy == "create-delete" {
		r.NoEffect("every commit updates the applications", "spec.syncPolicy.applicationsSync")
	}
	r.NoEffect("all applications are updated together; order them with sync waves", "spec.strategy.rollingSync")
	if g.spec.Template == nil {
		r.Addf(object.CodeMissingField, "spec.template", "is required")
	}
	if patch := g.spec.TemplatePatch; patch != nil && patch.Type != yamltree.String {
		r.Addf(object.CodeInvalidValue, "spec.templatePatch", "must be text: write `templatePatch: |`")
	}
	if err := r.Err(); err != nil {
		return nil, nil, err
	}
	names := map[string]bool{}
	for _, generator := range g.spec.Generators {
		documents, err := g.applicationsOf(ctx, generator)
		if err != nil {
			return nil, nil, err
		}
		for _, v := range documents {
			id := source.ID{Group: group, Kind: "Application", Namespace: o.Namespace}
			id.Name = yamltree.StringOf(v.Get("metadata").Get("name"))
			if id.Name == "" || names[id.Name] || len(names) == limits.Applications {
				r.Addf(object.CodeInvalidValue, "spec.template.metadata.name",
					"must give each of at most %d applications its own name, but yields %q", limits.Applications,
					display.Shorten(id.Name))
				return nil, nil, r.Err()
			}
			names[id.Name] = true
			apps = append(apps, &source.Object{ID: id, Fragment: o.With(v), Owner: o.Owner})
		}
	}
	if len(apps) == 0 && g.unmatched != nil {
		return nil, nil, g.unmatched
	}
	return apps, append(r.Notes, g.notes...), nil
}

// applicationsOf returns the documents of the Applications that one generator yields.
func (g *generation) applicationsOf(ctx context.Context, generator *yamltree.Value) ([]*yamltree.Value, error) {
	if generator == nil {
		return nil, nil
	}
	template := g.spec.Template
	for _, item := range generator.Items { // a generator's own template takes precedence
		template = merged(template, withoutEmpty(item.Get("template")))
	}
	g.project, g.repositories = projectOf(template), nil
	sets, err := g.parametersOf(ctx, generator, 0)
	if err != nil {
		return nil, err
	}
	documents, err := g.render(ctx, template, sets)
	if err != nil {
		return nil, err
	}
	for _, v := range documents {
		if err := g.checkRepositories(projectOf(v)); err != nil {
			return nil, err
		}
	}
	return g.patched(ctx, documents, sets)
}

func projectOf(application *yamltree.Value) string {
	return cmp.Or(yamltree.StringOf(application.Get("spec").Get("project")), defaultProject)
}

// patched applies spec.templatePatch to each document, with its set of parameters.
func (g *generation) patched(
	ctx context.Context, documents []*yamltree.Value, sets []parameters,
) ([]*yamltree.Value, error) {
	if g.spec.TemplatePatch == nil {
		return documents, nil
	}
	patches, err := g.render(ctx, g.spec.TemplatePatch, sets)
	for i, text := range patches {
		var problems yamltree.Problems
		parsed := yamltree.ParseYAML([]byte(text.Text), &problems)
		if len(problems.List) > 0 {
			return nil, source.Problems{g.object.Problem(object.CodeSyntaxError, "spec.templatePatch",
				"does not yield valid YAML: %s", problems.List[0].Message)}
		}
		if len(parsed) > 0 {
			if err := g.charge(parsed[0].Weight(valueBytes)); err != nil {
				return nil, err
			}
			patch := parsed[0]
			patch.MoveTo(text.Position)
			if spec := patch.Get("spec"); spec.Get("project") != nil { // as in Argo CD, a patch cannot change it
				patch = patch.With("spec", spec.WithoutKeys("project"))
			}
			documents[i] = merged(documents[i], patch)
		}
	}
	return documents, err
}

// merged applies a JSON merge patch. Both values may be nil.
func merged(base, patch *yamltree.Value) *yamltree.Value {
	if base == nil || patch == nil || base.Type != yamltree.Object || patch.Type != yamltree.Object {
		return cmp.Or(patch, base)
	}
	base = yamltree.CloneOf(base)
	for i, key := range patch.Keys {
		base.Set(key.Name, merged(base.Get(key.Name), patch.Items[i]))
	}
	return base
}

// withoutEmpty returns v without its empty fields, which a generator's template must have but which set nothing.
func withoutEmpty(v *yamltree.Value) *yamltree.Value {
	if v == nil || v.Type != yamltree.Object {
		return v
	}
	kept := &yamltree.Value{Type: yamltree.Object, Position: v.Position}
	for i, key := range v.Keys {
		if item := withoutEmpty(v.Items[i]); item.Text != "" || len(item.Items) > 0 {
			kept.Set(key.Name, item)
		}
	}
	return kept
}
