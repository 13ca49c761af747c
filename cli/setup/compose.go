package setup

import (
	"cmp"
	"context"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/encrypted"
	"github.com/mainstay-cluster/mainstay/manifest/filetree"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/source/compose"
	"github.com/mainstay-cluster/mainstay/manifest/source/compose/project"
)

// EnvFiles are the files with the variables of Compose projects.
type EnvFiles struct {
	Ignored   []string // by Git, so a cluster would not get them
	Plain     []string // they would be committed in plain text
	Encrypted []string
}

// scanProjects records the files of variables of the projects in top that would be deployed.
func (r *Repository) scanProjects(ctx context.Context, files []filetree.Entry, top string) error {
	own := cmp.Or(r.OwnProject, &OwnProject{})
	for _, file := range files {
		holds := func(dir string) bool { return isWithin(file.Path, dir) }
		isDeployed := holds(top) && !slices.ContainsFunc(slices.Concat(own.Foreign, own.Unused), holds)
		if compose.IsFileName(file.Path) && isDeployed || slices.Contains(own.Files, file.Path) {
			if err := r.scanEnvFiles(ctx, r.files, file.Path); err != nil {
				return err
			}
		}
	}
	return nil
}

// scanEnvFiles records the files of variables that a project reads. It adds those beside it that have such a name,
// because an invalid project or a disabled service is not read to the end.
func (r *Repository) scanEnvFiles(ctx context.Context, repository *source.Repository, composeFile string) error {
	p, _ := project.Read(ctx, repository, composeFile) // lint reports its problems
	names := p.VariableFiles
	dir, err := repository.Find(ctx, filetree.Parent(composeFile))
	if err != nil {
		return err
	}
	files, err := repository.List(ctx, dir)
	for _, file := range files {
		name := path.Base(file.Path)
		// An ignored .env.local that nothing reads is where it belongs.
		isVariant := strings.HasPrefix(name, ".env.") && file.Mode != filetree.ModeIgnored
		if (isVariant || strings.HasSuffix(name, ".env")) && !templateName.MatchString(name) {
			names = append(names, file.Path)
		}
	}
	for _, link := range names {
		if name, err := repository.RealPath(ctx, link); err == nil {
			file, _ := repository.Find(ctx, name) // its mode says what is wrong
			file.Path = name                      // Git may ignore one of its directories
			r.EnvFiles.add(ctx, repository, file)
		}
	}
	return err
}

var templateName = regexp.MustCompile(`sample|example|template|\.dist$`)

// add records a file once, although several links may lead to it.
func (e *EnvFiles) add(ctx context.Context, repository *source.Repository, file filetree.Entry) {
	if slices.Contains(slices.Concat(e.Ignored, e.Plain, e.Encrypted), file.Path) {
		return
	}
	switch file.Mode {
	case filetree.ModeIgnored:
		e.Ignored = append(e.Ignored, file.Path)
	case filetree.ModeFile:
		if text, _ := repository.Read(ctx, file); encrypted.IsEncrypted(text) {
			e.Encrypted = append(e.Encrypted, file.Path)
		} else if len(text) > 0 {
			e.Plain = append(e.Plain, file.Path)
		}
	}
}

// deployedEnvFiles returns nothing for a repository whose Compose files the cluster does not read.
func (in *initializer) deployedEnvFiles() EnvFiles {
	isProject := func(app Application) bool { return app.Kind == object.ComposeKind }
	if in.sort != Compose && !slices.ContainsFunc(ApplicationsOf(in.set.Survey), isProject) {
		return EnvFiles{}
	}
	return in.envFiles
}
