package setup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/cli/output"
	"github.com/mainstay-cluster/mainstay/cli/secrets"
	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/redact"
	"github.com/mainstay-cluster/mainstay/manifest/filetree"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/source/compose/project"
)

// productionEnvFile is the envFile that `init` proposes. No developer is likely to have an ignored file of that name.
const productionEnvFile = "production.sops.env"

const envFileHeader = `# The variables of the project %s. The cluster reads this file instead of %s.
# Give each one a value, or delete its line. Put a value that has a $ in single quotes.
# All values are encrypted, except below the line "%s". Hosts, ports and images need that line.
`

const previewVariablesStep = "Fill in the previews' variables, with none of production's secrets. " +
	"Add PREVIEW_PASSWORD, or previews are public, and those with dataFrom do not start:\nmainstay secret edit "

// templateSuffixes end the names of the files that list the variables of a .env, such as .env.example.
var templateSuffixes = []string{".example", "-example", "_example", ".sample", "-sample", ".template", ".dist"}

// envEntry is a variable of a new envFile.
type envEntry struct {
	name, value string
	example     string // its value in a template
	isReadable  bool
}

// readVariables returns the variables in a file of the working tree, which Git may ignore.
func (d *directory) readVariables(name string) (all []envEntry) {
	text, _ := os.ReadFile(d.onDisk([]string{name})[0]) // a missing file has none
	for _, match := range assignment.FindAllStringSubmatch(string(text), -1) {
		if !strings.HasPrefix(match[1], "sops_") {
			all = append(all, envEntry{name: match[1], value: strings.TrimSpace(match[2])})
		}
	}
	return all
}

// listedVariables returns the variables of a .env and of its templates. None gets the value of a developer's machine.
func (d *directory) listedVariables(dotEnv string) (all []envEntry) {
	dir := path.Dir(dotEnv)
	templates := []string{path.Join(dir, "example.env"), path.Join(dir, "sample.env")}
	for _, suffix := range templateSuffixes {
		templates = append(templates, dotEnv+suffix, path.Join(dir, "env"+suffix))
	}
	for _, template := range templates {
		for _, v := range d.readVariables(template) {
			all = append(all, envEntry{name: v.name, example: v.value})
		}
	}
	for _, v := range d.readVariables(dotEnv) {
		all = append(all, envEntry{name: v.name})
	}
	return all
}

func (e envEntry) seemsSecret() bool {
	return redact.Setting(e.name, e.value) != e.value || strings.Contains(e.value, "\n")
}

// neededVariables returns the entries of a project's envFile. siblings are the envFiles of its other environments.
func (in *initializer) neededVariables(ctx context.Context, d *project.Draft, siblings ...string) (all []envEntry) {
	dotEnv := path.Join(d.Dir, project.DotEnv)
	var known []envEntry
	if len(ownDotEnv(ctx, d).plain) > 0 { // its settings are the whole team's
		known = slices.DeleteFunc(in.readVariables(dotEnv), envEntry.seemsSecret)
	}
	sources := append([]string{dotEnv}, d.DotEnvs...)
	if len(siblings) > 0 { // the owner has already chosen among those
		known, sources = nil, nil
	}
	for _, name := range sources {
		known = append(known, in.listedVariables(name)...)
	}
	for _, name := range siblings {
		for _, v := range in.readVariables(name) {
			known = append(known, envEntry{name: v.name})
		}
	}
	uses := map[string]project.Use{}
	for _, use := range d.Uses {
		uses[use.Name] = use
		if !use.IsSet && (use.IsRequired || redact.IsSecret(use.Name, "")) {
			known = append(known, envEntry{name: use.Name})
		}
	}
	isLoadedWhole := len(d.DotEnvs) > 0 || in.offersDotEnv
	for _, e := range known {
		use, isUsed := uses[e.name]
		isSetting := strings.HasPrefix(e.name, "COMPOSE_") && e.name != "COMPOSE_FILE"
		mustBeReadable := use.MustBeReadable || isSetting || strings.Contains(e.value+e.example, "${")
		e.isReadable = mustBeReadable && !redact.IsSecret(e.name, "") // lint then explains the conflict
		isNeeded := isUsed || isSetting || isLoadedWhole
		if isNeeded && !slices.ContainsFunc(all, func(other envEntry) bool { return other.name == e.name }) {
			all = append(all, e)
		}
	}
	return all
}

