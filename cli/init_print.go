package cli

import (
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/addon/sealed"
	"github.com/mainstay-cluster/mainstay/cli/setup"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/survey"
)

func (in *initializer) print(w io.Writer) error {
	if in.sort == setup.Empty {
		fmt.Fprintln(w, "There are no manifests yet, so here is an example: a web server on port 30080.")
	} else {
		fmt.Fprintf(w, "This is %s. Use --path %s\n", in.sort, shellWord(in.path))
	}
	if len(in.written) == 0 {
		fmt.Fprintf(w, "%s is up to date.\n", oneLine(filepath.Join(in.dir, source.ClusterFile)))
	}
	for _, name := range in.written {
		fmt.Fprintf(w, "Wrote %s\n", oneLine(name))
	}
	if err := writeGrid(w, "  ", in.addedRows()); err != nil {
		return err
	}
	if apps := applicationsOf(in.set.Survey); in.sort == setup.Compose {
		if err := printApplications(w, apps); err != nil {
			return err
		}
	} else if len(apps) > 0 {
		fmt.Fprintf(w, "\n%s\n", countApplications(apps))
	}
	fmt.Fprintln(w, "\nNext:")
	for _, step := range in.steps() {
		text, command, _ := strings.Cut(step, "\n")
		fmt.Fprintln(w, "- "+strings.Join(wrap(oneLine(text), 100), "\n  "))
		if command != "" {
			fmt.Fprintln(w, "    "+command)
		}
	}
	return nil
}

// addedRows returns a row for each field of mainstay.yaml that has new entries.
func (in *initializer) addedRows() (rows [][]cell) {
	var fields []string
	entries := map[string][]string{}
	for _, s := range in.added {
		if entries[s.Field] == nil {
			fields = append(fields, s.Field)
		}
		text := s.Value
		if _, kind, isRule := strings.Cut(text, "kind: "); isRule {
			text = strings.TrimSuffix(kind, "}")
		} else if s.Key != "" {
			text = s.Key + " → " + s.Value
		}
		entries[s.Field] = append(entries[s.Field], text)
	}
	for _, field := range fields {
		rows = append(rows, plainCells(field, oneLine(listSome(entries[field], 6, ", "))))
	}
	return rows
}

// steps returns what is left to do. A step's second line is a command.
func (in *initializer) steps() (steps []string) {
	dir, keys := shellWord(in.dir), shellWord(filepath.Join(in.dir, "sealed-secrets-keys.yaml"))
	has := func(code object.ProblemCode) bool {
		return slices.ContainsFunc(in.problems, func(p object.Problem) bool { return p.Code == code })
	}
	if has(object.CodeUnavailable) {
		steps = append(steps, "Fetch the charts and other remote inputs, and look at them too:\n"+
			"mainstay lock "+dir+" && mainstay init "+dir)
	}
	isEncrypted := len(in.envFiles.Encrypted) > 0
	for _, d := range in.set.Survey.Objects {
		isEncrypted = isEncrypted || d.HasPlaceholders() && d.File.IsEncrypted(d.Place().Path)
	}
	secrets := in.missingSecrets()
	if isEncrypted {
		steps = append(steps, "Give the servers the age key of the SOPS files, with --key-file.")
	}
	toEncrypt := len(secrets) + len(in.set.Survey.Unopened) + len(in.envFiles.Ignored) + len(in.envFiles.Plain)
	if has(object.CodeMissingKey) || toEncrypt > 0 && !isEncrypted {
		steps = append(steps, "Create the key for Secrets and generated passwords, unless you have one:\n"+
			"mainstay key create")
	}
	if len(secrets) > 0 {
		namespace, name, _ := strings.Cut(strings.Fields(secrets[0])[0], "/")
		steps = append(steps, fmt.Sprintf("Create %s (%s). For example:\nmainstay secret create %s -n %s "+
			"--from-literal KEY=VALUE", plural(len(secrets), "Secret"), listSome(secrets, 3, ", "),
			shellWord(name), shellWord(namespace)))
	}
	if len(in.set.Survey.Unopened) > 0 {
		steps = append(steps, "Save the keys of the Sealed Secrets controller, and encrypt them before you commit:\n"+
			"kubectl get secret -A -l "+sealed.KeyLabel+" -o yaml >"+keys+" && mainstay secret encrypt "+keys)
	}
	if in.sort == setup.Compose {
		steps = append(steps, in.composeSteps()...)
	}
	steps = append(steps, in.decisions...)
	if _, err := os.Stat(filepath.Join(in.dir, "kustomization.yaml")); err != nil && in.sort == setup.Flux {
		steps = append(steps, fmt.Sprintf("While Flux still reads this branch, add /%s to .sourceignore.",
			path.Join(in.path, source.ClusterFile)))
	}
	if len(in.problems) > 0 && in.sort == setup.Compose {
		return append(steps, "See each problem. Fix it, or list the project's directory in "+source.IgnoreFile+
			":\nmainstay lint "+dir)
	}
	if len(in.problems) > 0 {
		return append(steps, "See each application, and fix or skip what cannot run:\nmainstay lint "+dir)
	}
	if root, _ := worktreeRoot(in.dir); root == "" {
		steps = append(steps, "Create a Git repository:\ngit init -b main")
	}
	up := "mainstay up --repo ."
	if in.path != "." {
		up += " --path " + shellWord(in.path)
	}
	return append(steps, "Commit, and start a cluster from the repository's root:\n"+up)
}

func (in *initializer) missingSecrets() (secrets []string) {
	for _, p := range in.problems {
		if name, ok := strings.CutPrefix(p.Subject, "Secret "); ok && p.Code == object.CodeUndeclaredReference {
			secrets = append(secrets, name)
		}
	}
	for _, app := range in.set.Survey.Applications {
		for _, reason := range app.Secrets {
			if (app.Status == survey.NeedsSecret || app.Status == survey.BuiltIn) && strings.Contains(reason, "/") {
				secrets = append(secrets, strings.Fields(reason)[0])
			}
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(secrets)))
}
