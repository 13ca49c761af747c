package kustomize

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/filetree"
	"github.com/mainstay-cluster/mainstay/manifest/remote"
	"github.com/mainstay-cluster/mainstay/manifest/skip"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/source/helm"
	"github.com/mainstay-cluster/mainstay/manifest/source/kustomize/library"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// resolveChart makes the output of a chart a resource of a layer, unless the chart is skipped.
func (r *repository) resolveChart(ctx context.Context, l *layer, chart library.Chart) error {
	if !r.fetches {
		l.incomplete = true
		return nil
	}
	namespace := cmp.Or(chart.Namespace, l.Namespace, l.outerNamespace)
	l.inherits = l.inherits || chart.Namespace+l.Namespace == ""
	release := helm.Release{
		Name:        cmp.Or(chart.ReleaseName, chart.NameTemplate, "release-name"), // Helm's default
		Namespace:   cmp.Or(namespace, corev1.NamespaceDefault),
		At:          l.placeOf(chart.Field),
		MadeOf:      []string{l.displayPath},
		SkipCRDs:    !chart.IncludeCRDs,
		SkipHooks:   chart.SkipHooks,
		KubeVersion: chart.KubeVersion,
		APIVersions: chart.ApiVersions,
	}
	app := chartApplication(l, chart, release)
	r.charts = append(r.charts, app)
	app.Skipped = skip.Application(app, r.scope.Cluster)
	if app.Skipped != nil {
		l.notes = append(l.notes, *app.Skipped)
		return nil
	}
	var err error
	if release.Chart, err = r.findChart(ctx, l, chart); err != nil {
		return l.rejectIfInvalid(library.Use{Field: chart.Field, Path: chart.Dir}, err)
	}
	if release.Values, err = r.chartValues(ctx, l, chart); err != nil || len(l.problems) > 0 {
		return err
	}
	unit, err := r.helm.Unit(ctx, r.scope, release)
	if err != nil {
		return l.rejectIfInvalid(library.Use{Field: chart.Field, Path: chart.Dir}, err)
	}
	mark := func(doc source.Document) (source.Document, []object.Problem) {
		doc.Value, doc.Namespace = markedAsChart(doc.Value), namespace
		return doc, nil
	}
	r.addUnit(l, chart.Field, source.Transform(unit, "helmCharts "+namespace, mark))
	return nil
}

// chartApplication describes an entry of helmCharts as an application.
func chartApplication(l *layer, chart library.Chart, release helm.Release) *source.Application {
	id := source.ID{
		Group:     "kustomize.config.k8s.io",
		Kind:      "HelmChart",
		Namespace: release.Namespace,
		Name:      cmp.Or(chart.ReleaseName, chart.Name),
	}
	entry, _, _ := l.value.Lookup(chart.Field)
	return &source.Application{
		ID:              id,
		Object:          &source.Object{ID: id, Fragment: l.fragment(entry)},
		Artifacts:       []source.Artifact{{URL: chart.Repo, Chart: chart.Name, Version: chart.Version}},
		TargetNamespace: release.Namespace,
		Releases:        []source.Release{{Namespace: release.Namespace, Name: release.Name}},
	}
}

// Charts returns the entries of helmCharts that a unit of Source.Units uses, even if they cannot be rendered.
func Charts(u source.Unit) []*source.Application {
	if u, ok := u.(unit); ok {
		return u.repository.charts
	}
	return nil
}

func (l *layer) fragment(v *yamltree.Value) source.Fragment {
	return source.Fragment{Value: v, Locate: l.place, MadeOf: []string{l.displayPath}}
}

