package setup

import (
	"bytes"
	"cmp"
	"context"
	"maps"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/buildcontext"
	"github.com/mainstay-cluster/mainstay/manifest/filetree"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/source/compose/project"
)

var (
	dockerfileName = regexp.MustCompile(`(?i)^(dockerfile([._-].*)?|.*\.dockerfile|containerfile)$`)
	// deployedDockerfile matches the names that are for production. A directory's longest one counts.
	deployedDockerfile = regexp.MustCompile(`^(Dockerfile([.-]prod(uction)?)?|prod(uction)?\.Dockerfile|` +
		`dockerfile|Containerfile)$`)
	foreignDir  = regexp.MustCompile(`(^|/)(node_modules|vendor|third_party|docs?|templates?)/`)
	exposedPort = regexp.MustCompile(`(?im)^\s*EXPOSE\s+(\d+)(/tcp)?(\s|$)`)
)

// packageFiles are the files by which the top directory of a program is recognized.
var packageFiles = []string{
	"Cargo.toml", "Gemfile", "build.gradle", "build.gradle.kts", "composer.json", "go.mod", "manage.py", "mix.exs",
	"package.json", "pom.xml", "pyproject.toml", "requirements.txt",
}

func isDockerfile(name string) bool { return dockerfileName.MatchString(path.Base(name)) }

func (r *Repository) hasSourceCode(top string) bool {
	return slices.ContainsFunc(packageFiles, func(name string) bool { return r.has(path.Join(top, name)) })
}

func (r *Repository) has(name string) bool { return slices.Contains(r.all, name) }

// read returns the content of a file that Git has, or nothing. lint reports what cannot be read.
func (r *Repository) read(ctx context.Context, name string) []byte {
	entry, err := r.files.Follow(ctx, name)
	if err != nil || entry.Mode != filetree.ModeFile {
		return nil
	}
	text, _ := r.files.Read(ctx, entry)
	return text
}

// findDockerfiles returns the Dockerfile in top, or else one for each directory below it that is not for development.
func (r *Repository) findDockerfiles(top string) []string {
	byDir := map[string]string{}
	for _, name := range r.all {
		below := strings.TrimPrefix(name, top+"/")
		switch dir := path.Dir(name); {
		case !deployedDockerfile.MatchString(path.Base(name)) || !isWithin(name, top):
		case testDirOf(name, top) != "" || foreignDir.MatchString(below) || isForDevelopment(below):
		case len(name) > len(byDir[dir]):
			byDir[dir] = name
		}
	}
	if byDir[top] != "" {
		return []string{byDir[top]}
	}
	return slices.Sorted(maps.Values(byDir))
}

// contextOf returns the directory that a Dockerfile takes its files from: its own, unless the file shows otherwise.
func (r *Repository) contextOf(ctx context.Context, dockerfile, top string) string {
	dir := path.Dir(dockerfile)
	finds := func(context string) bool {
		spec := &object.ImageBuildSpec{Dockerfile: relativePath(context, dockerfile)}
		_, err := buildcontext.Select(ctx, r.files, context, spec, new(buildcontext.Cache))
		return err == nil
	}
	if dir == top || !finds(top) {
		return dir
	}
	namesOwnPath := bytes.Contains(r.read(ctx, dockerfile), []byte(relativePath(top, dir)+"/"))
	if namesOwnPath || !finds(dir) || r.hasSourceCode(top) && !r.hasSourceCode(dir) {
		return top
	}
	return dir
}

// portOf returns the port that a Dockerfile exposes last, or 0. The last stage is the one that runs.
func (r *Repository) portOf(ctx context.Context, dockerfile string) (port int) {
	for _, match := range exposedPort.FindAllSubmatch(r.read(ctx, dockerfile), -1) {
		port, _ = strconv.Atoi(string(match[1])) // it has only digits
	}
	return port
}

// relativePath returns the path from one directory of the repository to a file of it.
func relativePath(dir, name string) string {
	relative, _ := filepath.Rel(cmp.Or(dir, "."), cmp.Or(name, ".")) // both are relative to the root
	return filepath.ToSlash(relative)
}

// unusedByBuilds returns the Compose files of a project that none of its Dockerfiles names.
func (r *Repository) unusedByBuilds(ctx context.Context, p *project.Draft) []string {
	names := slices.Clone(p.Files)
	for _, s := range p.Services {
		if s.Build != nil {
			text := s.Build.DockerfileInline + string(r.read(ctx, path.Join(s.Build.Context, s.Build.Dockerfile)))
			names = slices.DeleteFunc(names, func(name string) bool { return strings.Contains(text, path.Base(name)) })
		}
	}
	return names
}

// buildFiles returns the files of the repository that a service is built from, or nil. lint reports a broken build.
func buildFiles(ctx context.Context, files *source.Repository, s types.ServiceConfig) *buildcontext.Selection {
	if s.Build == nil {
		return nil
	}
	spec := &object.ImageBuildSpec{Dockerfile: s.Build.Dockerfile, DockerfileInline: s.Build.DockerfileInline}
	spec.Target = s.Build.Target
	selection, _ := buildcontext.Select(ctx, files, s.Build.Context, spec, new(buildcontext.Cache))
	return selection
}
