package gitsync

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/go-git/go-billy/v5"
	"github.com/go-git/go-billy/v5/osfs"
	"github.com/go-git/go-git/v5/config"
	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/cache"
	"github.com/go-git/go-git/v5/plumbing/storer"
	"github.com/go-git/go-git/v5/storage/filesystem"
	"github.com/go-git/go-git/v5/storage/filesystem/dotgit"

	"github.com/mainstay-cluster/mainstay/gitsync/gitpack"
	"github.com/mainstay-cluster/mainstay/internal/gitclient"
)

// objectCacheSize is the memory for unpacked objects. The loader caches decoded manifests, so this cache only has to
// hold the bases of deltas while a tree is read. go-git also puts loose files there, and a build has its own.
const objectCacheSize = 4 * cache.MiByte

// localRepository is a repository on this host: a worktree, a linked worktree or a bare repository. It is read in
// place.
type localRepository struct {
	dir     string
	tempDir string        // see gitpack.Database
	opened  *localStorage // nil while the repository is closed
}

// localStorage is an open repository.
type localStorage struct {
	gitDir    string // holds HEAD
	commonDir string // holds refs, packed-refs and objects; differs from gitDir only in linked worktrees
	*filesystem.Storage
	packs *gitpack.Directory
}

// EncodedObject implements storer.EncodedObjectStorer.
func (s *localStorage) EncodedObject(t plumbing.ObjectType, hash plumbing.Hash) (plumbing.EncodedObject, error) {
	found := s.packs.Object(hash)
	if found == nil {
		return s.Storage.EncodedObject(t, hash)
	}
	if t != plumbing.AnyObject && found.Type() != t {
		return nil, plumbing.ErrObjectNotFound
	}
	return found, nil
}

// HasEncodedObject implements storer.EncodedObjectStorer.
func (s *localStorage) HasEncodedObject(hash plumbing.Hash) error {
	if s.packs.Has(hash) {
		return nil
	}
	return s.Storage.HasEncodedObject(hash)
}

// EncodedObjectSize implements storer.EncodedObjectStorer.
func (s *localStorage) EncodedObjectSize(hash plumbing.Hash) (int64, error) {
	if size, ok := s.packs.Size(hash); ok {
		return size, nil
	}
	return s.Storage.EncodedObjectSize(hash)
}

// Close implements io.Closer.
func (s *localStorage) Close() error { return errors.Join(s.packs.Close(), s.Storage.Close()) }

// gitDirs returns Git's own directories for a worktree or a bare repository; see localStorage.
func gitDirs(dir string) (gitDir, commonDir string, err error) {
	gitDir = dir
	info, err := os.Stat(filepath.Join(dir, ".git"))
	switch {
	case err == nil && info.IsDir():
		gitDir = filepath.Join(dir, ".git")
	case err == nil:
		if gitDir, err = readGitLink(filepath.Join(dir, ".git"), "gitdir: "); err != nil {
			return "", "", err
		}
	case !errors.Is(err, fs.ErrNotExist):
		return "", "", err
	}
	if _, err := os.Stat(filepath.Join(gitDir, "HEAD")); err != nil {
		return "", "", notARepositoryError(dir, err)
	}
	commonDir, err = readGitLink(filepath.Join(gitDir, "commondir"), "")
	if errors.Is(err, fs.ErrNotExist) {
		return gitDir, gitDir, nil
	}
	return gitDir, commonDir, err
}

// IsRepository returns an error if dir is not a Git repository. If dir is inside a repository, the error names that
// repository.
func IsRepository(dir string) error {
	_, _, err := gitDirs(dir)
	return err
}

// notARepositoryError explains why dir has no HEAD. err is the error from os.Stat.
func notARepositoryError(dir string, err error) error {
	if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if _, err := os.Stat(dir); errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%s does not exist", dir)
	}
	for parent := filepath.Dir(dir); parent != filepath.Dir(parent); parent = filepath.Dir(parent) {
		if _, err := os.Stat(filepath.Join(parent, ".git")); err == nil {
			const text = "%s is inside the Git repository %s: pass that as --repo, and the subdirectory as --path"
			return fmt.Errorf(text, dir, parent)
		}
	}
	return fmt.Errorf("%s is not a Git repository", dir)
}

