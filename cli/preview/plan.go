// Package preview implements `plan`: it validates a tree, has a server plan it, and prints the result.
package preview

import (
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"

	"github.com/go-git/go-git/v5"
	"github.com/go-git/go-git/v5/plumbing"
	gitobject "github.com/go-git/go-git/v5/plumbing/object"
	"github.com/go-git/go-git/v5/plumbing/storer"
	"github.com/spf13/cobra"

	"github.com/mainstay-cluster/mainstay/cli/client"
	"github.com/mainstay-cluster/mainstay/cli/command"
	"github.com/mainstay-cluster/mainstay/cli/commits"
	"github.com/mainstay-cluster/mainstay/cli/output"
	"github.com/mainstay-cluster/mainstay/cli/worktree"
	"github.com/mainstay-cluster/mainstay/gitsync/intent"
	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/timeline"
	"github.com/mainstay-cluster/mainstay/manifest/fetch"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/remote"
	"github.com/mainstay-cluster/mainstay/plan/effect"
)

// planOptions are the flags of `plan`.
type planOptions struct {
	commits.Options
	output    *output.Flag
	submodule string
	commit    string
}

func Command() *cobra.Command {
	o := &planOptions{}
	cmd := &cobra.Command{
		Use:   "plan [PATH | --commit COMMIT]",
		Short: "Preview the changes that a commit would make",
		Long: `Preview the changes that a commit would make to the cluster: which objects would be created, changed
and deleted, which Pods would be replaced or kept, where new Pods would be scheduled, and which
would be unschedulable. Nothing is changed.

By default, the working tree is planned, including uncommitted changes. PATH is a directory that is
used in place of the cluster's manifest directory, so it cannot be combined with --path.

COMMIT is a branch, tag or commit in the local repository. If the cluster's branch has moved on since
they forked, their merge is planned. For an ancestor of the cluster's branch, the way back is planned.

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
  2  error, or the commit would be rejected or cannot be planned here`,
		Example: `  # Preview uncommitted changes
  mainstay plan

  # Preview a branch before merging it
  mainstay plan --commit feature

  # Preview going back one commit
  mainstay plan --commit HEAD~1

  # Plan a directory, as JSON
  mainstay plan ./deploy -o json`,
		Args: planArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			return explainPlanPermissions(o.run(cmd, append(args, "")[0]))
		},
	}
	o.AddCloneFlags(cmd)
	cmd.Flags().StringVar(&o.commit, "commit", "", "`COMMIT` to plan (default: the working tree)")
	command.ReadOnlyFromArgs(cmd.Flags(), "commit")
	commits.AddSubmoduleFlag(cmd, &o.submodule)
	o.output = output.AddFlag(cmd)
	return cmd
}

// planArgs checks the arguments of `plan`. It rejects a PATH argument combined with --path on the command line. A
// --path from the environment or --config is allowed, because it may be meant for other commands. planArgs runs before
// those sources are read.
func planArgs(cmd *cobra.Command, args []string) error {
	if err := command.AtMostOneArg("a PATH")(cmd, args); err != nil {
		return err
	}
	if len(args) == 1 && cmd.Flags().Changed("commit") {
		return command.UsageError(cmd, errors.New("--commit cannot be combined with an argument"))
	}
	if len(args) == 1 && cmd.Flags().Changed("path") && worktree.IsDirectory(args[0]) {
		err := fmt.Errorf("--path cannot be combined with a directory argument (%s)", args[0])
		return command.UsageError(cmd, err)
	}
	return nil
}

// planInput is a tree of manifests to plan, and where it comes from.
type planInput struct {
	tree      load.Tree
	root      string            // the directory on disk to which the tree's paths are relative
	title     string            // shown in the plan's heading
	repo      *git.Repository   // the repository that contains the tree; nil if there is none
	head      *gitobject.Commit // the planned commit, or the HEAD of repo; nil if there is none
	isCommit  bool              // head is planned, not a worktree or a directory
	unrelated string            // the active revision, if it has no common ancestor with head
	reading   intent.Reading    // of head
	fetcher   *fetch.User
	merged    storer.EncodedObjectStorer // has the tree of head if that is the result of withMerge
	behind    string                     // says which commits the tree lacks, or is ""
}

// treeReader reads the manifests in a directory of the repository, "" for its root.
type treeReader func(dir string) (planInput, error)

func (o *planOptions) run(cmd *cobra.Command, arg string) error {
	ctx := cmd.Context()
	readTree, err := o.findTree(arg) // before any request, so that a wrong argument is reported even without a cluster
	if err != nil {
		return err
	}
	c, err := o.Open()
	if err != nil {
		return err
	}
	cluster, err := client.Cluster(ctx, c, nil)
	if err != nil {
		return err
	}
	if o.Path == "" && !worktree.IsDirectory(arg) {
		const hint = "Run this command in a clone of that repository, or specify a directory: mainstay plan PATH"
		if err := commits.CheckRepository(ctx, c, hint); err != nil {
			return err
		}
	}
	revisions, _, err := client.List[*object.Revision](ctx, c, "", nil)
	if err != nil {
		return err
	}
	target := &planTarget{cluster: cluster, revisions: revisions}
	input, err := o.readInput(ctx, arg, readTree, target)
	if err != nil {
		return err
	}
	if !worktree.IsDirectory(arg) {
		input.unrelated = input.unrelatedRevision(target)
	}
	if input.behind != "" {
		fmt.Fprintf(cmd.ErrOrStderr(), "Note: %s.\n", input.behind)
	}
	report, err := requestPlan(ctx, c, input, target)
	if err != nil {
		return err
	}
	if err := o.print(cmd, report, input, cluster); err != nil {
		return err
	}
	noteRollback(cmd.ErrOrStderr(), target)
	switch {
	case slices.ContainsFunc(report.Problems, isUnavailable):
		return errNotPlanned
	case len(report.Problems) > 0:
		return errRejected
	case report.Empty() && report.Held == nil && report.Counts.NotCompared == 0:
		return nil
	}
	return command.ErrNegative
}

