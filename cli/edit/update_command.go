package edit

import (
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"

	"github.com/spf13/cobra"

	"github.com/mainstay-cluster/mainstay/cli/command"
	"github.com/mainstay-cluster/mainstay/cli/commits"
	"github.com/mainstay-cluster/mainstay/cli/lock"
	"github.com/mainstay-cluster/mainstay/cli/secrets"
	"github.com/mainstay-cluster/mainstay/cli/worktree"
	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/manifest/fetch"
	"github.com/mainstay-cluster/mainstay/manifest/remote"
)

// updateSession is one run of `update`.
type updateSession struct {
	editSession
	locker       lock.Locker
	patch, minor bool
}

func UpdateCommand() *cobra.Command {
	u := &updateSession{}
	cmd := &cobra.Command{
		Use:   "update [NAME...]",
		Short: "Record the newest images, charts and branches in your files",
		Long: `Write each image as TAG@DIGEST, with the digest that its tag has now. Move the ranges, branches and
tags of charts and other remote inputs to their newest versions in mainstay.lock. Images whose tag your
files do not choose, such as a chart's defaults, move with their input. For an image that is built,
the FROM lines of its Dockerfile are updated.

NAME is an image, a workload, a Compose service or project, or a remote input. Without one, everything
is updated. Credentials come from your Docker configuration, and for inputs as in "mainstay lock".

The command only edits the working tree: commit and push to deploy the change. Standard output lists
what is newer.

Exit codes:
  0  success
  1  --check has found something newer, NAME is unknown, or the manifests have problems
  2  error; if it is about single images or inputs, the others were updated`,
		Example: `  # Do what "docker compose pull" does
  mainstay update

  # List what is newer, and change nothing
  mainstay update --check

  # Move postgres:17.2-alpine to the highest 17.x-alpine
  mainstay update postgres --minor`,
		RunE: u.run,
	}
	cmd.Flags().BoolVar(&u.locker.Check, "check", false, "list the changes, and write nothing")
	cmd.Flags().BoolVar(&u.patch, "patch", false, "also move an image's tag 1.2.3 to the highest 1.2.x")
	cmd.Flags().BoolVar(&u.minor, "minor", false, "also move an image's tag 1.2.3 to the highest 1.x.y")
	secrets.AddClusterPathFlag(cmd)
	u.fetcher = worktree.NewFetcher(cmd)
	u.locker.Fetcher, u.locker.Update = u.fetcher, true
	u.locker.AddFlags(cmd)
	commits.AddSubmoduleFlag(cmd, &u.submodule)
	return cmd
}

func (u *updateSession) step() fetch.Step {
	switch {
	case u.minor:
		return fetch.Minor
	case u.patch:
		return fetch.Patch
	}
	return fetch.SameTag
}

func (u *updateSession) run(cmd *cobra.Command, names []string) error {
	u.connection = u.locker.Connection
	if err := u.open(cmd, nil); err != nil {
		return err
	}
	updates, err := u.selectNames(names)
	if err != nil {
		return err
	}
	changed, failures, err := u.updateImages(cmd, updates)
	if err != nil {
		return err
	}
	if u.app == nil && len(u.inputs) > 0 && (len(names) == 0 || len(u.locker.Names) > 0) {
		lock, err := u.updateInputs(cmd)
		changed, failures = append(changed, lock...), errors.Join(failures, err)
	}
	switch {
	case len(changed) > 0 && !u.locker.Check:
		u.printNotes(cmd)
		printGitCommands(cmd, changed, "Update images and inputs")
	case failures != nil:
	case len(changed) > 0:
		return command.Negativef("To record these updates, run the command without --check.")
	default:
		fmt.Fprintln(cmd.ErrOrStderr(), "Everything is up to date.")
	}
	return failures
}

// selectNames returns the images that the names select, or all. It passes the names of inputs to the locker.
func (u *updateSession) selectNames(names []string) ([]imageUpdate, error) {
	all := append(u.trackedImages(), u.trackedBases()...)
	if len(names) == 0 {
		return all, nil
	}
	var known []string
	for _, update := range all {
		known = append(known, u.namesOf(update)...)
	}
	for _, name := range names {
		isNamed := func(in remote.Input) bool {
			return remote.Ref{URL: in.URL, Name: in.RemoteInput.Name}.HasName(name)
		}
		if u.app == nil && slices.ContainsFunc(u.inputs, isNamed) {
			u.locker.Names = append(u.locker.Names, name)
		} else if !slices.Contains(known, name) {
			const text = "%q is neither a remote input, nor an image with a tag, nor what runs one%s"
			return nil, command.Negativef(text, name, suggestion(name, known))
		}
	}
	return slices.DeleteFunc(all, func(update imageUpdate) bool {
		return !slices.ContainsFunc(u.namesOf(update), func(name string) bool { return slices.Contains(names, name) })
	}), nil
}

