package setup

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/format"
	"github.com/compose-spec/compose-go/v2/types"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/jsontree"
	"github.com/mainstay-cluster/mainstay/manifest/source/compose/convert"
	"github.com/mainstay-cluster/mainstay/manifest/source/compose/project"
)

const needsDockerfile = "Mainstay builds only from a Dockerfile, and this repository has none: add one"

// warningList has the warnings that follow the table of services.
type warningList []string

// addWarnings says where the table of services may differ from what the owner expects.
func (in *initializer) addWarnings(ctx context.Context, found *Repository) {
	var databases []string
	for i, p := range in.projects {
		for _, name := range p.ServiceNames() {
			if publishesDatabase(p.Draft, p.Services[name]) {
				databases = append(databases, p.Name+"/"+name)
			}
		}
		hasSameFiles := func(other deployedProject) bool { return slices.Equal(other.MainFiles, p.MainFiles) }
		if found.OwnProject != nil && !slices.ContainsFunc(in.projects[:i], hasSameFiles) {
			in.warnings.checkProject(ctx, p)
			in.warnings.checkServices(ctx, p)
			in.warnings.checkStarts(ctx, p, found)
		}
	}
	for _, name := range in.envFiles.plain {
		hasSecrets := slices.ContainsFunc(in.readVariables(name), envEntry.seemsSecret)
		if hasSecrets && !slices.Contains(in.filesToEncrypt(), name) {
			in.warnings.add("Production would use the passwords in %s, which Git has in plain text.", name)
		}
	}
	if len(databases) > 0 {
		const text = "A database would be open to everyone who can reach the server: %s. " +
			"Remove its ports, or put 127.0.0.1: before them."
		in.warnings.add(text, strings.Join(databases, ", "))
	}
	if found.OwnProject != nil && in.countServices() > 0 {
		in.warnAboutBuilds(ctx, found)
	}
}

func (w *warningList) add(format string, args ...any) { *w = append(*w, fmt.Sprintf(format, args...)) }

func (w *warningList) checkProject(ctx context.Context, p deployedProject) {
	if facts, _ := developmentSigns(ctx, p.Draft); len(facts) > 0 {
		w.add("%s has settings that look like those for development: %s.", p.Name, display.ListSome(facts, 8, "; "))
	}
	if off := p.DisabledServiceNames(); len(off) > 0 {
		w.add("Not deployed, because their profiles are off: %s.", strings.Join(off, ", "))
	} else if len(p.Services) == 0 {
		w.add("It is not known what %s would run: see `mainstay lint`.", p.Root)
	}
	for _, name := range p.ServiceNames() {
		if s := p.Services[name]; convert.IsDatabase(s) && len(p.keptData(s)) == 0 && !isCache(s) {
			w.add("%s has no volume, so its data is kept only if its image declares one. Give it a named one.", name)
		}
	}
}

// checkServices points out the empty cells of the table, and the values of a developer's machine.
func (w *warningList) checkServices(ctx context.Context, p deployedProject) {
	var stateless, local []string
	isPublic, copiesDotEnv := false, false
	dotEnv := path.Join(p.Dir, project.DotEnv)
	for _, name := range p.ServiceNames() {
		s := p.Services[name]
		isPublic = isPublic || len(hostsOf(p.Draft, s))+len(publicPorts(p.Draft, s)) > 0
		if p.isBuilt(s) && len(p.keptData(s)) == 0 && !p.isOneOff(s) && !p.isInFront(s) {
			stateless = append(stateless, name)
		}
		for variable, value := range s.Environment {
			if strings.Contains(ptr.Deref(value, ""), "localhost") {
				local = append(local, variable)
			}
		}
		if files := buildFiles(ctx, p.Repository, s); files != nil && files.Has(dotEnv) {
			copiesDotEnv = true
		}
	}
	if len(stateless) > 0 {
		const text = "Without a writable volume, uploads or SQLite files of %s would be lost with each deploy."
		w.add(text, strings.Join(stateless, " or "))
	}
	if len(local) > 0 {
		w.add("Check the variables that name localhost: %s.", listNames(local))
	}
	if copiesDotEnv && p.entry.EnvFile != "" {
		w.add("An image gets %s as Git has it. If the application reads that file, it has those values, "+
			"unless its service has `env_file: .env` and %s overrides them.", dotEnv, p.entry.EnvFile)
	}
	if !isPublic && len(p.Services) > 0 {
		w.add("Nothing of %s is public. To serve a service, give it `x-mainstay: {host: NAME, port: PORT}`.", p.Name)
	}
}

