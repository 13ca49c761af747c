// Package revert implements `revert`. It edits the working tree, and never commits.
package revert

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/mainstay-cluster/mainstay/cli/client"
	"github.com/mainstay-cluster/mainstay/cli/command"
	"github.com/mainstay-cluster/mainstay/cli/commits"
	"github.com/mainstay-cluster/mainstay/cli/output"
	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/timeline"
)

type options struct {
	client.Connection
	to string
}

// Command returns `revert`.
func Command() *cobra.Command {
	o := &options{}
	cmd := &cobra.Command{
		Use:   "revert",
		Short: "Write the edit that returns to the last good commit",
		Long: `Give all files of the repository the content that they had in the last good commit, and stage them.
Commit and push to deploy that. Standard output lists the changed files.

If the newest commit has failed, or was rejected or held, the last good one is the last that has
converged. If the newest commit has converged itself, it is the one before that. Data stays as it
is: "mainstay backup restore" returns a volume to the time before a migration.

The command needs Git. It changes nothing if the working tree has uncommitted changes.`,
		Example: `  mainstay revert

  # Return to an earlier commit of "mainstay history". This needs no cluster
  mainstay revert --to 05148cb`,
		Args: command.CountArgs(0, 0, "accepts no arguments; got %d: use --to COMMIT to return to a commit, "+
			"or `git revert COMMIT` to undo one"),
		RunE: func(cmd *cobra.Command, _ []string) error { return o.run(cmd) },
	}
	o.AddFlags(cmd)
	cmd.Flags().StringVar(&o.to, "to", "", "the `COMMIT` to return to (default: the last good one)")
	return cmd
}

func (o *options) run(cmd *cobra.Command) error {
	ctx := cmd.Context()
	c, err := openCleanClone(ctx)
	if err != nil {
		return err
	}
	if o.to == "" {
		if o.to, err = o.askCluster(ctx, c); err != nil {
			return err
		}
	}
	target, err := c.git(ctx, "rev-parse", "--verify", "--end-of-options", o.to+"^{commit}")
	if err != nil {
		return command.Explain(err, "this clone has no commit %s: run `git fetch`", output.OneLine(o.to))
	}
	files, err := c.checkOut(ctx, target)
	if err != nil {
		return err
	}
	if len(files) == 0 {
		return command.Negativef("The files are already those of %s.", display.ShortCommit(target))
	}
	for _, file := range files {
		fmt.Fprintln(cmd.OutOrStdout(), output.OneLine(file))
	}
	return printAdvice(cmd, c, target, len(files))
}

// askCluster returns the last good commit.
func (o *options) askCluster(ctx context.Context, local clone) (string, error) {
	c, err := o.Open()
	if err != nil {
		return "", err
	}
	cluster, clusterErr := client.Cluster(ctx, c, nil)
	revisions, _, revisionsErr := client.List[*object.Revision](ctx, c, "", nil)
	head, headErr := local.git(ctx, "rev-parse", "HEAD")
	if err := cmp.Or(clusterErr, revisionsErr, headErr); err != nil {
		return "", err
	}
	submodule, err := commits.ChooseSubmodule(".", "", &cluster.Status)
	if err != nil {
		return "", command.Explain(err, "the cluster follows several branches of this repository: switch to one")
	}
	timeline.SortNewestFirst(revisions)
	suspect := newerFollowed(revisions, &cluster.Status)
	cluster.Status, revisions = *cluster.Status.Of(submodule), timeline.Of(submodule, revisions)
	if head != cluster.Status.Head {
		const text = "this clone is at %s, but the cluster's branch %s is at %s: pull or push first. " +
			"If your push was rejected, `mainstay revert --to %[3]s` brings back the cluster's files"
		branch := output.OneLine(cluster.Status.Branch)
		return "", fmt.Errorf(text, display.ShortCommit(head), branch, display.ShortCommit(cluster.Status.Head))
	}
	timeline.SortNewestFirst(revisions)
	good := lastGood(revisions, head)
	if good == nil {
		return "", command.Negativef("The cluster knows no earlier commit that has converged: name one with --to.")
	}
	if submodule == "" && suspect != nil {
		const text = "Commit %s of %s is more recent: to undo it, run this command in a clone of %s.\n" +
			"To undo this repository's commit, use --to %s."
		name := suspect.Spec.Submodule
		repo := output.OneLine(cluster.Status.Of(name).Repo)
		return "", command.Negativef(text,
			display.ShortCommit(suspect.Spec.Commit), name, repo, display.ShortCommit(good.Spec.Commit))
	}
	return good.Spec.Commit, nil
}

// newerFollowed returns a head of a followed repository that is newer than the cluster's own, unless that is broken. It
// prefers one that has not converged. The newest revision comes first.
func newerFollowed(revisions []*object.Revision, status *object.ClusterStatus) *object.Revision {
	var newest, broken *object.Revision
	for _, r := range revisions {
		isOwn, isGood := r.Spec.Submodule == "", r.Status.Phase == object.RevisionConverged
		switch {
		case r.Spec.Commit != status.Of(r.Spec.Submodule).Head:
		case isOwn && (isGood || r.Status.Phase == object.RevisionActive):
			return cmp.Or(broken, newest)
		case isOwn:
			return nil
		case isGood:
			newest = cmp.Or(newest, r)
		default:
			broken = cmp.Or(broken, r)
		}
	}
	return cmp.Or(broken, newest)
}

// lastGood returns the revision to return to from head, or nil. The newest revision comes first. If head is itself a
// revert, the commits that it has undone do not count.
func lastGood(revisions []*object.Revision, head string) *object.Revision {
	good := slices.DeleteFunc(slices.Clone(revisions), func(r *object.Revision) bool {
		return r.Status.Phase != object.RevisionConverged
	})
	if i := slices.IndexFunc(good, func(r *object.Revision) bool { return r.Spec.Commit == head }); i >= 0 {
		tree := good[i].Spec.Tree
		for j, r := range good {
			if tree != "" && r.Spec.Tree == tree {
				i = j
			}
		}
		good = good[i+1:]
	}
	return cmp.Or(good...)
}

func printAdvice(cmd *cobra.Command, c clone, target string, files int) error {
	const shownCommits = 10
	subject, subjectErr := c.git(cmd.Context(), "log", "-1", "--format=%s", target)
	log, logErr := c.git(cmd.Context(), "log", "--first-parent", "--format=%h %s (%an)", target+"..HEAD")
	var undone []string
	for line := range strings.Lines(log) {
		undone = append(undone, output.OneLine(line))
	}
	w, short := cmd.ErrOrStderr(), display.ShortCommit(target)
	fmt.Fprintf(w, "Returned %s to %s %s. That undoes:\n  %s\n",
		display.Plural(files, "file"), short, output.Quoted(subject), display.ListSome(undone, shownCommits, "\n  "))
	fmt.Fprintln(w, "Data stays as it is. To undo a migration or a restore, see `mainstay backup restore`.")
	message := output.ShellQuote("Revert to " + short)
	fmt.Fprintf(w, "To deploy the change, run:\n\n  git commit -m %s && git push\n", message)
	return cmp.Or(subjectErr, logErr)
}
