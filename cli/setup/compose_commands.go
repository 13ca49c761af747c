package setup

import (
	"context"
	"path"
	"regexp"
	"slices"

	"github.com/mainstay-cluster/mainstay/manifest/filetree"
)

var (
	scriptName = regexp.MustCompile(`(?i)(\.sh|\.md|makefile|justfile|package\.json|taskfile\.ya?ml|^deploy)$`)
	// composeCommand matches the flags of a command that starts a project.
	composeCommand = regexp.MustCompile(`docker[ -]compose((?:[ \t]+-[\w-]+[ \t=]+\S+)+)[ \t]+up\b`)
	fileFlag       = regexp.MustCompile(`\s(?:-f|--file)[\s=]+["']?([^\s"']+)`)
	continuedLine  = regexp.MustCompile(`\\\r?\n`)
)

// findComposeCommand looks for the `docker compose -f … up` with which the repository starts the production file in
// chosen. It returns that command's files and where it is written, or nil unless all such commands agree.
func (r *Repository) findComposeCommand(
	ctx context.Context, top string, chosen []string, candidates map[string]composeFile,
) (files []string, script string) {
	i := slices.IndexFunc(chosen, isProductionFile)
	if i < 0 {
		return nil, ""
	}
	isUnknown := func(name string) bool { return candidates[name] == nil }
	for _, name := range r.scripts(ctx, top) {
		text := continuedLine.ReplaceAllString(string(r.read(ctx, name)), " ")
		for _, command := range composeCommand.FindAllStringSubmatch(text, -1) {
			var listed []string
			for _, flag := range fileFlag.FindAllStringSubmatch(command[1], -1) {
				listed = append(listed, path.Join(top, flag[1]))
			}
			switch {
			case !slices.Contains(listed, chosen[i]) || slices.ContainsFunc(listed, isUnknown):
			case files == nil:
				files, script = listed, name
			case !slices.Equal(files, listed):
				return nil, ""
			}
		}
	}
	return files, script
}

// scripts returns the pipelines of the repository, and the scripts and documents in top and its children.
func (r *Repository) scripts(ctx context.Context, top string) []string {
	names := []string{".gitlab-ci.yml"}
	for _, name := range []string{".github/workflows", ".gitea/workflows", ".forgejo/workflows"} {
		dir, err := r.files.Find(ctx, name)
		if err != nil || dir.Mode != filetree.ModeDir {
			continue
		}
		entries, _ := r.files.List(ctx, dir) // what cannot be read says nothing
		for _, e := range entries {
			names = append(names, e.Path)
		}
	}
	for _, name := range r.all {
		isNear := path.Dir(name) == top || path.Dir(path.Dir(name)) == top
		if isNear && scriptName.MatchString(path.Base(name)) {
			names = append(names, name)
		}
	}
	return names
}
