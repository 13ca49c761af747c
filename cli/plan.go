package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strings"

	"github.com/go-git/go-git/v5"
	"github.com/go-git/go-git/v5/plumbing"
	gitobject "github.com/go-git/go-git/v5/plumbing/object"
	"github.com/spf13/cobra"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/upgrade"
	"github.com/mainstay-cluster/mainstay/manifest/clusterkey"
	"github.com/mainstay-cluster/mainstay/manifest/fetch"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/remote"
	"github.com/mainstay-cluster/mainstay/plan"
)

// planPath is the API path for computing plans.
const planPath = "/mainstay/v1/plan"

// planOptions are the flags of `plan`.
type planOptions struct {
	cloneOptions
	output *Output
}

func planCommand() *cobra.Command {
	o := &planOptions{}
	cmd := &cobra.Command{
		Use:     "plan [REF|PATH]",
		GroupID: GroupGit,
		Short:   "Preview the changes that a commit would make",
		Long: `Preview the changes that a commit would make to the cluster: which objects would be created, changed
and deleted, which Pods would be replaced or kept, where new Pods would be scheduled, and which
would be unschedulable. Nothing is changed.

Without an argument, the working tree is planned, including uncommitted changes. REF is a branch,
tag or commit in the local repository. PATH is a directory that is used in place of the cluster's
manifest directory, so it cannot be combined with --path. An argument that is both a REF and a PATH
is treated as a PATH.

The values of Secrets are never shown. Encrypted values are never decrypted: they count as changed
if their ciphertext has changed. Plain Secrets are compared with the cluster's active commit in the
local repository. If that commit is not available locally, their changes are reported as unknown.

If the commit would be held (it deletes many objects or a protected object, or its history is
unrelated), the plan shows the commit message line that confirms it. The plan also shows the
deletions that the commit message requests. For the working tree or a PATH, the message of HEAD is
used.

Exit codes:
  0  no changes
  1  changes found, or unknown
  2  error, or the commit would be rejected`,
		Example: `  # Preview uncommitted changes
  mainstay plan

  # Preview a branch before merging it
  mainstay plan feature

  # Preview going back one commit
  mainstay plan HEAD~1

  # Plan a directory, as JSON
  mainstay plan ./deploy -o json`,
		Args: planArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			return explainPlanPermissions(o.run(cmd, append(args, "")[0]))
		},
	}
	o.addCloneFlags(cmd)
	o.output = AddOutput(cmd)
	return cmd
}

// planArgs checks the arguments of `plan`. It rejects a PATH argument combined with --path on the command line. A
// --path from the environment or --config is allowed, because it may be meant for other commands. planArgs runs before
// those sources are read.
func planArgs(cmd *cobra.Command, args []string) error {
	if err := AtMostOneArg("a REF or a PATH")(cmd, args); err != nil {
		return err
	}
	if len(args) == 1 && cmd.Flags().Changed("path") && isDirectory(args[0]) {
		err := fmt.Errorf("--path cannot be combined with a directory argument (%s)", args[0])
		return usageError(cmd, err)
	}
	return nil
}

// planInput is a tree of manifests to plan, and where it comes from.
type planInput struct {
	tree      load.Tree
	title     string            // shown in the plan's heading
	repo      *git.Repository   // the repository that contains the tree; nil if there is none
	head      *gitobject.Commit // the planned commit, or the HEAD of repo; nil if there is none
	isCommit  bool              // head is planned, not a worktree or a directory
	unrelated string            // the active revision, if it has no common ancestor with head
	fetcher   *fetch.User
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
		const hint = "Run this command in a clone of that repository, or specify a directory: mainstay plan PATH"
		if err := checkRepository(ctx, c, hint); err != nil {
			return err
		}
	}
	input, err := readTree(cleanDir(cmp.Or(o.path, cluster.Status.Path)))
	if err != nil {
		return err
	}
	revisions, _, err := list[*object.Revision](ctx, c, "", nil)
	if err != nil {
		return err
	}
	target := &planTarget{cluster, revisions}
	input.fetcher = o.fetcher
	if !isDirectory(arg) {
		input.unrelated = input.unrelatedRevision(target)
	}
	report, err := requestPlan(ctx, c, input, target)
	if err != nil {
		return err
	}
	if err := o.print(cmd, report, input, cluster); err != nil {
		return err
	}
	noteRollback(cmd.ErrOrStderr(), cluster.Status, revisions)
	switch {
	case len(report.Problems) > 0:
		return errRejected
	case report.Empty() && report.Held == nil && report.Counts.NotCompared == 0:
		return nil
	}
	return errNegative
}