// needsEnvFile reports whether a project needs variables that the repository lacks, or has only for development.
func (in *initializer) needsEnvFile(ctx context.Context, d *project.Draft) bool {
	own := ownDotEnv(ctx, d)
	lacksFile := len(d.DotEnvs) > 0 && len(own.plain) == 0 || len(d.IgnoredEnvFiles) > 0
	lacksValue := slices.ContainsFunc(in.neededVariables(ctx, d), func(e envEntry) bool { return e.value == "" })
	hasOwnFile := len(own.encrypted) > 0 || len(d.Settings().EnvFile) > 0
	return !hasOwnFile && (lacksFile || lacksValue)
}

// addEnvFileEntries gives an entry with an envFile to each project that has none, and whose variables Git ignores.
func (in *initializer) addEnvFileEntries(ctx context.Context) error {
	for i, p := range in.projects {
		if p.entry.Files != nil || len(p.lacks) == 0 || !in.needsEnvFile(ctx, p.Draft) {
			continue
		}
		entry := in.entryWithEnvFile(i)
		in.projects[i].entry = entry
		if err := in.addSettings([]Setting{composeSetting(entry)}); err != nil {
			return err
		}
	}
	return nil
}

// entryWithEnvFile returns the entry of spec.compose that gives the project at an index an envFile.
func (in *initializer) entryWithEnvFile(i int) object.ComposeProjectSpec {
	p := in.projects[i]
	entry := in.entryFor(p.MainFiles)
	entry.Name, entry.EnvFile = p.entry.Name, path.Join(entry.Dir(), productionEnvFile)
	dotEnv := path.Join(p.Dir, project.DotEnv)
	isFollowed := func(dir string) bool { return isWithin(entry.Files[0], path.Clean(dir)) }
	switch {
	case slices.ContainsFunc(in.cluster().Spec.Follow, isFollowed): // its own repository can keep no secret
		entry.Name, entry.EnvFile = "", p.Name+".sops.env"
	case slices.ContainsFunc(in.projects[:i], func(other deployedProject) bool { return other.Dir == p.Dir }):
		entry.EnvFile = path.Join(entry.Dir(), p.Name+".sops.env")
	case slices.Contains(in.envFiles.encrypted, dotEnv): // a new file would lack its variables
		entry.EnvFile = relativePath(in.path, dotEnv)
	}
	return entry
}

// replacedFiles lists the files that a project's envFile stands in for.
func (p deployedProject) replacedFiles() string {
	if len(p.IgnoredEnvFiles) == 0 {
		return project.DotEnv
	}
	return display.ListSome(p.files.onDisk(p.DotEnvs), 3, ", ")
}

// createEnvFiles creates each envFile that mainstay.yaml names and that does not exist.
func (in *initializer) createEnvFiles(ctx context.Context, w *secrets.Workspace) (createdAny bool, err error) {
	for _, p := range in.environments() {
		file := filepath.Join(in.dir, p.entry.EnvFile)
		if _, err := os.Lstat(file); !errors.Is(err, fs.ErrNotExist) || !filepath.IsLocal(p.entry.EnvFile) {
			continue
		}
		entries := in.neededVariables(ctx, p.Draft, in.siblingEnvFiles(p)...)
		in.describeEnvFile(p, file, entries)
		usesFile := func(previews object.PreviewsSpec) bool { return previews.EnvFile == p.entry.EnvFile }
		if slices.ContainsFunc(in.cluster().Spec.Previews, usesFile) {
			in.proposals = append(in.proposals, previewVariablesStep+output.ShellWord(file))
		}
		if err := in.ensureKey(w); err != nil {
			return false, err
		}
		if err := w.CreateEnvFile(file, envFileText(p, entries)); err != nil {
			return false, err
		}
		in.written, createdAny = append(in.written, file), true
		if err := in.keepInGit(ctx, p); err != nil {
			return false, err
		}
		if err := in.keepOutOfImages(ctx, p.Draft, path.Join(in.path, p.entry.EnvFile)); err != nil {
			return false, err
		}
	}
	return createdAny, nil
}

