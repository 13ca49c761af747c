package worktree

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/go-git/go-billy/v5/osfs"
	"github.com/go-git/go-git/v5"
	"github.com/go-git/go-git/v5/config"
	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/cache"
	"github.com/go-git/go-git/v5/storage/filesystem"
	"github.com/go-git/go-git/v5/storage/filesystem/dotgit"
	"github.com/spf13/cobra"

	"github.com/mainstay-cluster/mainstay/manifest/fetch"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/remote"
)

// clone is one worktree of a Git repository on this host.
type clone struct {
	*git.Repository
	root      string // the top directory, without symbolic links
	gitDir    string // holds HEAD and the index
	commonDir string // holds the data shared by linked worktrees, such as objects and config
}

// OpenClone opens the worktree that contains dir. It returns git.ErrRepositoryNotExists if dir is not in a worktree.
// Unlike git.PlainOpen, OpenClone accepts sparse checkouts and partial clones.
func OpenClone(dir string) (*clone, error) {
	root, err := realPath(dir)
	if err != nil {
		return nil, err
	}
	for !hasGitDir(root) {
		if filepath.Dir(root) == root {
			return nil, git.ErrRepositoryNotExists
		}
		root = filepath.Dir(root)
	}
	c := &clone{root: root}
	c.gitDir = resolveGitFile(filepath.Join(root, git.GitDirName), filepath.Join(root, git.GitDirName))
	c.commonDir = resolveGitFile(filepath.Join(c.gitDir, "commondir"), c.gitDir)
	files := dotgit.NewRepositoryFilesystem(osfs.New(c.gitDir), osfs.New(c.commonDir))
	storage := readableStorage{filesystem.NewStorage(files, cache.NewObjectLRUDefault())}
	if c.Repository, err = git.Open(storage, osfs.New(root)); err != nil {
		return nil, err
	}
	return c, nil
}

// WorktreeRoot returns the top directory of the Git worktree that contains dir, "" if there is none.
func WorktreeRoot(dir string) (string, error) {
	c, err := OpenClone(dir)
	if errors.Is(err, git.ErrRepositoryNotExists) {
		return "", nil
	}
	if err != nil {
		return "", fmt.Errorf("open the Git repository of %s: %w", dir, err)
	}
	return c.root, nil
}

func hasGitDir(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, git.GitDirName))
	return err == nil
}

// resolveGitFile returns the directory that a file such as .git or commondir points to, or fallback if the file cannot
// be read.
func resolveGitFile(file, fallback string) string {
	text, err := os.ReadFile(file)
	if err != nil {
		return fallback
	}
	dir := strings.TrimSpace(strings.TrimPrefix(string(text), "gitdir:"))
	if filepath.IsAbs(dir) {
		return dir
	}
	return filepath.Join(filepath.Dir(file), dir)
}

// readableStorage hides the repository extensions that go-git rejects even though they do not affect reading.
type readableStorage struct{ *filesystem.Storage }

// Config implements config.ConfigStorer.
func (s readableStorage) Config() (*config.Config, error) {
	c, err := s.Storage.Config()
	if err != nil {
		return nil, err
	}
	for _, name := range []string{"worktreeConfig", "partialClone", "preciousObjects", "relativeWorktrees"} {
		c.Raw.Section("extensions").RemoveOption(name)
	}
	return c, nil
}

func realPath(dir string) (string, error) {
	absolute, err := filepath.Abs(dir)
	if err != nil {
		return "", err
	}
	return filepath.EvalSymlinks(absolute)
}

// RemoteURLs returns the addresses of the remotes of the clone that holds dir, if there is one.
func RemoteURLs(dir string) (urls []string) {
	c, err := OpenClone(dir)
	if err != nil {
		return nil
	}
	remotes, _ := c.Remotes() // spec.repositoryURLs still applies
	for _, r := range remotes {
		if r.Config().Name == git.DefaultRemoteName { // the first address is the base of relative submodules
			urls = slices.Concat(r.Config().URLs, urls)
		} else {
			urls = append(urls, r.Config().URLs...)
		}
	}
	return urls
}

// CurrentBranch returns the branch that is checked out in the clone that holds dir, or "".
func CurrentBranch(dir string) string {
	c, err := OpenClone(dir)
	if err != nil {
		return ""
	}
	head, err := c.Reference(plumbing.HEAD, false)
	if err != nil {
		return ""
	}
	return head.Target().Short()
}

// AddFetcher adds --offline to a command that loads manifests, and returns the fetcher that the flag configures.
func AddFetcher(cmd *cobra.Command) *fetch.User {
	fetcher := NewFetcher(cmd)
	cmd.Flags().BoolVar(&fetcher.Offline, "offline", false, "do not fetch charts and other remote inputs")
	return fetcher
}

// NewFetcher returns a fetcher that uses the user's cache, and prints what it downloads.
func NewFetcher(cmd *cobra.Command) *fetch.User {
	var printing sync.Mutex
	fetcher := &fetch.User{Progress: func(ref remote.Ref) {
		printing.Lock()
		defer printing.Unlock()
		fmt.Fprintf(cmd.ErrOrStderr(), "Fetching %s\n", ref)
	}}
	UseLoginOf(fetcher, ".")
	if dir, err := os.UserCacheDir(); err == nil {
		fetcher.Dir = filepath.Join(dir, "mainstay", "remote")
	}
	return fetcher
}

// UseLoginOf gives a fetcher the Git credentials of the clone that holds dir.
func UseLoginOf(fetcher *fetch.User, dir string) {
	fetcher.Clone = fetch.Clone{Dir: dir, Remotes: func() []string { return RemoteURLs(dir) }}
}

// NewLoader returns a Loader for the manifests in dir. It takes the clone's remotes for the servers' --repo, and
// its current branch for theirs.
func NewLoader(fetcher *fetch.User, dir string) *load.Loader {
	if fetcher != nil {
		UseLoginOf(fetcher, dir)
	}
	return &load.Loader{Fetcher: fetcher, OwnURLs: RemoteURLs(dir), LocalBranch: CurrentBranch(dir)}
}
