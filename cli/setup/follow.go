package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/mainstay-cluster/mainstay/cli/command"
	"github.com/mainstay-cluster/mainstay/cli/output"
	"github.com/mainstay-cluster/mainstay/cli/worktree"
	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/remote"
	"github.com/mainstay-cluster/mainstay/manifest/source/compose/project"
)

// follower adds an application's repository to the cluster's.
type follower struct {
	branch string
	files  []string

	cluster initializer // the directory with mainstay.yaml
	app     initializer // the submodule
}

// FollowCommand returns `follow`.
func FollowCommand() *cobra.Command {
	f := &follower{}
	cmd := &cobra.Command{
		Use:   "follow URL [NAME]",
		Short: "Add an application that has its own repository",
		Long: `Add an application's repository as a submodule, and list it in spec.follow. Once that is pushed, the
cluster deploys each push to the application's branch. NAME is the submodule's directory and the
project's name, by default the name of the repository.

Run it in the directory of mainstay.yaml, which it creates if needed. Like "mainstay init", it
chooses the Compose files, or writes one for a Dockerfile, and creates an encrypted envFile if the
project needs variables. It needs Git, and commits nothing.`,
		Example: `  mainstay follow git@example.com:team/shop.git

  # Give staging a branch of its own
  mainstay follow git@example.com:team/shop.git shop-staging --branch staging`,
		Args: command.CountArgs(1, 2, "takes the repository's URL, and optionally a name; got %d arguments"),
		RunE: func(cmd *cobra.Command, args []string) error { return f.run(cmd, args[0], append(args, "")[1]) },
	}
	cmd.Flags().StringVar(&f.branch, "branch", "", "`BRANCH` to deploy (default: the repository's HEAD)")
	cmd.Flags().StringSliceVarP(&f.files, "file", "f", nil, "Compose `FILE`s in the application's repository")
	return cmd
}

func (f *follower) run(cmd *cobra.Command, url, dir string) error {
	ctx := cmd.Context()
	if dir == "" {
		last := path.Base(strings.ReplaceAll(url, ":", "/"))
		dir = composeview.ObjectName(strings.TrimSuffix(last, ".git"))
	}
	if !fs.ValidPath(dir) || len(validation.IsDNS1123Label(path.Base(dir))) > 0 {
		return fmt.Errorf("%q cannot name a project: use lower-case letters, digits and -", dir)
	}
	if u := remote.ParseURL(url); u != nil && u.User != nil && u.Scheme != "ssh" {
		return errors.New("the URL would put credentials into Git: remove them, and use a credential helper")
	}
	if err := f.addSubmodule(cmd, url, dir); err != nil {
		return err
	}
	entry, err := f.chooseFiles(ctx, dir)
	if err == nil {
		err = f.addSettings(cmd, dir, entry)
	}
	if err == nil {
		f.print(cmd.OutOrStdout(), entry)
	}
	return err
}

// addSubmodule clones the application, unless an earlier run has done that.
func (f *follower) addSubmodule(cmd *cobra.Command, url, dir string) error {
	if _, err := os.Stat(filepath.Join(dir, ".git")); err == nil {
		isSame := func(known string) bool { return path.Base(known) == path.Base(url) }
		branch := worktree.CurrentBranch(dir)
		if !slices.ContainsFunc(worktree.RemoteURLs(dir), isSame) || cmp.Or(f.branch, branch) != branch {
			return fmt.Errorf("%s already has another repository or branch: give this one another NAME", dir)
		}
		return nil
	}
	git := func(args ...string) error {
		child := exec.CommandContext(cmd.Context(), "git", args...)
		child.Stdin, child.Stderr = cmd.InOrStdin(), cmd.ErrOrStderr()
		return child.Run()
	}
	args := []string{"-c", "protocol.file.allow=always", "submodule", "add"} // the user has typed this address
	if f.branch != "" {
		args = append(args, "--branch", f.branch)
	}
	if err := git(append(args, "--", url, dir)...); err != nil {
		return fmt.Errorf("add the submodule with Git: %w", err)
	}
	root, rootErr := worktree.WorktreeRoot(".")
	name, nameErr := worktree.RelativePath(root, dir)
	if err := cmp.Or(rootErr, nameErr); err != nil {
		return err
	}
	// Without this, a rebuild would take whatever is the repository's default branch by then.
	key := "submodule." + name + ".branch"
	return git("config", "--file", filepath.Join(root, ".gitmodules"), key, worktree.CurrentBranch(dir))
}

