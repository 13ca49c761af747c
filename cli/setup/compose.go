package setup

import (
	"context"
	"path"
	"slices"

	"github.com/mainstay-cluster/mainstay/cli/worktree"
	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/encrypted"
	"github.com/mainstay-cluster/mainstay/manifest/filetree"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/source/compose/project"
	"github.com/mainstay-cluster/mainstay/manifest/survey"
)

// readDraft reads the project of an entry of spec.compose from the working tree, as it is now.
func (in *initializer) readDraft(ctx context.Context, entry object.ComposeProjectSpec) (*project.Draft, error) {
	files, err := in.readRepository()
	if err != nil {
		return nil, err
	}
	return project.ReadDraft(ctx, files, choiceOf(files, entry))
}

func (in *initializer) readRepository() (*source.Repository, error) {
	tree, err := worktree.Read(in.dir, in.dir)
	if err != nil {
		return nil, err
	}
	return source.NewRepository(tree, new(filetree.DirCache)), nil
}

func choiceOf(files *source.Repository, entry object.ComposeProjectSpec) project.Choice {
	return project.Choice{File: project.MainFile(files, entry), ComposeProjectSpec: entry}
}

// deployedProject is a Compose project that the last load has found, and that is not skipped.
type deployedProject struct {
	*project.Draft
	entry   object.ComposeProjectSpec // zero if it has none
	verdict *survey.Verdict
}

// readProjects sets in.projects and in.envFiles.
func (in *initializer) readProjects(ctx context.Context) error {
	files, err := in.readRepository()
	if err != nil {
		return err
	}
	in.projects, in.envFiles = nil, envFiles{}
	scope := &source.Scope{Repository: files, Cluster: in.cluster().Spec}
	for _, v := range in.set.Survey.Applications {
		if !v.IsProject() || v.Skipped != nil {
			continue
		}
		choices := project.ChoicesOf(scope, in.inRepository(v.Object.Place("").Path))
		isOwn := func(c project.Choice) bool { return composeview.ObjectName(c.Name) == v.Namespace }
		choice := choices[max(0, slices.IndexFunc(choices, isOwn))] // only the first may lack a name
		draft, err := project.ReadDraft(ctx, files, choice)
		if err != nil {
			return err
		}
		in.projects = append(in.projects, deployedProject{draft, choice.ComposeProjectSpec, v})
		for _, name := range draft.VariableFiles {
			in.envFiles.add(ctx, files, name)
		}
		if !in.needsEnvFile(ctx, draft) {
			isOwn := func(name string) bool { return name == path.Join(draft.Dir, project.DotEnv) }
			in.envFiles.ignored = slices.DeleteFunc(in.envFiles.ignored, isOwn)
		}
	}
	return nil
}

// envFiles are the files that Compose projects read variables from.
type envFiles struct {
	ignored   []string // by Git, so a cluster would not get them
	plain     []string // they would be committed in plain text
	encrypted []string
}

// add records a file once, although several links may lead to it.
func (e *envFiles) add(ctx context.Context, repository *source.Repository, link string) {
	name, err := repository.RealPath(ctx, link)
	if err != nil || slices.Contains(slices.Concat(e.ignored, e.plain, e.encrypted), name) {
		return
	}
	switch file, _ := repository.Find(ctx, name); file.Mode { // its mode says what is wrong
	case filetree.ModeIgnored:
		e.ignored = append(e.ignored, name)
	case filetree.ModeFile:
		if text, _ := repository.Read(ctx, file); encrypted.IsEncrypted(text) {
			e.encrypted = append(e.encrypted, name)
		} else if len(text) > 0 {
			e.plain = append(e.plain, name)
		}
	}
}

// ownDotEnv returns what sort of file a project's .env is.
func ownDotEnv(ctx context.Context, d *project.Draft) (found envFiles) {
	found.add(ctx, d.Repository, path.Join(d.Dir, project.DotEnv))
	return found
}