// errRejected is the error of a plan that a cluster would reject. The problems have already been printed.
var errRejected = errors.New("the cluster would reject this commit")

// errNotPlanned is the error of a plan that lacks an input, which the cluster may well have.
var errNotPlanned = errors.New("this commit cannot be planned here, because an input is unavailable: " +
	"check that its host responds, log in there, or run `mainstay lock`")

// findTree returns the reader for what is planned. arg may also be a commit, as it was before there was --commit.
func (o *planOptions) findTree(arg string) (treeReader, error) {
	switch {
	case o.commit != "":
		return findCommit(o.commit)
	case arg == "":
		return readWorktree, nil
	case worktree.IsDirectory(arg):
		return func(string) (planInput, error) {
			tree, err := worktree.Read(arg, "")
			return planInput{tree: tree, root: arg, title: "the files in " + arg}.withHead(arg), err
		}, nil
	case filepath.IsAbs(arg) || strings.HasPrefix(arg, "/") || strings.HasPrefix(arg, "."):
		return nil, fmt.Errorf("directory %s not found", arg) // a Git ref cannot start that way
	}
	read, err := findCommit(arg)
	if errors.Is(err, plumbing.ErrReferenceNotFound) {
		return nil, command.Explain(err, "%q is neither a directory nor a commit in the local repository", arg)
	}
	if err != nil {
		return nil, fmt.Errorf("%q is not a directory, and %w", arg, err)
	}
	return read, nil
}

// readWorktree is the treeReader of the worktree that contains the current directory. Outside of a worktree, it reads
// the current directory as if that were the repository.
func readWorktree(manifestDir string) (planInput, error) {
	root, err := worktree.WorktreeRoot(".")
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
	if !worktree.IsDirectory(dir) {
		return planInput{}, fmt.Errorf("directory %s not found: the cluster syncs %q of its repository. "+
			"Run this command in a clone of that repository, or specify a PATH", dir, manifestDir)
	}
	tree, err := worktree.Read(dir, manifestDir)
	return planInput{tree: tree, root: root, title: title}.withHead(root), err
}

// findCommit returns the reader for the commit that ref names in the local repository.
func findCommit(ref string) (treeReader, error) {
	repo, err := worktree.OpenRepository()
	if err != nil {
		return nil, err
	}
	hash, err := worktree.ResolveCommit(repo, ref)
	if err != nil {
		return nil, err
	}
	head, err := repo.CommitObject(hash)
	if err != nil {
		return nil, commits.CommitError(hash, err)
	}
	root, _ := worktree.WorktreeRoot(".") // only for advice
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
			root:     root,
			title:    commits.CommitTitle(head),
			isCommit: true,
			repo:     repo,
			head:     head,
		}, nil
	}, nil
}

func (o *planOptions) print(cmd *cobra.Command, report *effect.Report, input planInput, cluster object.Cluster) error {
	if o.output.IsStructured() {
		return o.output.Encode(cmd.OutOrStdout(), structuredReport(*report))
	}
	adaptAdvice(report.Problems, input.root)
	adaptAdvice(report.Notes, input.root)
	out := cmd.OutOrStdout()
	fmt.Fprintf(out, "%s\n\n", output.Bold.Paint(out, "Plan for "+input.title))
	if err := Print(out, report); err != nil {
		return err
	}
	output.PrintNotes(cmd.ErrOrStderr(), report.Notes)
	if cluster.Status.Error != "" {
		reason := output.OneLine(cluster.Status.Error)
		fmt.Fprintf(cmd.ErrOrStderr(), "Note: the cluster currently cannot read its repository: %s\n", reason)
	}
	return nil
}

// unlockedInputs returns the inputs whose versions the cluster would use again.
func (t *planTarget) unlockedInputs() remote.Pins {
	return remote.KeptPins(t.active(), t.revisions, t.cluster.Status.Head)
}

// explainPlanPermissions replaces a 403 with an error that suggests alternatives to `plan`.
func explainPlanPermissions(err error) error {
	if !client.IsForbidden(err) {
		return err
	}
	return command.Explain(err, "plan requires permission to list everything in the whole cluster; "+
		"use `mainstay lint` or `kubectl diff`")
}

// noteRollback tells the user which revision the plan is compared with, if the branch's head was rolled back.
func noteRollback(w io.Writer, t *planTarget) {
	if head := t.revisionOf(t.status().Head); head != nil && head.Status.RolledBack {
		running := timeline.FallbackCommit(head, slices.Values(t.revisions))
		fmt.Fprintf(w, "Note: head commit %s failed and was rolled back. This plan compares with %s, "+
			"which is active again.\n", display.ShortCommit(head.Spec.Commit), display.ShortCommit(running))
	}
}
