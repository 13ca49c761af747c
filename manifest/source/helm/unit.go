package helm

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/child"
	"github.com/mainstay-cluster/mainstay/manifest/encrypted"
	"github.com/mainstay-cluster/mainstay/manifest/limits"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/source/helm/job"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// derivePurpose separates the seeds of charts from other uses of the cluster key. It may never change.
const derivePurpose = "helm"

// unit is one release. Decoded objects refer to its rendering, but not to the unit and its inputs.
type unit struct {
	*rendering
	source  *Source
	scope   *source.Scope
	release Release

	archive      *input // nil if the chart consists of files
	files        []input
	layers       []layer
	omitted      []string // see job.Request.Omit
	found        []job.Found
	notes        []source.Note
	placeholders encrypted.Placeholders
	// chartKey identifies the chart and the options. cacheKey adds the values, and all that Locate depends on.
	chartKey, cacheKey string

	// Read sets the remaining fields.

	request   *job.Request
	texts     map[int][]byte // the values files of the loaded repository, by job.ValuePath.Layer
	encrypted []source.EncryptedFile
	problems  source.Problems
}

func (u *unit) setKeys() {
	r := u.release
	u.rendering = &rendering{at: r.At}
	h := sha256.New()
	fmt.Fprintf(h, "%q %q %q %q %q ", r.Name, r.Namespace, r.Hidden, r.KubeVersion, r.APIVersions)
	fmt.Fprintln(h, r.SkipCRDs, r.SkipHooks, r.SkipSchema, u.omitted, cmp.Or(u.archive, &input{}).id)
	fmt.Fprintf(h, "%t %q %q\n", u.scope.RendersTemplates, r.DisabledHooks, r.Triggers)
	for _, found := range u.found {
		fmt.Fprintf(h, "%#v %s\n", found.Query, found.JSON)
	}
	for _, file := range u.files {
		fmt.Fprintf(h, "%q %s\n", file.name, file.id)
	}
	u.chartKey = fmt.Sprintf("%x", h.Sum(nil))
	fmt.Fprintf(h, "%#v %q\n", r.At, u.madeOf())
	for _, file := range u.files {
		fmt.Fprintln(h, file.displayPath())
	}
	for _, l := range u.layers {
		writeLayer(h, l.Layer)
		if l.file != nil {
			fmt.Fprintln(h, l.file.id, l.file.displayPath())
		}
		writePlaces(h, l.fragment, l.fragment.Value, yamltree.Start())
	}
	u.cacheKey = fmt.Sprintf("helm %x", h.Sum(nil))
}

func writeLayer(w io.Writer, l job.Layer) {
	fmt.Fprintf(w, "%q %q %q %q ", l.YAML, l.File, l.Set, l.Text)
	fmt.Fprintln(w, l.Optional, l.Defaults, l.AsString, l.Literal)
}

// writePlaces writes the places of a value and of all that it contains. It includes the text, because the layer has the
// same stand-in for all encrypted numbers.
func writePlaces(w io.Writer, f source.Fragment, v *yamltree.Value, pos yamltree.Position) {
	if v == nil {
		fmt.Fprintln(w, f.Locate(pos))
		return
	}
	fmt.Fprintln(w, f.Locate(v.Position), v.Text)
	for i, item := range v.Items {
		if v.Type == yamltree.Object {
			writePlaces(w, f, nil, v.Keys[i].Position)
		}
		writePlaces(w, f, item, pos)
	}
}