// readGitLink reads a file that holds prefix and the path of a directory, either absolute or relative to the file's
// directory.
func readGitLink(file, prefix string) (string, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return "", err
	}
	target, ok := strings.CutPrefix(strings.TrimSpace(string(text)), strings.TrimSpace(prefix))
	target = strings.TrimSpace(target)
	if !ok || target == "" {
		return "", fmt.Errorf("%s does not point to a Git directory", file)
	}
	if !filepath.IsAbs(target) {
		target = filepath.Join(filepath.Dir(file), target)
	}
	return filepath.Clean(target), nil
}

func openLocal(dir, tempDir string) (*localStorage, error) {
	gitDir, commonDir, err := gitDirs(dir)
	if err != nil {
		return nil, err
	}
	if err := checkFormat(commonDir); err != nil {
		return nil, err
	}
	var files billy.Filesystem = osfs.New(gitDir)
	if commonDir != gitDir {
		files = dotgit.NewRepositoryFilesystem(osfs.New(gitDir), osfs.New(commonDir))
	}
	objects := cache.NewObjectLRU(objectCacheSize)
	storage := filesystem.NewStorageWithOptions(files, objects, filesystem.Options{
		KeepDescriptors:      true,
		LargeObjectThreshold: gitpack.LargeBlobBytes,
		AlternatesFS:         osfs.New("/"),
	})
	packs := &gitpack.Directory{Path: filepath.Join(commonDir, "objects", "pack"), TempDir: tempDir, Cache: objects}
	return &localStorage{gitDir, commonDir, storage, packs}, nil
}

// checkFormat returns an error for repository formats that go-git would misread.
func checkFormat(commonDir string) error {
	file, err := os.Open(filepath.Join(commonDir, "config"))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer file.Close()
	cfg, err := config.ReadConfig(file)
	if err != nil {
		return fmt.Errorf("read %s: %w", file.Name(), err)
	}
	extensions := cfg.Raw.Section("extensions")
	if format := extensions.Option("objectFormat"); format != "" && !strings.EqualFold(format, "sha1") {
		return &gitclient.ObjectFormatError{Format: format}
	}
	if format := extensions.Option("refStorage"); format != "" && !strings.EqualFold(format, "files") {
		return fmt.Errorf("the repository stores its refs as %s, which Mainstay cannot read: "+
			"convert it with `git refs migrate --ref-format=files`", format)
	}
	return nil
}

func (s *localRepository) storage() (*localStorage, error) {
	if s.opened == nil {
		repo, err := openLocal(s.dir, s.tempDir)
		if err != nil {
			return nil, err
		}
		s.opened = repo
	}
	return s.opened, nil
}

// Close implements io.Closer.
func (s *localRepository) Close() error {
	if s.opened == nil {
		return nil
	}
	repo := s.opened
	s.opened = nil
	return repo.Close()
}

func (s *localRepository) head(ctx context.Context, branch string) (head, error) {
	// Resolve the directories again: the repository may have been replaced by another one.
	if gitDir, _, err := gitDirs(s.dir); err != nil || s.opened != nil && gitDir != s.opened.gitDir {
		if err := errors.Join(err, s.Close()); err != nil {
			return head{}, err
		}
	}
	repo, err := s.storage()
	if err != nil {
		return head{}, err
	}
	name := branchRef(branch)
	if branch == "" {
		ref, err := repo.Reference(plumbing.HEAD)
		if err != nil {
			return head{}, fmt.Errorf("read HEAD: %w", err)
		}
		name = ref.Target() // "" if HEAD is detached
	}
	if name != "" {
		ref, err := storer.ResolveReference(repo, name)
		if err == nil {
			return head{name.Short(), ref.Hash()}, nil
		}
		if !errors.Is(err, plumbing.ErrReferenceNotFound) {
			return head{}, fmt.Errorf("read %s: %w", name, err)
		}
	}
	refs, err := s.listRefs(ctx) // so that the error can name the branches that exist
	if err != nil {
		return head{}, err
	}
	return resolveBranch(branch, name, refs)
}

func (s *localRepository) objects(_ context.Context, _ head, mode cacheMode) (storer.EncodedObjectStorer, error) {
	if mode == rebuildCache {
		if err := s.Close(); err != nil {
			return nil, err
		}
	}
	repo, err := s.storage()
	if err != nil {
		return nil, err
	}
	// The commit may be in a new pack. After these calls, both readers list the packs again when they need one.
	repo.Reindex()
	return repo, repo.packs.Close()
}