// environments returns the projects, and those that have previews once more, with the previews' envFile.
func (in *initializer) environments() []deployedProject {
	all := slices.Clone(in.projects)
	for _, previews := range in.cluster().Spec.Previews {
		for _, p := range in.projects {
			if composeview.ObjectName(p.Name) == previews.Project {
				p.entry.EnvFile = previews.EnvFile
				all = append(all, p)
			}
		}
	}
	return all
}

// describeEnvFile adds a step for what the list of empty variables does not show.
func (in *initializer) describeEnvFile(p deployedProject, file string, entries []envEntry) {
	var readable []string
	for _, e := range entries {
		if e.isReadable {
			readable = append(readable, e.name)
		}
	}
	if len(readable) > 0 {
		const text = "Put no password into these variables of %s, which must stay readable in Git: %s."
		in.proposals = append(in.proposals, fmt.Sprintf(text, file, strings.Join(readable, ", ")))
	}
	switch {
	case len(entries) == 0:
		in.proposals = append(in.proposals, "No file says which variables the services need. Add them to the file "+
			"that replaces "+p.replacedFiles()+":\nmainstay secret edit "+output.ShellWord(file))
	case slices.ContainsFunc(entries, func(e envEntry) bool { return e.value != "" }):
		in.proposals = append(in.proposals, "Check the values in "+file+". They are those of the .env in Git, "+
			"without its passwords, and may be meant for development.")
	}
}

// siblingEnvFiles returns the existing envFiles of the other projects in a project's directory.
func (in *initializer) siblingEnvFiles(p deployedProject) (names []string) {
	for _, other := range in.projects {
		name := path.Join(in.path, other.entry.EnvFile)
		if other.Dir == p.Dir && len(in.readVariables(name)) > 0 {
			names = append(names, name)
		}
	}
	return names
}

func envFileText(p deployedProject, entries []envEntry) []byte {
	text := fmt.Appendf(nil, envFileHeader, p.Name, display.OneLine(p.replacedFiles()), project.ReadableComment)
	for _, e := range entries {
		isHarmless := !envEntry{name: e.name, value: e.example}.seemsSecret()
		if e.example != "" && isHarmless {
			text = fmt.Appendf(text, "# for example: %s\n", display.OneLine(e.example))
		}
		if e.isReadable {
			text = fmt.Appendln(text, project.ReadableComment)
		}
		text = fmt.Appendf(text, "%s=%s\n", e.name, e.value)
	}
	return text
}

// keepInGit exempts a project's envFile from a pattern such as *.env.
func (d *directory) keepInGit(ctx context.Context, p deployedProject) error {
	files, err := d.readRepository(ctx)
	if err != nil {
		return err
	}
	name := path.Join(d.path, p.entry.EnvFile)
	if entry, _ := files.Find(ctx, name); entry.Mode != filetree.ModeIgnored {
		return nil
	}
	return d.appendLines(path.Join(path.Dir(name), ".gitignore"), "!/"+envFilePattern(path.Base(name)))
}

// keepOutOfImages lists some files, mainstay.yaml and the Secrets in the ignore file of each build that would copy
// them. Otherwise a new task, or a change to staging's variables or the alerts, would rebuild and restart production.
func (d *directory) keepOutOfImages(ctx context.Context, p *project.Draft, names ...string) error {
	settings := path.Join(d.path, source.ClusterFile)
	for _, s := range p.Services {
		files, err := d.readRepository(ctx)
		if err != nil {
			return err
		}
		copied := buildFiles(ctx, files, s)
		if copied == nil {
			continue
		}
		var patterns []string
		for _, name := range append(slices.Clip(names), settings) {
			if copied.Has(name) {
				patterns = append(patterns, envFilePattern(relativePath(s.Build.Context, name)))
			}
		}
		if copied.Has(settings) { // later Secrets are created beside it
			patterns = append(patterns, relativePath(s.Build.Context, path.Join(d.path, "*.sops.yaml")))
		}
		if err := d.appendLines(copied.IgnoreFile, patterns...); err != nil {
			return err
		}
	}
	return nil
}

// envFilePattern returns a pattern that also covers the envFiles of later environments, if the name allows that.
func envFilePattern(name string) string {
	if strings.HasSuffix(name, ".sops.env") {
		return path.Join(path.Dir(name), "*.sops.env")
	}
	return name
}
