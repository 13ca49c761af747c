package setup

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/mainstay-cluster/mainstay/cli/command"
	"github.com/mainstay-cluster/mainstay/cli/output"
	"github.com/mainstay-cluster/mainstay/cli/worktree"
	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/fetch"
	"github.com/mainstay-cluster/mainstay/manifest/filetree"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/remote"
	"github.com/mainstay-cluster/mainstay/manifest/source"
)

// maxInitRounds limits how often `init` loads the tree. Each round's settings may reveal further applications.
const maxInitRounds = 5

func Command() *cobra.Command {
	in := &initializer{}
	cmd := &cobra.Command{
		Use:   "init [PATH]",
		Short: "Set up a repository for Mainstay",
		Long: `Find out what sort of repository PATH is, and which directory the server's --path should name. In
that directory, write mainstay.yaml and, if needed, .mainstayignore. Then list what is left to do.

PATH is the repository's root or that directory, by default the current directory. The command
fetches nothing, and replaces nothing, so you can run it again. In a directory without
manifests, it also writes a small example.

In an application's own repository, the first run chooses the Compose files for production, and
leaves out those for development and tests. If there is only a Dockerfile, it writes compose.yaml,
with the volumes, variables, port and host of Kamal's or Fly's file. Without a Dockerfile, it writes
nothing, and exits with 1.

It never changes a .env. A project that needs variables gets an encrypted envFile instead, and so
does any entry of spec.compose whose envFile is missing. The output ends with what will run.

On a terminal, the first run asks about certificates, backups and alerts. Flags can answer instead.
For those, or for an envFile, it creates a key unless the repository has one.

With --skip-blocked, it also skips each application that cannot run, all that needs it, and all that
it may guard. It lists each with its reason, so that the rest passes "mainstay lint". For that, it
fetches charts as lint does. If a skipped policy guards the whole cluster, it warns, and keeps the
rest. It exits with 1 if a problem remains.`,
		Example: `  # Set up an application's repository, or one that Flux or Argo CD reads
  mainstay init

  # Set it up for production, without questions
  mainstay init --acme-email ops@example.com --backups /mnt/nas/backups --alerts ntfy=https://ntfy.sh/TOPIC

  # See which Compose projects can run, and what the others need
  mainstay init stacks

  # Start with what can run
  mainstay init --skip-blocked

  # Choose one of several clusters
  mainstay init clusters/production`,
		Args: command.AtMostOneArg("the directory to set up"),
		RunE: func(cmd *cobra.Command, args []string) error { return in.run(cmd, append(args, ".")[0]) },
	}
	in.fetcher = worktree.AddFetcher(cmd)
	in.addFlags(cmd)
	cmd.Flags().BoolVar(&in.skipsBlocked, "skip-blocked", false, "skip what cannot run, and all that needs it")
	return cmd
}

// initializer sets up one directory.
type initializer struct {
	directory
	production
	skipsBlocked bool
	fetcher      *fetch.User // only for skipsBlocked
	loader       *load.Loader

	sort    Sort
	added   []Setting
	skipped []exclusion // by skipsBlocked
	// lostGuards are those in skipped resources. What they guard is known only once their kustomization builds.
	lostGuards []item
	// skipsUnfetched is set if skipsBlocked has met a remote input that is not available.
	skipsUnfetched bool

	isFirstRun    bool
	isApplication bool     // the repository has an OwnProject
	proposals     []string // the steps that ask the user to check what was chosen for an application
	warnings      warningList
	offersDotEnv  bool // a service that is only offered loads .env
	wroteProject  bool // this run has written its Compose file
	hasNewKey     bool

	// The results of the last load:
	set       load.Set
	problems  []object.Problem
	decisions []string
	projects  []deployedProject
	envFiles  envFiles
}

func (in *initializer) run(cmd *cobra.Command, dir string) error {
	if err := in.checkFlags(); err != nil {
		return err
	}
	tree, err := worktree.Read(dir, dir)
	if err != nil {
		return err
	}
	found, err := Detect(cmd.Context(), tree)
	if err != nil {
		return fmt.Errorf("read the repository: %w", err)
	}
	_, subdir := tree.Whole()
	onDisk := func(name string) string {
		rel, _ := filepath.Rel(cmp.Or(subdir, "."), name) // both are relative to the root
		return filepath.Join(dir, rel)
	}
	in.sort = found.Sort
	if in.path, err = choosePath(cmd, found, onDisk); err != nil {
		return err
	}
	in.dir = onDisk(in.path)
	in.isFirstRun = in.isNew()
	if in.isFirstRun && found.LacksDockerfile && found.runsNothing(in.path) {
		return command.Negativef("%s, and run this command again. Nothing was written.", needsDockerfile)
	}
	in.isApplication = found.OwnProject != nil
	if err := in.askIfNew(cmd); err != nil {
		return err
	}
	if err := in.createFiles(cmd.Context(), found); err != nil {
		return err
	}
	if err := in.setUpProduction(cmd); err != nil {
		return err
	}
	if err := in.examine(cmd, found); err != nil {
		return err
	}
	if err := in.print(cmd.OutOrStdout()); err != nil || !in.skipsBlocked || len(in.problems) == 0 {
		return err
	}
	output.PrintCauses(cmd.ErrOrStderr(), in.problems)
	return command.Negativef("%s could not be skipped.", display.Plural(len(in.problems), "problem"))
}

