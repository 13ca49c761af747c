package lint

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/mainstay-cluster/mainstay/cli/client"
	"github.com/mainstay-cluster/mainstay/cli/command"
	"github.com/mainstay-cluster/mainstay/cli/output"
	"github.com/mainstay-cluster/mainstay/cli/secrets"
	"github.com/mainstay-cluster/mainstay/cli/worktree"
	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/fetch"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/remote"
)

// lockSettings keep Git from ignoring the archives, and from converting their line ends.
var lockSettings = map[string]string{".gitignore": "!*\n", ".gitattributes": "* -text\n"}

func LockCommand() *cobra.Command {
	var relock remote.Relock
	var fetcher *fetch.User
	var connection client.Connection
	cmd := &cobra.Command{
		Use:     "lock [PATH] [--update [NAME...]]",
		GroupID: command.GroupGit,
		Short:   "Pin charts and other remote inputs, and copy them into the repository",
		Long: `Pin every remote input by its digest in mainstay.lock, and copy its bytes to .mainstay/remote.
Commit both. Nothing is fetched for a locked input, so the cluster can be rebuilt without its host.

PATH is the directory that the server's --path points to, by default the current directory. Locked
inputs keep their versions, and unused ones are removed. Other inputs get the versions that the cluster
runs, if there is one for PATH, or else the newest. --update moves ranges, branches and tags to their
newest versions. NAME is the name of a chart, or the last element of an address.

Credentials come from the Secrets that the sources name, or else from your Helm, Docker and SSH
configuration. Encrypted Secrets are opened with the key from ` + secrets.KeyLocations + `

Exit codes:
  0  all inputs that were found are locked
  1  an input cannot be fetched
  2  error`,
		Example: `  # Lock new inputs
  mainstay lock

  # Move one chart to the newest version in its range
  mainstay lock clusters/production --update postgresql`,
		RunE: func(cmd *cobra.Command, args []string) error {
			dir := "."
			if len(args) > 0 && (!relock.Update || isLockPath(args[0])) {
				dir, args = args[0], args[1:]
			}
			if len(args) > 0 && !relock.Update {
				return command.UsageError(cmd, errors.New("names of inputs need --update"))
			}
			relock.Names = args
			return runLock(cmd, dir, &relock, fetcher, &connection)
		},
	}
	cmd.Flags().BoolVar(&relock.Update, "update", false, "move the named inputs, or all, to their newest versions")
	fetcher = worktree.AddFetcher(cmd)
	connection.AddFlags(cmd)
	secrets.AddKeyFileFlag(cmd)
	return cmd
}

