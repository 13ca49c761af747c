package setup

import (
	"context"
	"path"
	"slices"

	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/encrypted"
	"github.com/mainstay-cluster/mainstay/manifest/filetree"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/source/compose/project"
)

func choiceOf(files *source.Repository, entry object.ComposeProjectSpec) project.Choice {
	return project.Choice{File: project.MainFile(files, entry), ComposeProjectSpec: entry}
}

// readProjects sets in.projects and in.envFiles.
func (in *initializer) readProjects(ctx context.Context) error {
	files, err := in.readRepository(ctx)
	if err != nil {
		return err
	}
	in.projects, in.envFiles = nil, envFiles{}
	scope := &source.Scope{Repository: files, Cluster: in.cluster().Spec}
	for _, dir := range scope.Cluster.Follow {
		scope.Followed = append(scope.Followed, path.Join(files.Subdir(), dir))
	}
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
		in.projects = append(in.projects, deployedProject{
			Draft:   draft,
			entry:   choice.ComposeProjectSpec,
			verdict: v,
			survey:  in.set.Survey,
			files:   &in.directory,
			lacks:   in.lackedFiles(ctx, draft, choice),
		})
		for _, name := range draft.VariableFiles {
			in.envFiles.add(ctx, files, name)
		}
	}
	return nil
}

// lackedFiles returns the files of variables that Git ignores, and for which a project needs an envFile.
func (in *initializer) lackedFiles(ctx context.Context, d *project.Draft, choice project.Choice) []string {
	if choice.EnvFile != "" {
		return nil
	}
	var found envFiles
	for _, name := range d.VariableFiles {
		isNeeded := name != path.Join(d.Dir, project.DotEnv) || in.needsEnvFile(ctx, d)
		if path.Base(name) == project.DotEnv && isNeeded {
			found.add(ctx, d.Repository, name)
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(append(found.ignored, d.IgnoredEnvFiles...))))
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
