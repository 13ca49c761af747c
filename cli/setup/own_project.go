package setup

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/manifest/source/compose"
	"github.com/mainstay-cluster/mainstay/manifest/survey"
)

// OwnProject is the Compose project of an application's repository, as `init` proposes to deploy it. Paths are relative
// to the repository's root.
type OwnProject struct {
	Files       []string // in the order in which they are merged; none if there is only a Dockerfile
	Unused      []string // the other Compose files beside them
	Dockerfiles []string // see findDockerfiles
	Contexts    []string // the directories that Files build from
	IsNamed     bool     // Files name the project
	// Foreign are the files and directories that must not be read: source code, tests and other main files.
	Foreign []string

	candidates map[string]composeFile // Files and Unused
	// script is the file of the repository that runs Compose with Files, or "".
	script string
}

var (
	productionName = regexp.MustCompile(`^((docker-)?compose[._-]prod(uction)?|prod(uction)?[._-](docker-)?compose|` +
		`production)\.ya?ml$`)
	overrideName    = regexp.MustCompile(`^(docker-)?compose\.override\.ya?ml$`)
	developmentName = regexp.MustCompile(`(?i)(^|[/._-])(dev|devel|develop|development|` +
		`local|debug|tests?|ci|override)($|[/._-])`)
	sharedName    = regexp.MustCompile(`(^|[._-])(base|common|shared)[._-]`)
	deployDirName = regexp.MustCompile(`^(docker|compose|deploy|deployment|infra|ops)$`)
	testDirPrefix = regexp.MustCompile(`^(.*?/)??(tests?|__tests__|e2e|spec|fixtures|testdata|examples?)/`)
)

// composeFile is what a Compose file says before it is merged and interpolated.
type composeFile map[string]any

func (f composeFile) services() map[string]map[string]any {
	services := map[string]map[string]any{}
	all, _ := f["services"].(map[string]any)
	for name, service := range all {
		services[name], _ = service.(map[string]any)
	}
	return services
}

// isCompletedBy reports whether a file can be used with only a base file, which may be nil.
func (f composeFile) isCompletedBy(base composeFile) bool {
	hasImage := func(service map[string]any) bool {
		return service["image"] != nil || service["build"] != nil || service["extends"] != nil
	}
	own, inherited := f.services(), base.services()
	for name, service := range own {
		if !hasImage(service) && !hasImage(inherited[name]) {
			return false
		}
		for _, needed := range dependenciesOf(service) {
			_, isOwn := own[needed]
			if !isOwn && inherited[needed] == nil && f["include"] == nil {
				return false
			}
		}
	}
	return true
}

func dependenciesOf(service map[string]any) []string {
	byName, _ := service["depends_on"].(map[string]any)
	names := slices.Collect(maps.Keys(byName))
	for _, name := range listAt(service, "depends_on") {
		names = append(names, fmt.Sprint(name))
	}
	return names
}

// contexts returns the build contexts that are plain relative paths.
func (f composeFile) contexts() (dirs []string) {
	for _, service := range f.services() {
		dir := cmp.Or(textAt(service, "build"), textAt(service, "build", "context"), ".")
		if service["build"] != nil && !path.IsAbs(dir) && !strings.ContainsAny(dir, ":$") {
			dirs = append(dirs, dir)
		}
	}
	return dirs
}

// findOwnProject returns nil unless top is an application's directory, or has a Compose file for production.
func (r *Repository) findOwnProject(ctx context.Context, top string) *OwnProject {
	p := &OwnProject{candidates: r.composeCandidates(ctx, top)}
	isAlone := !r.deploysOtherwise(top, p.candidates)
	p.Dockerfiles = slices.DeleteFunc(r.findDockerfiles(top), func(name string) bool {
		return path.Dir(name) != top && !isAlone // it belongs to one of several projects
	})
	files := chooseFiles(p.names(), p.candidates)
	if listed, script := r.findComposeCommand(ctx, top, files, p.candidates); listed != nil {
		files, p.script = listed, script
	}
	hasProductionFile := slices.ContainsFunc(files, isProductionFile)
	if others := slices.DeleteFunc(p.names(), isForDevelopment); len(files) == 0 && len(others) == 1 && isAlone {
		if hasProductionFile = p.candidates[others[0]].isCompletedBy(nil); hasProductionFile {
			files = others // such as docker-compose.server.yml
		}
	}
	r.useFiles(p, top, files)
	buildsNothing := len(p.Contexts) == 0 && len(p.Dockerfiles) > 0
	if buildsNothing && !hasProductionFile && r.readHosting(ctx, top).File != "" {
		r.useFiles(p, top, nil) // that file describes production
	}
	hasCode := len(p.Dockerfiles) > 0 || isAlone && r.hasSourceCode(top)
	switch {
	case len(p.Files) == 0 && len(p.Dockerfiles) > 0 && isAlone:
	case len(p.Files) == 0:
		return nil
	case !hasCode && len(p.Contexts) == 0 && !hasProductionFile:
		return nil
	}
	return p
}

// names returns the paths of all Compose files, the outermost first.
func (p *OwnProject) names() []string {
	return slices.SortedFunc(maps.Keys(p.candidates), func(a, b string) int {
		return cmp.Or(strings.Count(a, "/")-strings.Count(b, "/"), strings.Compare(a, b))
	})
}

