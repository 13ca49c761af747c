package edit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/mainstay-cluster/mainstay/cli/client"
	"github.com/mainstay-cluster/mainstay/cli/command"
	"github.com/mainstay-cluster/mainstay/cli/commits"
	"github.com/mainstay-cluster/mainstay/cli/lookup"
	"github.com/mainstay-cluster/mainstay/cli/output"
	"github.com/mainstay-cluster/mainstay/cli/secrets"
	"github.com/mainstay-cluster/mainstay/cli/worktree"
	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/fetch"
	"github.com/mainstay-cluster/mainstay/manifest/load"
)

func (e *editSession) addFlags(cmd *cobra.Command) {
	const usage = "the object's `NAMESPACE` (default: the only one that has the object)"
	cmd.Flags().StringVarP(&e.namespace, "namespace", "n", "", usage)
	secrets.AddClusterPathFlag(cmd)
	e.fetcher = worktree.AddFetcher(cmd)
	e.addClusterFlags(cmd)
}

// addClusterFlags adds the flags that matter only in a followed repository.
func (e *editSession) addClusterFlags(cmd *cobra.Command) {
	e.connection.AddFlags(cmd)
	commits.AddSubmoduleFlag(cmd, &e.submodule)
}

// ParseTargets parses KIND/NAME... or KIND NAME..., and checks each object. Any other name gets no kind yet.
func (e *editSession) parseTargets(
	cmd *cobra.Command, args []string, check func(Target) error,
) (targets []Target, err error) {
	if len(args) == 0 {
		return nil, command.UsageError(cmd, errors.New("an object is required, as KIND/NAME"))
	}
	e.check = check
	kind := ""
	if _, err := lookup.KindNamed(args[0], nil); err == nil && len(args) > 1 {
		kind, args = args[0]+"/", args[1:]
	}
	for _, arg := range args {
		if _, isService := lookup.ParseServiceName(kind + arg); isService {
			targets = append(targets, Target{Namespace: e.namespace, Name: arg})
			continue
		}
		parsed, err := lookup.ParseKindName(kind + arg)
		if err != nil {
			return nil, command.UsageError(cmd, err)
		}
		target := Target{Kind: parsed.Kind.Kind, Namespace: e.namespace, Name: parsed.Names[0]}
		if err := check(target); err != nil {
			return nil, err
		}
		targets = append(targets, target)
	}
	return targets, nil
}

// editSession is an Editor for the cluster that the current directory or --path selects.
type editSession struct {
	namespace  string
	fetcher    *fetch.User
	connection client.Connection
	submodule  string
	check      func(Target) error // of the kind of a target

	// These are set by open.
	*Editor
	targets []Target
}

// run edits the working tree, and says what to commit. action begins the subject of the commit.
func (e *editSession) run(cmd *cobra.Command, action string, targets []Target, change func() error) error {
	err := e.open(cmd, targets)
	if err == nil {
		err = change()
	}
	if err != nil {
		return err
	}
	files, err := e.Files()
	if err != nil || len(files) == 0 {
		return err
	}
	if err := secrets.WriteFiles(files); err != nil {
		return err
	}
	e.printNotes(cmd)
	var names []string
	for _, target := range e.targets {
		names = append(names, titleOf(e.declared(target)))
	}
	printCommitAdvice(cmd, slices.Sorted(maps.Keys(files)), action+" "+strings.Join(names, ", "))
	return nil
}

func (e *editSession) printNotes(cmd *cobra.Command) {
	e.noteRebuilds(cmd.Context())
	for _, note := range e.notes {
		fmt.Fprintln(cmd.ErrOrStderr(), note)
	}
}