// chooseFiles returns the application's entry for spec.compose. For a lone Dockerfile, it writes a Compose file.
func (f *follower) chooseFiles(ctx context.Context, dir string) (*object.ComposeProjectSpec, error) {
	f.app.directory = directory{dir: dir, path: "."}
	tree, err := worktree.Read(dir, dir)
	if err != nil {
		return nil, err
	}
	found, err := Detect(ctx, tree)
	if err != nil {
		return nil, err
	}
	isPresent := func(name string) bool { return slices.Contains(found.all, name) }
	switch usual := slices.IndexFunc(project.FileNames, isPresent); {
	case len(f.files) > 0:
	case found.OwnProject != nil:
		if len(found.OwnProject.Files) == 0 {
			err = f.app.writeComposeFile(ctx, found)
		}
		f.files = found.OwnProject.Files
	case usual >= 0:
		f.files = project.FileNames[usual : usual+1]
	default:
		return nil, command.Negativef("%s has no Compose file and no Dockerfile: add one, and run this again.", dir)
	}
	entry := &object.ComposeProjectSpec{}
	for _, name := range f.files {
		entry.Files = append(entry.Files, path.Join(dir, name))
	}
	return entry, err
}

// addSettings edits mainstay.yaml, and gives the entry an envFile if it needs one.
func (f *follower) addSettings(cmd *cobra.Command, dir string, entry *object.ComposeProjectSpec) error {
	ctx, in := cmd.Context(), &f.cluster
	tree, err := worktree.Read(".", ".") // it reads the files only when it is loaded
	if err != nil {
		return err
	}
	_, subdir := tree.Whole()
	in.directory = directory{dir: ".", path: cmp.Or(subdir, ".")}
	if err := in.createSettings(); err != nil {
		return err
	}
	if err := in.addSettings([]Setting{{Field: "follow", Value: dir}}); err != nil {
		return err
	}
	if in.set, _, err = (&load.Loader{Survey: true}).Load(ctx, tree); err != nil {
		return err
	}
	if in.set.Survey == nil {
		return errors.New("the other submodules cannot be read: run `git submodule update --init`, and try again")
	}
	isOwn := func(other object.ComposeProjectSpec) bool { return isWithin(other.Dir(), dir) }
	if i := slices.IndexFunc(in.cluster().Spec.Compose, isOwn); i >= 0 {
		*entry = in.cluster().Spec.Compose[i]
		return nil
	}
	named := object.ComposeProjectSpec{Name: path.Base(dir), Files: entry.Files}
	draft, err := in.readDraft(ctx, named)
	if err != nil {
		return err
	}
	if in.needsEnvFile(ctx, draft) {
		entry.EnvFile = dir + ".sops.env"
		in.projects = []deployedProject{{Draft: draft, entry: *entry}}
		if _, err := in.createEnvFiles(ctx, workspaceOf(cmd)); err != nil {
			return err
		}
	}
	return in.addSettings([]Setting{composeSetting(*entry)})
}

func (f *follower) print(w io.Writer, entry *object.ComposeProjectSpec) {
	for _, name := range slices.Concat(f.cluster.written, f.app.written) {
		fmt.Fprintf(w, "Wrote %s\n", output.OneLine(name))
	}
	name, dir := path.Base(f.app.dir), output.ShellWord(f.app.dir)
	fmt.Fprintf(w, "The project %s runs %s.\n", name, output.OneLine(strings.Join(entry.Files, " + ")))
	steps := slices.Concat(f.app.proposals, f.cluster.proposals)
	if f.app.wroteProject {
		const text = "Push that file first, because the cluster reads the application's branch:\n" +
			"(cd %s && git add . && git commit -m 'Add a Compose file' && git push)"
		steps = append(steps, fmt.Sprintf(text, dir))
	}
	if f.cluster.hasNewKey {
		const text = "Keep a copy of the new key %s, and give it to the servers with --key-file."
		steps = append(steps, fmt.Sprintf(text, f.cluster.keyFile))
	}
	if entry.EnvFile != "" && len(f.cluster.proposals) == 0 {
		steps = append(steps, "Set its variables:\nmainstay secret edit "+output.ShellWord(entry.EnvFile))
	}
	printSteps(w, append(steps, "Make sure that the servers' credentials can read the repository. Then deploy it:\n"+
		"mainstay lint && git add . && git commit -m 'Follow "+name+"' && git push"))
}