// examine loads the tree, and adds the settings and the files of variables that it lacks.
func (in *initializer) examine(cmd *cobra.Command, found *Repository) error {
	ctx := cmd.Context()
	in.loader = &load.Loader{LocalBranch: worktree.CurrentBranch(in.dir)}
	if in.skipsBlocked {
		in.loader = worktree.NewLoader(in.fetcher, in.dir)
	}
	in.loader.Survey = true
	err := in.settle(ctx, found, firstSettings(found, in.dir, in.path))
	switch {
	case err != nil:
	case in.skipsBlocked: // a project with empty variables would count as one that runs
		err = in.skipBlocked(ctx, found)
	default:
		err = in.setUpEnvFiles(cmd, found)
	}
	if err == nil {
		err = in.readProjects(ctx)
	}
	if err == nil {
		in.addWarnings(ctx, found)
	}
	return err
}

func (in *initializer) setUpEnvFiles(cmd *cobra.Command, found *Repository) error {
	ctx := cmd.Context()
	err := in.readProjects(ctx)
	if err == nil && in.isFirstRun {
		err = in.addEnvFileEntries(ctx)
	}
	if err != nil {
		return err
	}
	if createdAny, err := in.createEnvFiles(ctx, workspaceOf(cmd)); !createdAny {
		return err
	}
	return in.settle(ctx, found, nil)
}

// choosePath returns the directory to set up. If there are several, it asks on a terminal, and fails otherwise.
func choosePath(cmd *cobra.Command, found *Repository, onDisk func(string) string) (string, error) {
	if len(found.Paths) == 1 {
		return found.Paths[0], nil
	}
	var commands, choices string
	for i, name := range found.Paths {
		commands += "\n  mainstay init " + output.ShellWord(onDisk(name))
		choices += fmt.Sprintf("%3d  %s\n", i+1, output.OneLine(name))
	}
	intro := fmt.Sprintf("This is %s, and a cluster could start at %d directories.", found.Sort, len(found.Paths))
	if found.Sort == Kustomize {
		intro += " They share a base. To run several in one cluster, list them in a kustomization.yaml above them."
	}
	if stdin, ok := cmd.InOrStdin().(*os.File); ok && output.WidthOf(stdin) > 0 {
		fmt.Fprintf(cmd.ErrOrStderr(), "%s\n%sWhich one? ", intro, choices)
		line, _ := bufio.NewReader(stdin).ReadString('\n') // no answer is handled below
		if n, err := strconv.Atoi(strings.TrimSpace(line)); err == nil && n >= 1 && n <= len(found.Paths) {
			return found.Paths[n-1], nil
		}
	}
	return "", command.Negativef("%s Choose one:%s", intro, commands)
}

// firstSettings returns the settings that are needed to find the applications.
func firstSettings(found *Repository, dir, path string) (settings []Setting) {
	if found.Sort == Charts {
		for _, pattern := range found.ChartPatterns(path) {
			settings = append(settings, Setting{Field: "charts", Value: pattern})
		}
	}
	if found.Sort != Flux && found.Sort != ArgoCD && found.Sort != Chart {
		return settings
	}
	urls := found.URLs
	if origin := originURL(dir); origin != "" && found.Sort != Chart {
		urls = append(urls, origin)
	}
	for i, url := range urls {
		isRepeated := slices.ContainsFunc(urls[:i], func(u string) bool { return remote.SameRepository(u, url) })
		if !isRepeated && strings.Contains(url, ":") { // not a local directory
			settings = append(settings, Setting{Field: "repositoryURLs", Value: url})
		}
	}
	return settings
}

const exampleManifest = `apiVersion: apps/v1
kind: Deployment
metadata:
  name: web
spec:
  replicas: 2
  selector:
    matchLabels: {app: web}
  template:
    metadata:
      labels: {app: web}
    spec:
      containers:
      - name: web
        image: nginx:1.28
---
apiVersion: v1
kind: Service
metadata:
  name: web
spec:
  type: NodePort
  selector: {app: web}
  ports:
  - {port: 80, nodePort: 30080}
`

var notInName = regexp.MustCompile(`[^a-z0-9]+`)

// schemaURL gives editors completion in mainstay.yaml.
const schemaURL = "https://raw.githubusercontent.com/mainstay-cluster/mainstay/main/docs/reference/mainstay.schema.json"

// clusterName returns the name for a new cluster, which is that of its directory.
func (in *initializer) clusterName() string {
	absolute, _ := filepath.Abs(in.dir) // the directory has been read, so this works
	name := notInName.ReplaceAllString(strings.ToLower(filepath.Base(absolute)), "-")
	return cmp.Or(strings.Trim(name[:min(len(name), 63)], "-"), "mainstay")
}

