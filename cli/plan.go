package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"strings"

	"github.com/go-git/go-git/v5"
	"github.com/go-git/go-git/v5/plumbing"
	"github.com/spf13/cobra"

	"github.com/mainstay-cluster/mainstay/gitsync/load"
	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/plan"
)

// planPath is the API's path for making plans.
const planPath = "/mainstay/v1/plan"

// planOptions are the flags of `plan`.
type planOptions struct {
	connection
	output *Output
	path   string
}

func planCommand() *cobra.Command {
	o := &planOptions{}
	cmd := &cobra.Command{
		Use:     "plan [REF|PATH]",
		GroupID: GroupCommit,
		Short:   "Show what a commit would do to the cluster",
		Long: `Shows what a commit would do to the cluster: objects created, changed field by field and deleted, the
Pods that would be replaced and kept, where new ones would go, and what fits nowhere. It writes nothing.

Secrets that the cluster has are not compared: the answer would tell whether a guess of their values is right.
New ones, and those that would be deleted, are listed.

If the commit would be held because it deletes much, or because its history is unrelated, it says so, with the line
for the message that lets it pass.

Without an argument the files of the Git worktree here are planned as they are, committed or not. REF is a branch,
tag or commit of the repository here. PATH is a directory: it stands for the directory that the cluster reads, so
--path does not go with it. A name that is both is the directory.

Exits with 0 if nothing but Secrets would change, with 1 if something else would, with 2 if it would be rejected or
cannot be planned.`,
		Example: `  mainstay plan                     # before committing
  mainstay plan feature             # before merging
  mainstay plan HEAD~1              # what going back one commit would do
  mainstay plan ./deploy -o json`,
		Args: planArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			return needsEverything(o.run(cmd, append(args, "")[0]))
		},
	}
	o.addFlags(cmd)
	o.output = AddOutput(cmd)
	const usage = "`DIR` of the repository that holds the manifests (default what the cluster reads)"
	cmd.Flags().StringVar(&o.path, "path", "", usage)
	return cmd
}

// planArgs checks the arguments of `plan`. It rejects --path with a PATH, but only if --path was given on the command
// line: it runs before the environment and --config set flags, which may be meant for other commands.
func planArgs(cmd *cobra.Command, args []string) error {
	if err := AtMostOneArg("a REF or a PATH")(cmd, args); err != nil {
		return err
	}
	if len(args) == 1 && cmd.Flags().Changed("path") && isDirectory(args[0]) {
		err := fmt.Errorf("--path goes with a REF or the worktree; %s stands for the directory itself", args[0])
		return usageError(cmd, err)
	}
	return nil
}

// planInput is a tree of manifests to plan, and where it comes from.
type planInput struct {
	tree   load.Tree
	title  string         // for the heading of the plan
	commit *plumbing.Hash // nil unless the tree is that of a commit
	// deletes lists the claims, as namespace/name, whose data the commit message asks to delete.
	deletes   []string
	message   string        // the commit message
	history   plumbing.Hash // the commit, or the worktree's HEAD; zero if there is none
	unrelated string        // the revision in force, if it shares no commit with history
}

// treeReader reads the manifests in a directory of the repository, "" for its root.
type treeReader func(dir string) (planInput, error)

func (o *planOptions) run(cmd *cobra.Command, arg string) error {
	ctx := cmd.Context()
	readTree, err := findTree(arg) // before any request, so that a wrong argument is reported even without a cluster
	if err != nil {
		return err
	}
	c, err := o.open()
	if err != nil {
		return err
	}
	cluster, err := clusterOf(ctx, c, nil)
	if err != nil {
		return err
	}
	if o.path == "" && !isDirectory(arg) {
		const instead = "Run this there, or name the directory to plan: mainstay plan PATH"
		if err := checkRepository(ctx, c, instead); err != nil {
			return err
		}
	}
	input, err := readTree(o.manifestDir(cluster.Status.Path))
	if err != nil {
		return err
	}
	revisions, _, err := list[*object.Revision](ctx, c, "", nil)
	if err != nil {
		return err
	}
	input.unrelated = unrelated(input.history, cluster.Status.Revision, revisions)
	report, err := o.ask(ctx, c, input)
	if err != nil {
		return err
	}
	if err := o.print(cmd, report, input, cluster); err != nil {
		return err
	}
	noteTakenBack(cmd.ErrOrStderr(), cluster.Status, revisions)
	switch {
	case len(report.Problems) > 0:
		return errRejected
	case report.OnlySecrets() && report.Held == nil:
		return nil
	}
	return errSaidNo
}

// errRejected is the error of a plan that a cluster would reject. The problems have already been printed.
var errRejected = errors.New("a cluster would reject this")

// manifestDir returns the directory of the repository that holds the manifests, "" for its root. It is clusterPath
// unless --path names another.
func (o *planOptions) manifestDir(clusterPath string) string {
	return cleanDir(cmp.Or(o.path, clusterPath))
}

