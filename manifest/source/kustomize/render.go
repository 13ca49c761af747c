package kustomize

import (
	"cmp"
	"context"
	"errors"
	"runtime"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/child"
	"github.com/mainstay-cluster/mainstay/manifest/limits"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/source/kustomize/library"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// Render implements source.Unit. It never panics.
func (u unit) Render(
	ctx context.Context, p *yamltree.Problems, emit func(source.Document),
) (out source.Output, err error) {
	b := u.build
	defer func() {
		if reason := recover(); reason != nil {
			out, err = b.reject(object.CodeInternalError, source.BugMessage, reason), nil
		}
	}()
	b.deadline, _ = ctx.Deadline()
	if out, err = u.repository.renderInputs(ctx, b); err != nil {
		return source.Output{}, err
	}
	for name, input := range b.inputs {
		if inner, isOwn := u.repository.ownPath(name); isOwn {
			out.Inputs[inner] = len(input.text)
		}
	}
	built, err := b.render(ctx, p, emit)
	out.Problems, out.Size, out.Encrypted = built.Problems, built.Size, built.Encrypted
	out.Notes = append(out.Notes, built.Notes...)
	return out, err
}

// render builds the kustomization from inputs that have been read and rendered.
func (b *build) render(ctx context.Context, p *yamltree.Problems, emit func(source.Document)) (source.Output, error) {
	parsed := b.parseInputs()
	defer runtime.KeepAlive(parsed)
	if len(b.problems) > 0 {
		return source.Output{Problems: b.problems}, nil
	}
	origins := b.origins()
	if err := b.checkCost(origins); err != nil {
		return source.Output{}, err
	}
	if len(b.problems) == 0 {
		b.editLayers(origins)
		b.checkMergeKeys(origins)
		b.checkMatches(origins)
	}
	objects, err := b.runChecked(ctx)
	slow, isSlow := errors.AsType[*library.SlowError](err)
	switch {
	case len(b.problems) > 0:
		return source.Output{Problems: b.problems}, nil
	case isSlow && slow.Cost > library.MaxTime:
		return b.reject(object.CodeLimitExceeded, slowMessage, library.MaxTime), nil
	case isSlow:
		return source.Output{}, source.ErrSlow
	case err != nil && ctx.Err() != nil:
		return source.Output{}, context.Cause(ctx)
	case errors.Is(err, child.ErrUnavailable):
		return source.Output{}, err
	case errors.Is(err, child.ErrLimitExceeded) && b.missesDeadline(0):
		return source.Output{}, source.ErrSlow
	case errors.Is(err, child.ErrLimitExceeded):
		const text = "takes more than %s to build, or too much memory"
		return b.reject(object.CodeLimitExceeded, text, library.MaxTime), nil
	case err != nil:
		b.explainFailure(origins, err)
		return source.Output{Problems: b.problems}, nil
	}
	return b.emitObjects(objects, origins, p, emit)
}

// editLayers replaces the texts of the kustomizations that differ from their files.
func (b *build) editLayers(origins *origins) {
	skipsParts := b.skipsParts()
	for _, l := range b.layers {
		edits := l.edits
		if skipsParts {
			edits.Removed = origins.orphans(l)
		}
		if !l.isEdited() && len(edits.Removed) == 0 {
			continue
		}
		var err error
		if b.texts[l.file], err = library.Edit(l.Kustomization, edits); err != nil {
			b.addProblem(object.CodeInvalidKustomization, l.file, yamltree.Start(), "cannot be read as a kustomization")
		}
	}
}

// checkCost records a problem if the build would be too large or too slow. It returns ErrSlow if the deadline has
// passed. The library checks the time for comparing objects with each other, since it can avoid most of it.
func (b *build) checkCost(origins *origins) error {
	tooLarge := origins.tooLarge || b.copiedBytes(origins) > limits.TreeBytes
	switch {
	case b.missesDeadline(0):
		return source.ErrSlow
	case origins.isTooSlow():
		b.reject(object.CodeLimitExceeded, slowMessage, library.MaxTime)
	case tooLarge:
		const text = "builds more than %d objects, or more than %d bytes"
		b.reject(object.CodeLimitExceeded, text, limits.Objects, limits.TreeBytes)
	}
	b.cost = origins.cost()
	return nil
}

// reject records a problem with the whole kustomization, and returns the output of the failed build.
func (b *build) reject(code object.ProblemCode, format string, args ...any) source.Output {
	b.addProblem(code, b.root.file, yamltree.Start(), format, args...)
	return source.Output{Problems: b.problems}
}

// emitObjects parses the objects that kustomize built, traces their fields to the input files, and emits them.
func (b *build) emitObjects(
	objects [][]byte, origins *origins, p *yamltree.Problems, emit func(source.Document),
) (source.Output, error) {
	out := source.Output{Encrypted: b.encrypted}
	for _, text := range objects {
		if b.missesDeadline(0) {
			return source.Output{}, source.ErrSlow
		}
		out.Size += len(text)
		documents := yamltree.ParseJSON(text, p)
		if len(documents) != 1 {
			continue
		}
		v := documents[0]
		from := origins.match(v)
		origins.record(v, from)
		origins.trace(v, from)
		doc := origins.document(from)
		doc.Value, doc.File = v, &source.File{Text: text, Parse: b.reparser(from), Renderer: b}
		emit(doc)
	}
	out.Notes = b.findings(origins)
	b.texts = nil
	return out, nil
}

// smallBuild is the largest input, in bytes, that is built in this process. Whatever the content, such a build takes
// seconds at most. Nearly all kustomizations are smaller, and most build faster than a process starts.
const smallBuild = 64 << 10

// runChecked runs the build, unless it has problems or would split an encrypted value.
func (b *build) runChecked(ctx context.Context) ([][]byte, error) {
	if len(b.problems) > 0 {
		return nil, nil
	}
	if err := b.checkDelimiters(ctx); err != nil || len(b.problems) > 0 {
		return nil, err
	}
	return b.run(ctx, b.texts)
}

// run runs kustomize on the given files, and returns each built object as JSON.
func (b *build) run(ctx context.Context, texts map[string][]byte) ([][]byte, error) {
	task := library.Task{Files: texts, Dir: b.root.dir, OwnSchema: b.hasOwnSchema}
	task.Cost, task.Budget = b.cost, library.MaxTime
	if b.missesDeadline(task.Budget) {
		task.Budget = time.Until(b.deadline)
	}
	size := 0
	for _, text := range texts {
		size += len(text)
	}
	if b.printsWarnings() { // the library prints warnings to stderr; only a child's can be discarded
		return library.BuildInChild(ctx, cmp.Or(b.program, child.Self), task)
	}
	if size <= smallBuild || b.program == "" {
		return library.Build(task)
	}
	return library.BuildInChild(ctx, b.program, task)
}

// reparser returns a function that re-parses a built object with the given origin. The function keeps no parsed
// documents in memory.
func (b *build) reparser(from *origin) func([]byte, *yamltree.Problems) []*yamltree.Value {
	index := -1
	if from != nil {
		index = from.index
	}
	return func(text []byte, p *yamltree.Problems) []*yamltree.Value {
		b.mu.Lock()
		defer b.mu.Unlock()
		documents := yamltree.ParseJSON(text, p)
		origins := b.origins()
		if index < 0 {
			origins.trace(documents[0], nil)
		} else {
			origins.trace(documents[0], origins.list[index])
		}
		return documents
	}
}