// isNew reports whether the directory has not been set up yet.
func (in *initializer) isNew() bool {
	_, err := os.Lstat(filepath.Join(in.dir, source.ClusterFile))
	return err != nil
}

// createSettings creates mainstay.yaml, unless it exists.
func (in *initializer) createSettings() error {
	const text = "# yaml-language-server: $schema=" + schemaURL + "\n" +
		"# The cluster's settings. Its name cannot be changed once it has started.\n" +
		"apiVersion: %s\nkind: Cluster\nmetadata:\n  name: %q\n" +
		"spec:\n  rollbackOnFailure: true\n" +
		"  # Recommended for several machines: encrypts the traffic between them, on UDP port 7445.\n" +
		"  # network: {encryption: wireguard}\n"
	return in.create(source.ClusterFile, fmt.Sprintf(text, object.GroupVersion, in.clusterName())+freeRanges())
}

// createFiles creates mainstay.yaml, and what an empty directory or an application needs. It replaces no file.
func (in *initializer) createFiles(ctx context.Context, found *Repository) error {
	err := in.createSettings()
	if err == nil && in.sort == Empty {
		err = in.create("web.yaml", exampleManifest)
	}
	if err == nil && in.isFirstRun && found.OwnProject != nil {
		err = in.setUpOwnProject(ctx, found)
	}
	return err
}

// settle adds settings, and loads the tree, until nothing more is suggested.
func (in *initializer) settle(ctx context.Context, found *Repository, first []Setting) error {
	suggested := Suggestions{Settings: first}
	for round := range maxInitRounds {
		before := len(in.added)
		if err := in.addSettings(suggested.Settings); err != nil {
			return err
		}
		ignored, err := in.addIgnores(suggested.Ignore)
		if err != nil || round > 0 && len(in.added) == before && !ignored {
			return err
		}
		tree, err := worktree.Read(in.dir, in.dir)
		if err != nil {
			return err
		}
		if err := in.checkNotIgnored(ctx, tree); err != nil {
			return err
		}
		if in.set, in.problems, err = in.loader.Load(ctx, tree); err != nil {
			return err
		}
		suggested = Suggest(in.set.Survey, in.problems)
		suggested.Settings = append(found.SuggestURLs(in.set.Survey), suggested.Settings...)
		in.decisions = suggested.Decisions
	}
	return nil
}

// checkNotIgnored returns an error if Git ignores a file of settings, because the loader would not read it.
func (in *initializer) checkNotIgnored(ctx context.Context, tree load.Tree) error {
	entries, err := tree.List(ctx, filetree.Entry{Mode: filetree.ModeDir})
	for _, e := range entries {
		if e.Mode == filetree.ModeIgnored && (e.Path == source.ClusterFile || e.Path == source.IgnoreFile) {
			const text = "Git ignores %s, so no cluster would read it. Add it, and run this command again:\n" +
				"  git add --force %[1]s"
			return command.Negativef(text, output.ShellWord(filepath.Join(in.dir, e.Path)))
		}
	}
	return err
}

func (in *initializer) addSettings(settings []Setting) error {
	name := filepath.Join(in.dir, source.ClusterFile)
	text, err := os.ReadFile(name)
	if err != nil {
		return err
	}
	text, added, err := Merge(text, settings)
	if err != nil {
		return fmt.Errorf("%s %w", name, err)
	}
	if len(added) == 0 {
		return nil
	}
	in.added = append(in.added, added...)
	return in.write(source.ClusterFile, text)
}

var globCharacter = regexp.MustCompile(`[*?\[\\]`)

// addIgnores appends to .mainstayignore those of the files that are no manifests. It reports whether any were new.
func (in *initializer) addIgnores(files []string) (bool, error) {
	files = slices.DeleteFunc(slices.Clone(files), func(file string) bool {
		content, err := os.ReadFile(file)
		return err != nil || IsManifest(content)
	})
	return in.ignore(files, "These files are not manifests.")
}

// ignore appends files and directories to .mainstayignore, below a comment. It reports whether any were new.
func (in *initializer) ignore(files []string, comment string) (bool, error) {
	text, err := os.ReadFile(filepath.Join(in.dir, source.IgnoreFile))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return false, err
	}
	var rules string
	for _, file := range files {
		rel, err := filepath.Rel(in.dir, file)
		if err != nil || !filepath.IsLocal(rel) || rel == "." || strings.ContainsAny(rel, "\r\n") {
			continue
		}
		rule := "/" + globCharacter.ReplaceAllString(filepath.ToSlash(rel), `\$0`) + "\n"
		if !strings.Contains("\n"+string(text)+rules, "\n"+rule) {
			rules += rule
		}
	}
	if rules == "" {
		return false, nil
	}
	if len(text) > 0 {
		text = append(text, '\n')
	}
	return true, in.write(source.IgnoreFile, append(text, "# "+display.OneLine(comment)+"\n"+rules...))
}