// findTree returns the reader for what arg names: the worktree if it is empty, a directory or a commit.
func findTree(arg string) (treeReader, error) {
	switch {
	case arg == "":
		return readWorktree, nil
	case isDirectory(arg):
		return func(string) (planInput, error) {
			tree, err := worktree(arg, "")
			return planInput{tree: tree, title: "the files in " + arg}, err
		}, nil
	case strings.HasPrefix(arg, "/") || strings.HasPrefix(arg, "."):
		return nil, fmt.Errorf("there is no directory %s", arg) // a Git ref cannot start that way
	}
	return findCommit(arg)
}

// readWorktree is the treeReader of the worktree that contains the current directory. Outside of a worktree, it reads
// the current directory as if that were the repository.
func readWorktree(manifestDir string) (planInput, error) {
	root, err := worktreeRoot(".")
	if err != nil {
		return planInput{}, err
	}
	title := "the worktree here"
	if root == "" {
		root, title = ".", "the files in the current directory"
	}
	if manifestDir != "" {
		title += ", below " + manifestDir
	}
	dir := filepath.Join(root, filepath.FromSlash(manifestDir))
	if !isDirectory(dir) {
		return planInput{}, fmt.Errorf("there is no directory %s: the cluster reads %q of its repository. "+
			"Is this that repository? Else give a PATH", dir, manifestDir)
	}
	tree, err := worktree(dir, manifestDir)
	return planInput{tree: tree, title: title, history: currentCommit()}, err
}

// findCommit returns the reader for the commit that ref names in the local repository.
func findCommit(ref string) (treeReader, error) {
	repo, err := openRepository()
	if err != nil {
		return nil, fmt.Errorf("%q is no directory, and %w", ref, err)
	}
	hash, err := resolve(repo, ref)
	if errors.Is(err, plumbing.ErrReferenceNotFound) {
		return nil, advice{fmt.Sprintf("%q is neither a directory nor a commit of the repository here", ref), err}
	}
	if err != nil {
		return nil, fmt.Errorf("%q is no directory, and %w", ref, err)
	}
	return func(dir string) (planInput, error) {
		tree, err := load.Git(repo.Storer, hash, dir)
		if errors.Is(err, load.ErrNoPath) {
			err = fmt.Errorf("%s has no directory %q, which the cluster reads; --path names another", ref, dir)
			return planInput{}, err
		}
		return planInput{
			tree:    tree,
			title:   commitTitle(repo, hash),
			commit:  &hash,
			deletes: plan.DeletedVolumes(messageOf(repo, hash)),
			message: messageOf(repo, hash),
			history: hash,
		}, err
	}, nil
}

func commitTitle(repo *git.Repository, hash plumbing.Hash) string {
	commit, err := repo.CommitObject(hash)
	if err != nil {
		return short(hash.String())
	}
	subject, _, _ := strings.Cut(commit.Message, "\n")
	return short(hash.String()) + " " + quoted(subject)
}

// ask validates the manifests and has the server plan them. Validation is local because the server receives only names
// and contents, and so cannot see symbolic links, for example.
func (o *planOptions) ask(ctx context.Context, c *client, input planInput) (*plan.Report, error) {
	report := &plan.Report{}
	var loader load.Loader
	set, problems, err := loader.Load(ctx, input.tree)
	if err != nil {
		return nil, err
	}
	if len(problems) == 0 {
		files, err := collect(ctx, input.tree)
		if err != nil {
			return nil, err
		}
		sources, err := collectSources(ctx, input.tree, set.Sources)
		if err != nil {
			return nil, err
		}
		_, below := input.tree.Whole()
		body := struct {
			Path      string            `json:"path,omitempty"`
			Files     map[string][]byte `json:"files"`
			Below     string            `json:"below,omitempty"`
			Sources   map[string][]byte `json:"sources,omitempty"`
			Deletes   []string          `json:"deletes,omitempty"`
			Unrelated string            `json:"unrelated,omitempty"`
		}{input.tree.Prefix(), files, below, sources, input.deletes, input.unrelated}
		if err := c.get(ctx, request{method: http.MethodPost, path: planPath, body: body}, report); err != nil {
			return nil, err
		}
	} else {
		report.Problems = problems
	}
	markDeleted(report.Volumes, input.deletes)
	if report.Held != nil && report.Held.ConfirmedBy(input.message) {
		report.Held = nil
	}
	report.Notes = set.Notes
	if input.commit != nil {
		report.Commit = input.commit.String()
	}
	return report, nil
}

func (o *planOptions) print(cmd *cobra.Command, report *plan.Report, input planInput, cluster object.Cluster) error {
	if o.output.isData() {
		return o.output.write(cmd.OutOrStdout(), report)
	}
	out := cmd.OutOrStdout()
	fmt.Fprintf(out, "%s\n\n", paint(out, bold, "Plan of "+input.title))
	if err := printPlan(out, report); err != nil {
		return err
	}
	printNotes(cmd.ErrOrStderr(), report.Notes)
	if cluster.Status.Error != "" {
		why := oneLine(cluster.Status.Error)
		fmt.Fprintf(cmd.ErrOrStderr(), "Note: the cluster cannot read its repository now: %s\n", why)
	}
	return nil
}