// findChart returns the chart in the layer's chartHome if it is there, and fetches it otherwise.
func (r *repository) findChart(ctx context.Context, l *layer, chart library.Chart) (helm.Chart, error) {
	dir, err := r.find(ctx, l.dir, chart.Dir)
	problem, err := splitError(err)
	switch {
	case err != nil:
		return helm.Chart{}, err
	case problem == "" && dir.Mode == filetree.ModeDir:
		m, inner := r.mountOf(dir.Path)
		return helm.Chart{Repository: m.record, Path: inner}, nil
	case chart.Repo == "":
		const text = "has no repo, so the chart must be in %s (%s): add repo, or correct helmGlobals.chartHome"
		message := fmt.Sprintf(text, display.Printable(chart.Dir), cmp.Or(problem, "that is a file"))
		return helm.Chart{}, &source.PathError{Message: message}
	}
	ref := remote.Ref{Type: remote.Chart, URL: chart.Repo, Name: chart.Name, Version: chart.Version}
	if chart.Devel && chart.Version == "" {
		ref.Version = ">0.0.0-0"
	}
	archive, err := r.scope.Fetch(ctx, remote.Request{Ref: ref}, l.placeOf(chart.Field))
	return helm.Chart{Archive: archive}, err
}

// chartValues returns the values of a chart, the weakest first. It records problems with their files in the layer.
func (r *repository) chartValues(ctx context.Context, l *layer, chart library.Chart) ([]helm.Values, error) {
	var all []helm.Values
	for _, use := range chart.Files {
		values, err := r.valuesFile(ctx, l, chart, use)
		if err := l.rejectIfInvalid(use, err); err != nil {
			return nil, err
		}
		all = append(all, values)
	}
	if len(chart.ValuesInline) == 0 {
		return all, nil
	}
	var main []helm.Values // the valuesFile, which valuesInline is merged with
	if chart.ValuesFile != "" {
		main, all = all[:1], all[1:]
	}
	written, _, _ := l.value.Lookup(chart.InlineField)
	inline := []helm.Values{{Fragment: l.fragment(withoutNulls(written))}}
	switch chart.ValuesMerge {
	case "replace":
		return slices.Concat([]helm.Values{{Fragment: l.fragment(written)}}, all), nil
	case "merge":
		if main == nil {
			main = []helm.Values{{Fragment: l.fileFragment(chart.Field), File: "values.yaml", Optional: true}}
		}
		return slices.Concat(inline, main, all), nil
	}
	return slices.Concat(main, inline, all), nil
}

// fileFragment returns the Fragment of a values file that a field names.
func (l *layer) fileFragment(field string) source.Fragment {
	return source.Fragment{Locate: source.Fixed(l.placeOf(field)).Locate}
}

// valuesFile returns a values file: one at an address, one in the chart, or one beside the kustomization.
func (r *repository) valuesFile(
	ctx context.Context, l *layer, chart library.Chart, use library.Use,
) (helm.Values, error) {
	values := helm.Values{Fragment: l.fileFragment(use.Field)}
	if use.Address != nil {
		content, err := r.fetchFile(ctx, l, use.Field, use.Address.URL)
		if err != nil {
			return values, err
		}
		text, err := content.Bytes(ctx)
		values.File = path.Base(content.Name)
		tree := filetree.Files(map[string][]byte{values.File: text}, path.Dir(content.Name))
		values.Repository = source.NewRepository(tree, new(filetree.DirCache))
		return values, err
	}
	if name, ok := strings.CutPrefix(path.Clean(use.Path), chart.Dir+"/"); ok {
		values.File = name
		return values, nil
	}
	file, err := r.find(ctx, l.dir, use.Path)
	m, inner := r.mountOf(file.Path)
	values.Repository, values.File = m.record, inner
	return values, err
}

// withoutNulls returns a copy of values without null entries. Kustomize's merge drops them before Helm sees them.
func withoutNulls(v *yamltree.Value) *yamltree.Value {
	if v.Type != yamltree.Object {
		return v
	}
	c := *v
	c.Keys, c.Items = nil, nil
	for i, item := range v.Items {
		if item.Type != yamltree.Null {
			c.Keys, c.Items = append(c.Keys, v.Keys[i]), append(c.Items, withoutNulls(item))
		}
	}
	return &c
}

// markedAsChart returns a copy of an object with the annotation that kustomize gives the objects of a chart.
func markedAsChart(v *yamltree.Value) *yamltree.Value {
	if old := v.Get("metadata").Get("annotations"); old != nil && old.Type != yamltree.Object {
		v = v.With("metadata", v.Get("metadata").WithoutKeys("annotations"))
	}
	return v.WithMetadata("annotations", library.ChartAnnotation, "true")
}