// madeOf returns the files of the loaded repository that all objects of the release depend on. Revisions store them for
// each object, so the files of dependencies are omitted.
func (u *unit) madeOf() []string {
	names := append([]string{u.release.At.Path}, u.release.MadeOf...)
	files := slices.DeleteFunc(slices.Clone(u.files), func(file input) bool {
		return file.name != "Chart.yaml" && file.name != "values.yaml" && !strings.HasPrefix(file.name, "templates/_")
	})
	files = append(files, *cmp.Or(u.archive, &input{}))
	for _, l := range u.layers {
		names = append(names, l.fragment.MadeOf...)
		files = append(files, *cmp.Or(l.file, &input{}))
	}
	for _, file := range files {
		if u.isOwn(file.repository) {
			names = append(names, file.displayPath())
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// CacheKey implements source.Unit.
func (u *unit) CacheKey() string { return u.cacheKey }

// Read implements source.Unit.
func (u *unit) Read(ctx context.Context) error {
	err := u.readInputs(ctx)
	if problems, ok := errors.AsType[source.Problems](err); ok {
		u.problems = problems
		return nil
	}
	return err
}

func (u *unit) readInputs(ctx context.Context) (err error) {
	r := u.release
	u.texts, u.encrypted = map[int][]byte{}, nil
	u.request = &job.Request{
		Name:        r.Name,
		Namespace:   cmp.Or(r.Namespace, "default"),
		Omit:        u.omitted,
		SkipCRDs:    r.SkipCRDs,
		SkipHooks:   r.SkipHooks,
		SkipSchema:  r.SkipSchema,
		KubeVersion: cmp.Or(r.KubeVersion, KubeVersion),
		APIVersions: slices.Concat(apiVersions(), r.APIVersions),
		IsPartial:   r.Hidden != "",

		IsTemplate:    u.scope.RendersTemplates,
		DisabledHooks: r.DisabledHooks,
		Triggers:      r.Triggers,
		Found:         u.found,
	}
	if err := u.readChart(ctx); err != nil {
		return err
	}
	for i := range u.layers {
		l := &u.layers[i]
		if l.file != nil {
			if u.texts[i], err = u.readLayer(ctx, l); err != nil {
				return err
			}
		}
		u.request.Layers = append(u.request.Layers, l.Layer)
	}
	u.request.HasPlaceholders = len(u.placeholders) > 0
	return nil
}

func (u *unit) readChart(ctx context.Context) (err error) {
	if u.archive != nil {
		u.request.Archive, err = u.archive.read(ctx)
		return asProblem(err, u.release.At, u.archive.displayPath())
	}
	size := 0
	for _, file := range u.files {
		data, err := file.read(ctx)
		if err != nil {
			return asProblem(err, u.release.At, file.displayPath())
		}
		size += len(data)
		if size > limits.TreeBytes {
			const text = "the chart's files total more than %d bytes: list those that it does not need in .helmignore"
			return source.Problems{u.release.At.Problem(object.CodeLimitExceeded, text, limits.TreeBytes)}
		}
		if file.name == "values.yaml" {
			u.texts[-1] = data
		}
		u.request.Files = append(u.request.Files, job.File{Name: file.name, Data: data})
	}
	return nil
}

// Render implements source.Unit.
func (u *unit) Render(ctx context.Context, p *yamltree.Problems, emit func(source.Document)) (source.Output, error) {
	defer func() { u.request, u.texts = nil, nil }()
	out := source.Output{Problems: u.problems, Encrypted: u.encrypted, Hidden: u.release.Hidden}
	out.Notes = slices.Clone(u.notes)
	out.NeedsPlaintext = len(u.placeholders) > 0 || len(u.encrypted) > 0 || u.release.Hidden != ""
	if len(u.problems) > 0 {
		return out, nil
	}
	keyless, response, err := u.run(ctx)
	switch {
	case ctx.Err() != nil:
		return out, context.Cause(ctx)
	case errors.Is(err, child.ErrLimitExceeded):
		const text = "the chart takes more than %s to render, or too much memory: look for a loop in its templates"
		out.Problems = append(out.Problems, u.release.At.Problem(object.CodeLimitExceeded, text, MaxTime))
		if u.release.Hidden == "" || u.scope.Decrypt != nil { // otherwise the hidden values may end the loop
			at := limits.Place{Path: u.at.Path, Line: u.at.Line, Column: u.at.Column}
			limits.Refuse(limits.At(ctx, at), text, MaxTime) // each further release would take as long
		}
		return out, nil
	case err != nil:
		return out, err
	}
	locator := locator{unit: u, parsed: map[int][]*yamltree.Value{}}
	for _, problem := range response.Problems {
		out.Problems = append(out.Problems, locator.problem(problem))
	}
	for _, note := range response.Notes {
		out.Notes = append(out.Notes, source.Note{Problem: locator.problem(note), Cause: note.Message})
	}
	if keyless.Plan != nil {
		out.NeedsKey = new(u.release.At)
	}
	out.Checksum, out.Lookups = response.Checksum, response.Lookups
	out.Releases = []source.Release{{
		Namespace:  u.request.Namespace,
		Name:       u.release.Name,
		Chart:      response.Chart,
		Version:    response.Version,
		AppVersion: response.AppVersion,
	}}
	*u.rendering = locator.rendering(response)
	u.keyless = keyless
	out.Size = u.emitDocuments(p, emit)
	return out, nil
}

// run renders without the cluster key. It renders again with the key if the chart needs it and the scope has it.
func (u *unit) run(ctx context.Context) (keyless, response *job.Response, err error) {
	h := sha256.New()
	for _, l := range u.request.Layers {
		writeLayer(h, l)
	}
	key := fmt.Sprintf("%s %x %t", u.chartKey, h.Sum(nil), u.request.HasPlaceholders)
	keyless, err = u.source.render(ctx, u.scope.Program, key, u.request)
	if err != nil || keyless.Plan == nil || u.scope.Derive == nil {
		return keyless, keyless, err
	}
	seeds := &job.Seeds{ByCall: map[string][]byte{}, Public: keyless.Plan.Public, Volatile: keyless.Plan.Volatile}
	seeds.Release = u.scope.Derive(derivePurpose, "release", u.request.Namespace, u.request.Name)
	for call, destination := range keyless.Plan.Destinations {
		seeds.ByCall[call] = u.scope.Derive(derivePurpose, destination...)
	}
	u.request.Seeds = seeds
	response, err = u.source.render(ctx, u.scope.Program, fmt.Sprintf("%s %x", key, seeds.Release), u.request)
	return keyless, response, err
}

// emitDocuments emits the rendered documents, and returns their size.
func (u *unit) emitDocuments(p *yamltree.Problems, emit func(source.Document)) (size int) {
	shared := u.madeOf()
	for i, document := range u.response.Documents {
		size += len(document.JSON)
		madeOf := shared
		if u.templates[i] != "" {
			madeOf = append(slices.Clone(shared), u.templates[i])
		}
		file := &source.File{Text: document.JSON, Parse: u.parser(i), Renderer: u.rendering}
		for _, v := range file.Parse(file.Text, p) {
			emit(source.Document{
				Value:        v,
				File:         file,
				MadeOf:       madeOf,
				Placeholders: u.placeholders,
				Namespace:    u.request.Namespace,
				Release:      u.request.Namespace + "/" + u.request.Name,
				Generated:    u.keyless.Generated[document.Title],
				Event:        document.Event,
				Kept:         document.Kept,
			})
		}
	}
	return size
}