// errRejected is the error of a plan that a cluster would reject. The problems have already been printed.
var errRejected = errors.New("the cluster would reject this commit")

// findTree returns the reader for the directory or commit that arg names. An empty arg means the worktree.
func findTree(arg string) (treeReader, error) {
	switch {
	case arg == "":
		return readWorktree, nil
	case isDirectory(arg):
		return func(string) (planInput, error) {
			tree, err := worktree(arg, "")
			return planInput{tree: tree, title: "the files in " + arg}.withHead(arg), err
		}, nil
	case filepath.IsAbs(arg) || strings.HasPrefix(arg, "/") || strings.HasPrefix(arg, "."):
		return nil, fmt.Errorf("directory %s not found", arg) // a Git ref cannot start that way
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
	title := "the working tree"
	if root == "" {
		root, title = ".", "the files in the current directory"
	}
	if manifestDir != "" {
		title += ", path " + manifestDir
	}
	dir := filepath.Join(root, filepath.FromSlash(manifestDir))
	if !isDirectory(dir) {
		return planInput{}, fmt.Errorf("directory %s not found: the cluster syncs %q of its repository. "+
			"Run this command in a clone of that repository, or specify a PATH", dir, manifestDir)
	}
	tree, err := worktree(dir, manifestDir)
	return planInput{tree: tree, title: title}.withHead(root), err
}

// findCommit returns the reader for the commit that ref names in the local repository.
func findCommit(ref string) (treeReader, error) {
	repo, err := openRepository()
	if err != nil {
		return nil, fmt.Errorf("%q is not a directory, and %w", ref, err)
	}
	hash, err := resolveCommit(repo, ref)
	if errors.Is(err, plumbing.ErrReferenceNotFound) {
		return nil, explain(err, "%q is neither a directory nor a commit in the local repository", ref)
	}
	var head *gitobject.Commit
	if err == nil {
		head, err = repo.CommitObject(hash)
	}
	if err != nil {
		return nil, fmt.Errorf("%q is not a directory, and %w", ref, err)
	}
	return func(dir string) (planInput, error) {
		tree, err := load.Git(repo.Storer, hash, dir)
		if errors.Is(err, load.ErrNoPath) {
			err = fmt.Errorf("%s has no directory %q, which the cluster syncs; specify another with --path", ref, dir)
			return planInput{}, err
		}
		if err != nil {
			return planInput{}, err
		}
		return planInput{
			tree:     tree,
			title:    commitTitle(head),
			isCommit: true,
			repo:     repo,
			head:     head,
		}, nil
	}, nil
}

// commitTitle returns the abbreviated hash and the subject of a commit.
func commitTitle(commit *gitobject.Commit) string {
	subject, _, _ := strings.Cut(commit.Message, "\n")
	return shortCommit(commit.Hash.String()) + " " + quoted(subject)
}

// requestPlan validates the manifests and has the server plan them. Validation is local because the server receives
// only names and contents, and so cannot see symbolic links, for example.
func requestPlan(ctx context.Context, c *client, input planInput, target *planTarget) (*plan.Report, error) {
	input.fetcher.Pins = target.unlockedInputs()
	loader := load.Loader{Fetcher: input.fetcher, OwnURLs: []string{target.cluster.Status.Repo}}
	deferrals, notes := upgrade.Accept(upgrade.DeferralsOf(target.active()), upgrade.Accepted(input.newMessage(target)))
	set, problems, err := loader.Load(ctx, load.WithDeferrals(input.tree, deferrals))
	set.Notes = append(notes, set.Notes...)
	if err == nil && len(problems) == 0 {
		problems, err = clusterkey.CheckTree(ctx, input.tree, target.cluster.Status.ClusterKey, input.message())
	}
	report := &plan.Report{Problems: remote.OnePerHost(problems)}
	if err == nil && len(problems) == 0 {
		report, err = upload(ctx, c, input, target, &set)
	}
	if err != nil {
		return nil, err
	}
	isKnown := func(note object.Problem) bool { return slices.Contains(set.Notes, note) }
	report.Notes = append(slices.DeleteFunc(report.Notes, isKnown), set.Notes...) // the server has policies of its own
	input.applyTrailers(ctx, report, target, set.Objects)
	if input.isCommit {
		report.Commit = input.head.Hash.String()
	}
	return report, nil
}

// planRequest is the client's side of apiserver.PlanRequest.
type planRequest struct {
	Path      string              `json:"path,omitempty"`
	Files     map[string][]byte   `json:"files"`
	Below     string              `json:"below,omitempty"`
	Sources   map[string][]byte   `json:"sources,omitempty"`
	Deletes   []string            `json:"deletes,omitempty"`
	Unrelated string              `json:"unrelated,omitempty"`
	Secrets   map[string][]string `json:"changedSecrets,omitempty"`
	Transfers []string            `json:"transfers,omitempty"`
	Accepted  []string            `json:"acceptUpgrade,omitempty"`
	load.Modes
}

// upload sends a valid tree to the server, and returns its plan.
func upload(ctx context.Context, c *client, input planInput, target *planTarget, set *load.Set) (*plan.Report, error) {
	files, err := collectInputs(ctx, input.tree)
	if err != nil {
		return nil, err
	}
	whole, subdir := input.tree.Whole()
	sources, err := readEntries(ctx, whole, set.Sources)
	if err != nil {
		return nil, err
	}
	if err := addInputs(ctx, files, sources, set.Inputs, input.fetcher.Pins); err != nil {
		return nil, err
	}
	secrets, message := compareSecrets(ctx, input, target, set.Objects), input.newMessage(target)
	body := planRequest{
		Path:      input.tree.Prefix(),
		Files:     files,
		Below:     subdir,
		Sources:   sources,
		Deletes:   plan.DeletedVolumes(message),
		Unrelated: input.unrelated,
		Secrets:   secrets.keys,
		Transfers: plan.TransferTrailers(message),
		Accepted:  upgrade.Accepted(message),
		Modes:     load.ModesOf(set.Sources),
	}
	report := &plan.Report{}
	if err := c.get(ctx, request{method: http.MethodPost, path: planPath, body: body}, report); err != nil {
		return nil, err
	}
	secrets.addTo(report)
	return report, nil
}

func (o *planOptions) print(cmd *cobra.Command, report *plan.Report, input planInput, cluster object.Cluster) error {
	if o.output.isStructured() {
		return o.output.encode(cmd.OutOrStdout(), structuredReport(*report))
	}
	out := cmd.OutOrStdout()
	fmt.Fprintf(out, "%s\n\n", bold.paint(out, "Plan for "+input.title))
	if err := printPlan(out, report); err != nil {
		return err
	}
	printNotes(cmd.ErrOrStderr(), report.Notes)
	if cluster.Status.Error != "" {
		reason := oneLine(cluster.Status.Error)
		fmt.Fprintf(cmd.ErrOrStderr(), "Note: the cluster currently cannot read its repository: %s\n", reason)
	}
	return nil
}
