package setup

import (
	"context"
	"fmt"
	"path"
	"path/filepath"
	"slices"
	"strings"

	sigsyaml "sigs.k8s.io/yaml"

	"github.com/mainstay-cluster/mainstay/cli/output"
	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/source"
)

// setUpOwnProject records which files of an application's repository are deployed, and which are not read. It is only
// for a new cluster, because another choice would change what runs.
func (in *initializer) setUpOwnProject(ctx context.Context, found *Repository) error {
	p := found.OwnProject
	in.askForFiles(found)
	prepare := in.offerProductionFile
	if len(p.Files) == 0 {
		prepare = in.writeComposeFile
	}
	if err := prepare(ctx, found); err != nil {
		return err
	}
	entry := in.entryFor(p.Files)
	if !p.IsNamed && (in.path == "." || path.Dir(p.Files[0]) != in.path) {
		entry.Name = in.clusterName() // rather than default or docker
	}
	draft, err := in.readDraft(ctx, entry)
	if err != nil {
		return err
	}
	if in.needsEnvFile(ctx, draft) {
		entry.EnvFile = path.Join(entry.Dir(), productionEnvFile)
	}
	if err := in.addSettings([]Setting{composeSetting(entry)}); err != nil {
		return err
	}
	if err := in.keepOutOfImages(ctx, draft, found.unusedByBuilds(ctx, draft)...); err != nil {
		return err
	}
	in.proposals = slices.Concat(in.choiceSteps(found), in.proposals)
	in.warnings.checkUnusedFiles(p, draft)
	const comment = "The application's own files. Builds still use them, but they are not read as manifests."
	_, err = in.ignore(in.onDisk(p.Foreign), comment)
	return err
}

// askForFiles lets a user at a terminal choose the Compose files, unless the repository says which it deploys.
func (in *initializer) askForFiles(found *Repository) {
	p := found.OwnProject
	all := p.alternatives()
	if len(p.Files) == 0 || p.script != "" || len(all) < 2 {
		return
	}
	var options []string
	for _, files := range all {
		options = append(options, strings.Join(in.onDisk(files), " + "))
	}
	chosen, _ := in.choose("Which Compose files does production run?", options...)
	found.useFiles(p, in.path, all[chosen])
}

// entryFor returns an entry of spec.compose with files of the repository.
func (in *initializer) entryFor(files []string) (entry object.ComposeProjectSpec) {
	for _, name := range files {
		entry.Files = append(entry.Files, relativePath(in.path, name))
	}
	return entry
}

func composeSetting(entry object.ComposeProjectSpec) Setting {
	var text string
	if entry.Name != "" {
		text = "name: " + yamlText(entry.Name)
	}
	text += "files:\n" + yamlText(entry.Files)
	if entry.EnvFile != "" {
		text += "envFile: " + yamlText(entry.EnvFile)
	}
	return Setting{Field: "compose", Value: text, label: strings.Join(entry.Files, " + ")}
}

func yamlText(value any) string {
	text, _ := sigsyaml.Marshal(value) // it has only texts
	return string(text)
}

// writeComposeFile writes a project that builds and runs the Dockerfiles.
func (in *initializer) writeComposeFile(ctx context.Context, found *Repository) error {
	p, name := found.OwnProject, "compose.yaml"
	if len(p.candidates) > 0 { // `docker compose up` must keep finding the developers' file
		name = productionFile
	}
	p.Files, p.IsNamed = []string{path.Join(in.path, name)}, true
	services := in.newServices(ctx, found, in.path)
	const lost = "Check %s. Files that a service writes, such as uploads or SQLite, are lost with each deploy unless " +
		"they are on a volume. The file has the lines for that, and for env_file. Add a database if you need one."
	in.proposals, in.wroteProject = append(in.proposals, fmt.Sprintf(lost, filepath.Join(in.dir, name))), true
	for _, s := range services {
		if len(s.Omitted) > 0 {
			const text = "%s has its variables, volumes and port from %s. Not taken over: %s."
			in.warnings.add(text, s.name, s.File, strings.Join(s.Omitted, ", "))
		}
	}
	return in.create(name, fmt.Sprintf("name: %q\n", in.clusterName())+composeText(services, ""))
}

// offerProductionFile writes an override for a project that looks like the developers' own. It rests on guesses, so it
// is deployed only if the user says so.
func (in *initializer) offerProductionFile(ctx context.Context, found *Repository) error {
	p := found.OwnProject
	draft, err := in.readDraft(ctx, in.entryFor(p.Files))
	if err != nil || slices.ContainsFunc(p.names(), isProductionFile) {
		return err
	}
	facts, overrides := developmentSigns(ctx, draft)
	if overrides == "" {
		return nil
	}
	var added []newService
	if len(p.Contexts) == 0 {
		isTaken := func(s newService) bool { return slices.Contains(draft.ServiceNames(), s.name) }
		added = slices.DeleteFunc(in.newServices(ctx, found, draft.Dir), isTaken)
	}
	name := path.Join(draft.Dir, productionFile)
	question := fmt.Sprintf("%s looks like a file for development: %s.", p.Files[0], strings.Join(facts, "; "))
	answer, isAnswered := in.choose(question, "reset that in a new "+name, "deploy it as it is")
	step := "Check " + name + ", which resets settings for development."
	if strings.Contains(overrides, "volumes:") {
		step += " It no longer mounts the source code, so files that the application writes there, such as uploads " +
			"or SQLite, are lost with each deploy unless you give them a volume."
	}
	for _, s := range added {
		step += " It also builds the service " + s.name + "."
		in.offersDotEnv = in.offersDotEnv || s.dotEnv != ""
	}
	switch {
	case !isAnswered:
		step += " It is not used yet: add it to the project's files in " + source.ClusterFile + ".\n" +
			"mainstay init " + output.ShellWord(in.dir) + "   # then shows what will run"
	case answer == 0:
		p.Files = append(p.Files, name)
	default:
		return nil
	}
	in.proposals = append(in.proposals, step)
	header := "# What differs in production. Only Mainstay reads this file, once " + source.ClusterFile + " lists it.\n"
	return in.create(relativePath(in.path, name), header+composeText(added, overrides))
}

// choiceSteps asks the user to check which files are deployed.
func (in *initializer) choiceSteps(found *Repository) (steps []string) {
	p := found.OwnProject
	list := func(names []string) string { return display.ListSome(in.onDisk(names), 5, ", ") }
	if len(p.Unused) > 0 {
		const text = "Check the choice of Compose files in %s. Deployed: %s. Not used: %s."
		steps = append(steps, fmt.Sprintf(text, source.ClusterFile, list(p.Files), list(p.Unused)))
	}
	withWorkloads := slices.DeleteFunc(slices.Clone(p.Foreign), func(dir string) bool {
		deploys := func(name string) bool {
			return p.candidates[name] == nil && isWithin(name, dir) && found.deploys(name)
		}
		return !slices.ContainsFunc(found.manifests, deploys)
	})
	if len(withWorkloads) > 0 {
		const text = "The manifests and Compose files in %s are not deployed. To deploy them, edit %s."
		steps = append(steps, fmt.Sprintf(text, list(withWorkloads), source.IgnoreFile))
	}
	return steps
}