// updateImages edits the images, and returns the files that it has changed. failures is about single images.
func (u *updateSession) updateImages(
	cmd *cobra.Command, selected []imageUpdate,
) (changed []string, failures, err error) {
	before := u.trackedImages()
	selected, bases := u.splitBases(cmd, u.withoutForeign(cmd, selected))
	updates := slices.DeleteFunc(slices.Clone(selected), func(update imageUpdate) bool { return !u.isWritten(update) })
	if inherited := len(selected) - len(updates); inherited > 0 {
		const text = "Skipped %s whose tag comes from a chart or another input.\n"
		fmt.Fprintf(cmd.ErrOrStderr(), text, display.Plural(inherited, "image"))
	}
	all := append(updates, bases...)
	lookUp(cmd.Context(), u.fetcher, all, u.step())
	if err := u.applyUpdates(cmd.Context(), all[:len(updates)]); err != nil {
		return nil, nil, err
	}
	baseLines, err := u.applyBases(all[len(updates):])
	if err != nil {
		return nil, nil, err
	}
	files, err := u.Files()
	if err == nil && !u.locker.Check {
		err = secrets.WriteFiles(files)
	}
	if err != nil {
		return nil, nil, err
	}
	var lines []string
	for _, update := range before {
		if image := update.field.valueIn(u.declared(update.target)); image != update.old {
			lines = append(lines, describeChange(update.title, update.old, image))
		}
	}
	for _, line := range append(slices.Compact(lines), baseLines...) {
		fmt.Fprintln(cmd.OutOrStdout(), line)
	}
	return slices.Sorted(maps.Keys(files)), u.reportFailures(cmd, all), nil
}

// withoutForeign reports and omits the images that another of the cluster's repositories chooses.
func (u *updateSession) withoutForeign(cmd *cobra.Command, all []imageUpdate) (own []imageUpdate) {
	skipped := map[string]int{} // by advice
	for _, update := range all {
		if update.base == nil && u.isForeign(u.declared(update.target).Path) && !u.isWritten(update) {
			skipped[u.whereToEdit(u.declared(update.target).Path)]++
		} else {
			own = append(own, update)
		}
	}
	for _, advice := range slices.Sorted(maps.Keys(skipped)) {
		const text = "Skipped %s of another repository. %s\n"
		fmt.Fprintf(cmd.ErrOrStderr(), text, display.Plural(skipped[advice], "image"), advice)
	}
	return own
}

// splitBases separates the updates of Dockerfiles. It reports and omits those that cannot be made.
func (u *updateSession) splitBases(cmd *cobra.Command, all []imageUpdate) (containers, bases []imageUpdate) {
	for _, update := range all {
		switch {
		case update.base == nil:
			containers = append(containers, update)
		case update.base.offset < 0:
			const text = "Skipped %s in %s: only a FROM with a literal name, in a Dockerfile of its own, is updated.\n"
			fmt.Fprintf(cmd.ErrOrStderr(), text, display.Printable(update.old), update.title)
		default:
			bases = append(bases, update)
		}
	}
	return containers, bases
}

// reportFailures prints each reason why images were not updated once. It returns nil if there is none.
func (u *updateSession) reportFailures(cmd *cobra.Command, updates []imageUpdate) error {
	count, printed := 0, map[string]bool{}
	for _, update := range updates {
		if update.err == nil || update.base == nil && u.isDone(update.assignment) {
			continue
		}
		count++
		if reason := update.err.Error(); !printed[reason] {
			printed[reason] = true
			fmt.Fprintf(cmd.ErrOrStderr(), "Cannot update %s in %s:\n  %s\n", update.old, update.title, reason)
		}
	}
	if count == 0 {
		return nil
	}
	return fmt.Errorf("%s could not be updated", display.Plural(count, "image"))
}

// updateInputs moves the inputs in the lock, and returns the paths that have changed.
func (u *updateSession) updateInputs(cmd *cobra.Command) (changed []string, err error) {
	dir, err := worktree.RelativePath(".", u.localPath(u.tree.Prefix()))
	if err != nil {
		return nil, err
	}
	hasChanged, err := u.locker.Run(cmd, path.Clean(dir))
	if hasChanged {
		changed = []string{path.Join(dir, remote.LockFile), path.Join(dir, remote.LockDir)}
	}
	if command.IsNegative(err) { // the locker has printed the causes
		err = errors.New("some remote inputs could not be updated")
	}
	return changed, err
}