// useFiles sets p.Files, and all that follows from them.
func (r *Repository) useFiles(p *OwnProject, top string, files []string) {
	p.Files, p.Contexts = files, nil
	p.IsNamed = false
	for _, name := range files {
		for _, dir := range p.candidates[name].contexts() {
			p.Contexts = append(p.Contexts, path.Join(path.Dir(files[0]), dir))
		}
		p.IsNamed = p.IsNamed || p.candidates[name]["name"] != nil
	}
	p.Unused = slices.DeleteFunc(p.names(), func(name string) bool { return slices.Contains(files, name) })
	p.Foreign = r.foreignPaths(p, top)
}

// alternatives returns the lists of files that make up a whole project. The first one is p.Files.
func (p *OwnProject) alternatives() [][]string {
	all := [][]string{p.Files}
	add := func(files ...string) {
		if !slices.ContainsFunc(all, func(other []string) bool { return slices.Equal(other, files) }) {
			all = append(all, files)
		}
	}
	for _, name := range slices.DeleteFunc(p.names(), isForDevelopment) {
		if p.candidates[name].isCompletedBy(nil) {
			add(name)
		}
		for _, base := range p.names() {
			isBase := compose.IsFileName(base) && !compose.IsFileName(name) && path.Dir(base) == path.Dir(name)
			if isBase && p.candidates[name].isCompletedBy(p.candidates[base]) {
				add(base, name)
			}
		}
	}
	return all
}

// composeCandidates returns the Compose files in top and in those of its children that are named for deployment.
func (r *Repository) composeCandidates(ctx context.Context, top string) map[string]composeFile {
	candidates := map[string]composeFile{}
	for _, name := range r.manifests {
		dir := path.Dir(name)
		isNear := dir == top || path.Dir(dir) == top && deployDirName.MatchString(path.Base(dir))
		mayBeCompose := strings.Contains(path.Base(name), "compose") || sharedName.MatchString(path.Base(name))
		if !isNear || !mayBeCompose && !isProductionFile(name) {
			continue
		}
		entry, _ := r.files.Find(ctx, name)
		text, _ := r.files.Read(ctx, entry) // lint reports what cannot be read
		for _, d := range survey.Skim(text) {
			if d.Content["services"] != nil || d.Content["include"] != nil {
				candidates[name] = d.Content
			}
		}
	}
	return candidates
}

func isForDevelopment(name string) bool { return developmentName.MatchString(name) }
func isProductionFile(name string) bool { return productionName.MatchString(path.Base(name)) }
func isOverrideFile(name string) bool   { return overrideName.MatchString(path.Base(name)) }

// chooseFiles returns the files for production. names has the keys of files, with the outermost first.
func chooseFiles(names []string, files map[string]composeFile) []string {
	first := func(dir string, matches func(string) bool) string {
		for _, name := range names {
			if matches(name) && (dir == "" || path.Dir(name) == dir) {
				return name
			}
		}
		return ""
	}
	production := first("", isProductionFile)
	base := first("", compose.IsFileName)
	if production != "" {
		base = cmp.Or(first(path.Dir(production), compose.IsFileName), base)
	}
	// With an override file for development, the main file holds what all environments share.
	isBaseShared := first(path.Dir(base), isOverrideFile) != ""
	if production != "" && files[production].isCompletedBy(nil) && !isBaseShared {
		base = ""
	} else if production != "" && !files[production].isCompletedBy(files[base]) {
		base = cmp.Or(first("", func(name string) bool {
			return sharedName.MatchString(path.Base(name)) && files[production].isCompletedBy(files[name])
		}), base)
	}
	if base == "" && !files[production].isCompletedBy(nil) {
		base = first("", func(name string) bool { return files[production].isCompletedBy(files[name]) })
	}
	return slices.DeleteFunc([]string{base, production}, func(name string) bool { return name == "" })
}

// deploysOtherwise reports whether top has workloads, charts or Compose projects, apart from those of tests and own.
func (r *Repository) deploysOtherwise(top string, own map[string]composeFile) bool {
	return slices.ContainsFunc(r.manifests, func(name string) bool {
		isOwnOrTest := own[name] != nil || testDirOf(name, top) != ""
		return isWithin(name, top) && !isOwnOrTest && r.deploys(name)
	})
}

// runsNothing reports whether top has no file that would run something.
func (r *Repository) runsNothing(top string) bool {
	return (r.Sort == Empty || r.Sort == Plain) && !r.deploysOtherwise(top, nil)
}

// deploys reports whether a file would run something.
func (r *Repository) deploys(name string) bool {
	return r.workloads[name] || compose.IsFileName(name) || r.chartOf(name) != ""
}

// testDirOf returns the outermost directory of tests or examples below top that holds a file, or "".
func testDirOf(name, top string) string {
	if dir := testDirPrefix.FindString(strings.TrimPrefix(name, top+"/")); dir != "" {
		return path.Join(top, dir)
	}
	return ""
}

// foreignPaths returns the value of OwnProject.Foreign.
func (r *Repository) foreignPaths(p *OwnProject, top string) (paths []string) {
	isAllSource := slices.Contains(p.Contexts, top) || len(p.Files) == 0 || r.hasSourceCode(top)
	for dir := range r.dirs {
		isSource := slices.Contains(p.Contexts, dir) || path.Dir(dir) == top && isAllSource
		if isSource && dir != top && isWithin(dir, top) {
			paths = append(paths, dir)
		}
	}
	for _, name := range r.manifests {
		if dir := testDirOf(name, top); dir != "" && isWithin(name, top) {
			paths = append(paths, dir)
		}
	}
	for _, name := range p.Unused {
		if len(p.Files) == 0 || path.Dir(name) != path.Dir(p.Files[0]) {
			paths = append(paths, name)
		}
	}
	return outermost(slices.Compact(slices.Sorted(slices.Values(paths))))
}