func (e *editSession) open(cmd *cobra.Command, targets []Target) error {
	root, dir, err := secrets.WorkspaceOf(cmd).Manifests()
	if err != nil {
		return err
	}
	prefix, err := worktree.RelativePath(root, dir)
	if err != nil {
		return err
	}
	tree, err := worktree.Read(dir, prefix)
	if err != nil {
		return err
	}
	problems, err := e.openEditor(cmd.Context(), root, dir, tree)
	if err != nil {
		return err
	}
	if len(problems) > 0 {
		const shown = 10
		output.PrintProblems(cmd.ErrOrStderr(), problems[:min(shown, len(problems))], len(problems))
		const text = "No file was changed. Fix the manifests first, or select the cluster's directory with --path."
		return command.Negativef(text)
	}
	for _, target := range targets {
		if target, err = e.find(target); err != nil {
			return err
		}
		e.targets = append(e.targets, target)
	}
	return nil
}

// openEditor sets e.Editor, unless there are problems. It loads a followed repository as its cluster does.
func (e *editSession) openEditor(
	ctx context.Context, root, dir string, tree load.Tree,
) (problems []object.Problem, err error) {
	loader := worktree.NewLoader(e.fetcher, dir)
	finder := commits.ApplicationFinder{Connection: &e.connection, Fetcher: e.fetcher, Submodule: e.submodule}
	app, err := finder.Find(ctx, tree, dir)
	if app != nil {
		tree, err = app.InCluster(ctx, loader)
	}
	if err != nil {
		return nil, err
	}
	e.Editor, problems, err = Open(ctx, root, tree, loader)
	if e.Editor != nil {
		e.app = app
	}
	return problems, err
}

// find is like Find, but also takes a name without a kind.
func (e *editSession) find(t Target) (Target, error) {
	if t.Kind != "" {
		return e.Find(t)
	}
	m, err := lookup.Find(commits.ObjectsOf(e.objects), t.Name, t.Namespace, e.workingProject)
	if m.Object == nil || m.IsNamespace() {
		const text = "no service or workload is called %s: `mainstay ps` lists them. For a Pod, name its workload. " +
			"`mainstay exec --fresh` runs a service whose profile is off"
		return t, cmp.Or(err, fmt.Errorf(text, output.OneLine(t.Name)))
	}
	t = targetOf(commits.FindObject(e.objects, m.Ref()))
	if m.Container != "" {
		return t, nil
	}
	return t, e.check(t)
}

// isCommitted reports whether one of the files has a text in HEAD.
func (e *editSession) isCommitted(text string, files []string) bool {
	c, err := worktree.OpenClone(e.root)
	if err != nil {
		return false
	}
	commit, err := worktree.HeadCommit(c.Repository)
	return err == nil && slices.ContainsFunc(files, func(name string) bool {
		file, err := commit.File(name)
		if err != nil {
			return false
		}
		content, err := file.Contents()
		return err == nil && strings.Contains(content, text)
	})
}

// printCommitAdvice prints the changed files for scripts, and the commands that deploy them for people.
func printCommitAdvice(cmd *cobra.Command, files []string, subject string) {
	for _, file := range files {
		fmt.Fprintln(cmd.OutOrStdout(), filepath.FromSlash(asArgument(file)))
	}
	fmt.Fprintf(cmd.ErrOrStderr(), "Changed %s. ", display.Plural(len(files), "file"))
	printGitCommands(cmd, files, subject)
}

func printGitCommands(cmd *cobra.Command, files []string, subject string) {
	var words []string
	for _, file := range files {
		words = append(words, output.ShellQuote(asArgument(file)))
	}
	const advice = "To deploy the change, run:\n\n  git add %s && git commit -m %s && git push\n"
	fmt.Fprintf(cmd.ErrOrStderr(), advice, strings.Join(words, " "), output.ShellQuote(subject))
}

// asArgument returns a file's path from the current directory, in a form that no command takes for a flag.
func asArgument(file string) string {
	if rel, err := worktree.RelativePath(".", file); err == nil {
		file = rel
	}
	if strings.HasPrefix(file, "-") {
		return "./" + file
	}
	return file
}
