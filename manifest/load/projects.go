package load

import (
	"cmp"
	"context"
	"errors"
	"path"
	"slices"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/encrypted"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// expandProjects sets p.projects. It needs the expansions of Flux and Argo CD, because a file that one of their
// applications takes over is not a project.
func (p *pass) expandProjects(ctx context.Context) error {
	e := &expansion{}
	p.projects = e
	claimed := p.claimed()
	isClaimed := func(name string) bool { return claimed[p.scope.Repository.DisplayPath(name)] }
	mains := slices.DeleteFunc(slices.Clone(p.composeFiles), isClaimed)
	if len(mains) == 0 {
		return nil
	}
	apps, files, err := p.compose.Applications(ctx, &p.scope, mains, p.middlewares)
	if err != nil {
		return err
	}
	e.applications = make([]*builtApplication, len(apps))
	errs := make([]error, len(apps))
	inParallel(len(apps), cap(p.slots), func(i int) {
		e.applications[i] = &builtApplication{Application: apps[i]}
		errs[i] = p.build(ctx, nil, e.applications[i])
	})
	if err := cmp.Or(errs...); err != nil {
		return err
	}
	for i, m := range p.files {
		name := path.Join(p.prefix, p.listing.Files[i].Path)
		if m == nil || claimed[name] {
			continue
		}
		isTaken, err := files.Takes(ctx, p.listing.Files[i], m.Count(), len(m.Problems))
		if err != nil {
			return err
		}
		if isTaken {
			e.taken = append(e.taken, name)
		}
	}
	files.Clean(p.listing)
	e.used, e.notes = files.Used, files.Notes
	for i := range p.scope.Cluster.Previews {
		notes, err := p.previewNotes(ctx, i)
		if err != nil {
			return err
		}
		e.notes = append(e.notes, notes...)
	}
	return nil
}

// previewNotes checks the envFile of an entry of spec.previews, which no commit deploys. If the file is unreadable,
// each preview reports that.
func (p *pass) previewNotes(ctx context.Context, entry int) (notes []source.Note, err error) {
	spec, repository := p.scope.Cluster.Previews[entry], p.scope.Repository.Fork()
	var text []byte
	name := path.Join(repository.Subdir(), spec.EnvFile)
	if spec.EnvFile != "" {
		file, err := repository.Follow(ctx, name)
		if err == nil && file.Mode == ModeFile {
			text, err = repository.Read(ctx, file)
		}
		if _, isAnswer := errors.AsType[*source.PathError](err); isAnswer {
			return nil, nil
		}
		if err != nil {
			return nil, err
		}
	}
	if spec.DataFrom != "" && !source.SetsPreviewPassword(text) {
		const format = "previews wait until their envFile sets %s: otherwise anyone could see the data of dataFrom"
		field := p.scope.Cluster.Previews.Field(entry)
		note := p.cluster.FieldProblem(object.CodeMissingField, field, format, source.PreviewPasswordVariable)
		notes = append(notes, source.NoteOf(note))
	}
	if _, file := encrypted.Read(name, text, encrypted.Env, new(yamltree.Problems)); file != nil {
		notes = append(notes, source.EncryptedFile{File: file, Path: repository.DisplayPath(name)}.Notes()...)
	}
	return notes, nil
}