// isLockPath tells a PATH from a NAME, which may also be the name of an application's directory.
func isLockPath(arg string) bool {
	_, err := os.Stat(path.Join(arg, remote.LockFile))
	return err == nil || worktree.IsDirectory(arg) && (arg == "." || strings.ContainsAny(arg, `/\`))
}

// runningInputs returns the inputs of the active commit of the cluster that reads a directory of its repository.
func runningInputs(ctx context.Context, connection *client.Connection, dir string) (remote.Pins, error) {
	c, err := connection.Open()
	if err != nil {
		return nil, err
	}
	cluster, err := client.Cluster(ctx, c, nil)
	if err != nil {
		return nil, err
	}
	if worktree.CleanDir(cluster.Status.Path) != dir {
		return nil, fmt.Errorf("cluster %s reads another directory", cluster.Name)
	}
	revisions, _, err := client.List[*object.Revision](ctx, c, "", nil)
	for _, r := range revisions {
		if r.Name == cluster.Status.Revision {
			return r.Spec.Inputs, nil
		}
	}
	return nil, err
}

// hasChosenVersion reports whether a lock has a new entry whose version is not the declared one.
func hasChosenVersion(before, after *remote.Lock) bool {
	return slices.ContainsFunc(after.Inputs, func(e remote.LockEntry) bool {
		isExact := e.Resolved == e.Version || e.Source != "" && e.Source == e.Revision
		return !isExact && !slices.Contains(before.Inputs, e)
	})
}

func runLock(
	cmd *cobra.Command, dir string, relock *remote.Relock, fetcher *fetch.User, connection *client.Connection,
) error {
	ctx, stderr := cmd.Context(), cmd.ErrOrStderr()
	tree, err := worktree.Read(dir, dir)
	if err != nil {
		return err
	}
	old, err := remote.ReadLock(ctx, tree)
	if err != nil {
		return err
	}
	key, err := secrets.WorkspaceOf(cmd).Key()
	if err != nil {
		return err
	}
	noCluster := errors.New("--offline is set")
	if _, subdir := tree.Whole(); !fetcher.Offline {
		relock.Running, noCluster = runningInputs(ctx, connection, subdir)
	}
	if noCluster != nil && !fetcher.Offline && cmd.Flags().Changed("kubeconfig") {
		return fmt.Errorf("find the versions that run: %w", noCluster)
	}
	loader := worktree.NewLoader(fetcher, dir)
	fetcher.Refresh = !fetcher.Offline
	loadTree := loader.Load
	if key != nil {
		loader.Server, loadTree = &load.Server{Key: key}, loader.LoadDecrypted
	}
	_, problems, err := loadTree(ctx, relock.Tree(tree, fetcher))
	if err != nil {
		return err
	}
	// A missing key hides no input, since the tree was expanded with placeholders.
	problems = slices.DeleteFunc(problems, func(p object.Problem) bool { return p.Code == object.CodeMissingKey })
	lock, files, err := relock.Result(ctx, old, problems)
	if err != nil {
		return err
	}
	for _, name := range relock.Names {
		if !slices.ContainsFunc(lock.Inputs, func(e remote.LockEntry) bool { return e.Request().HasName(name) }) {
			return fmt.Errorf("no remote input is named %q: see %s", name, remote.LockFile)
		}
	}
	if err := writeLock(dir, lock, files); err != nil {
		return fmt.Errorf("write the lock: %w", err)
	}
	printLockChanges(cmd.OutOrStdout(), old, lock)
	fmt.Fprintf(stderr, "%s locked\n", display.Plural(len(lock.Inputs), "input"))
	if noCluster != nil && !relock.Update && hasChosenVersion(old, lock) {
		reason, _, _ := strings.Cut(noCluster.Error(), "\n")
		fmt.Fprintf(stderr, "Note: new inputs got their newest versions: %s\n"+
			"To pin the versions that a cluster runs, undo this change, and pass --kubeconfig.\n", reason)
	}
	failed := slices.DeleteFunc(slices.Clone(problems), func(p object.Problem) bool { return !p.NotLocked })
	failed = remote.OnePerHost(failed)
	if len(failed) > 0 {
		output.PrintProblems(stderr, failed, len(failed))
		return command.ErrNegative
	}
	if len(problems) > 0 {
		fmt.Fprintln(stderr, "The manifests have problems, so inputs may be missing, and unused ones were kept: "+
			"run `mainstay lint`")
	}
	return nil
}

// writeLock writes the lock and its new files, and deletes the other files. It follows no link out of dir.
func writeLock(dir string, lock *remote.Lock, files map[string][]byte) error {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer root.Close()
	for _, name := range []string{path.Dir(remote.LockDir), remote.LockDir, remote.LockFile} {
		if info, err := root.Lstat(name); err == nil && info.Mode()&fs.ModeSymlink != 0 {
			return fmt.Errorf("%s is a symbolic link", name)
		}
	}
	if len(lock.Inputs) == 0 {
		return errors.Join(root.RemoveAll(remote.LockFile), root.RemoveAll(remote.LockDir))
	}
	for name, text := range lockSettings {
		files[name] = []byte(text)
	}
	errs := []error{root.MkdirAll(remote.LockDir, 0o755)}
	for name, data := range files {
		name = path.Join(remote.LockDir, name)
		if present, err := root.ReadFile(name); err != nil || !bytes.Equal(present, data) {
			errs = append(errs, root.RemoveAll(name), root.WriteFile(name, data, 0o644))
		}
	}
	if err := errors.Join(errs...); err != nil {
		return err
	}
	present, err := fs.ReadDir(root.FS(), remote.LockDir)
	errs = []error{err, root.WriteFile(remote.LockFile, lock.Encode(), 0o644)}
	for _, file := range present {
		isUsed := slices.ContainsFunc(lock.Inputs, func(e remote.LockEntry) bool { return e.File == file.Name() })
		if !isUsed && lockSettings[file.Name()] == "" {
			errs = append(errs, root.RemoveAll(path.Join(remote.LockDir, file.Name())))
		}
	}
	return errors.Join(errs...)
}

func printLockChanges(w io.Writer, before, after *remote.Lock) {
	printMissing := func(sign string, entries, others []remote.LockEntry) {
		for _, e := range entries {
			if !slices.Contains(others, e) {
				ref := remote.Ref{URL: e.URL, Name: e.Name, Version: e.Resolved}
				fmt.Fprintf(w, "%s %s\n", sign, ref)
			}
		}
	}
	printMissing("-", before.Inputs, after.Inputs)
	printMissing("+", after.Inputs, before.Inputs)
}