// checkUnusedFiles names the services and the named volumes that only an unused file has.
func (w *warningList) checkUnusedFiles(p *OwnProject, d *project.Draft) {
	for _, file := range p.Unused {
		var lacking []string
		for name, unused := range p.candidates[file].services() {
			s, isKnown := d.AllServices()[name]
			if !isKnown && !isForDevelopment(file) {
				lacking = append(lacking, name)
			}
			for _, entry := range listAt(unused, "volumes") {
				v, _ := format.ParseVolume(fmt.Sprint(entry))
				isNamed := v.Type == types.VolumeTypeVolume && plainWord.MatchString(v.Source)
				isMounted := func(other types.ServiceVolumeConfig) bool { return isWithin(v.Target, other.Target) }
				if isKnown && isNamed && !slices.ContainsFunc(s.Volumes, isMounted) {
					lacking = append(lacking, fmt.Sprintf("the volume of %s at %s", name, v.Target))
				}
			}
		}
		slices.Sort(lacking)
		if len(lacking) > 0 {
			w.add("Not deployed, because only %s has them: %s.", file, strings.Join(lacking, ", "))
		}
	}
}

func isCache(s types.ServiceConfig) bool {
	return strings.Contains(s.Image, "redis") || strings.Contains(s.Image, "valkey")
}

// warnAboutBuilds says which of the application's code a push would not deploy.
func (in *initializer) warnAboutBuilds(ctx context.Context, found *Repository) {
	const pipeline = "If a pipeline builds the image, let it run `mainstay set image` or `mainstay update`."
	p, own := in.projects[0], found.OwnProject
	var additions []string
	for _, name := range p.ServiceNames() {
		if line := found.unusedBuild(ctx, name, p.Dir); line != "" && !p.isBuilt(p.builderOf(p.Services[name])) {
			additions = append(additions, fmt.Sprintf("give %s `%s`", name, line))
		}
	}
	builds := func(p deployedProject) bool {
		return slices.ContainsFunc(p.ServiceNames(), func(name string) bool { return p.isBuilt(p.Services[name]) })
	}
	const nothing = "A push of new code deploys nothing, because no service is built."
	switch {
	case len(additions) > 0:
		in.warnings.add("A push does not update an image that is pulled. To build it, %s. "+pipeline,
			strings.Join(additions, ", and "))
	case slices.ContainsFunc(in.projects, builds):
	case len(own.Dockerfiles) > 0 && !found.hasDevelopmentCommand(ctx, own.Dockerfiles[0]):
		context := found.contextOf(ctx, own.Dockerfiles[0], in.path)
		line := buildLine(relativePath(p.Dir, context), relativePath(context, own.Dockerfiles[0]))
		in.warnings.add(nothing+" To build %s, give a service a line such as `%s`. "+pipeline,
			display.FirstFew(own.Dockerfiles), line)
	case found.LacksDockerfile:
		in.warnings.add(nothing + " " + needsDockerfile + ", and a service with `build: .`")
	default:
		in.warnings.add(nothing + " " + pipeline)
	}
}

// unusedBuild returns the line with which an unused file builds a service, for a Compose file in dir. It is "" if that
// may give an image for development.
func (r *Repository) unusedBuild(ctx context.Context, service, dir string) string {
	for _, name := range r.OwnProject.Unused {
		s := r.OwnProject.candidates[name].services()[service]
		written := cmp.Or(textAt(s, "build"), textAt(s, "build", "context"), ".")
		if s["build"] == nil || strings.ContainsAny(written, ":$") {
			continue
		}
		context, target := path.Join(path.Dir(name), written), textAt(s, "build", "target")
		dockerfile := path.Join(context, cmp.Or(textAt(s, "build", "dockerfile"), "Dockerfile"))
		if beside := r.findDockerfiles(path.Dir(dockerfile)); target == "" && path.Base(dockerfile) == "Dockerfile" {
			isBeside := func(other string) bool { return path.Dir(other) == path.Dir(dockerfile) }
			if i := slices.IndexFunc(beside, isBeside); i >= 0 {
				dockerfile = beside[i] // it may be named for production
			}
		}
		hasDevelopmentName := isForDevelopment(target) || isForDevelopment(path.Base(dockerfile))
		if hasDevelopmentName || r.hasDevelopmentCommand(ctx, dockerfile) {
			continue
		}
		var more []string
		for _, key := range []string{"target", "args"} {
			if value := jsontree.At(s, "build", key); value != nil {
				text, _ := json.Marshal(value) // it is from YAML
				more = append(more, key+": "+string(text))
			}
		}
		return buildLine(relativePath(dir, context), relativePath(context, dockerfile), more...)
	}
	return ""
}

// hasDevelopmentCommand reports whether any stage of a Dockerfile seems to run a server for development.
func (r *Repository) hasDevelopmentCommand(ctx context.Context, dockerfile string) bool {
	return slices.ContainsFunc(commandLine.FindAll(r.read(ctx, dockerfile), -1), developmentCommand.Match)
}
