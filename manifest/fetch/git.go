package fetch

import (
	"cmp"
	"context"
	"errors"
	"io"
	"maps"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/go-git/go-billy/v5/osfs"
	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/cache"
	"github.com/go-git/go-git/v5/plumbing/format/packfile"
	"github.com/go-git/go-git/v5/plumbing/storer"
	"github.com/go-git/go-git/v5/storage/filesystem"

	"github.com/mainstay-cluster/mainstay/internal/gitclient"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/filetree"
	"github.com/mainstay-cluster/mainstay/manifest/limits"
	"github.com/mainstay-cluster/mainstay/manifest/remote"
)

const (
	maxPackBytes     = 512 << 20
	objectCacheBytes = 16 << 20
)

var commitHash = regexp.MustCompile(`^[0-9a-f]{7,40}$`)

// git fetches one commit, and returns an archive of its files.
func (s *session) git(ctx context.Context) (none remote.Download, err error) {
	dir, err := os.MkdirTemp("", "mainstay-fetch-")
	if err != nil {
		return none, err
	}
	defer os.RemoveAll(dir)
	store := filesystem.NewStorageWithOptions(osfs.New(dir), cache.NewObjectLRU(objectCacheBytes),
		filesystem.Options{KeepDescriptors: true})
	defer store.Close()
	commit, err := s.fetchCommit(ctx, store, dir)
	if errors.Is(err, gitclient.ErrDenied) && s.useGitLogin(ctx) {
		commit, err = s.fetchCommit(ctx, store, dir)
	}
	if err != nil {
		return none, s.withoutBody(err)
	}
	return Archive(ctx, s.Ref, store, commit)
}

// Archive returns a commit of store as the Download of ref.
func Archive(
	ctx context.Context, ref remote.Ref, store storer.EncodedObjectStorer, commit plumbing.Hash,
) (none remote.Download, _ error) {
	data, err := archiveCommit(ctx, store, commit)
	if failure, ok := remote.AsError(err); ok {
		return none, remote.Errorf(failure.Code, "%s %s", ref, failure.Message)
	}
	if len(data) > remote.MaxBytes {
		return none, tooLarge(ref, remote.MaxBytes)
	}
	return remote.NewDownload(commit.String(), commit.String(), data), err
}

// withoutBody removes what a host has sent from an error, because the host may be an internal service.
func (s *session) withoutBody(err error) error {
	switch {
	case errors.Is(err, gitclient.ErrDenied):
		return s.denied()
	case errors.Is(err, gitclient.ErrNotFound):
		return s.statusError(http.StatusNotFound, s.Ref.String())
	case errors.Is(err, gitclient.ErrProtocol):
		return gitclient.ErrProtocol
	}
	return err
}

// connect returns a connection and all refs. It may put files into dir.
func (s *session) connect(ctx context.Context, dir string) (conn *gitclient.Conn, _ *gitclient.Refs, err error) {
	if s.url.Scheme == "ssh" {
		conn, err = s.dialSSH(ctx, dir)
	} else {
		repository := gitclient.HTTP{URL: remote.PublicURL(s.URL), Transport: s.client.Transport}
		conn, err = gitclient.DialHTTP(ctx, repository, gitclient.Version0)
	}
	if err != nil {
		return nil, nil, err
	}
	refs, err := conn.ListRefs()
	if err != nil {
		conn.Close()
	}
	return conn, refs, err
}

func (s *session) fetchCommit(ctx context.Context, store *filesystem.Storage, dir string) (plumbing.Hash, error) {
	conn, refs, err := s.connect(ctx, dir)
	if err != nil {
		return plumbing.ZeroHash, err
	}
	defer conn.Close()
	wanted, request, err := s.chooseCommit(refs)
	if err != nil {
		return plumbing.ZeroHash, err
	}
	err = conn.Fetch(request, func(pack io.Reader, _ []plumbing.Hash) error {
		return packfile.UpdateObjectStorage(store, http.MaxBytesReader(nil, io.NopCloser(pack), maxPackBytes))
	})
	if err != nil && strings.Contains(err.Error(), "not our ref") { // Git's answer to a commit that it lacks
		return plumbing.ZeroHash, s.noCommit(wanted)
	}
	if err != nil {
		return plumbing.ZeroHash, err
	}
	padded := plumbing.NewHash(wanted + strings.Repeat("0", len(plumbing.ZeroHash.String())-len(wanted)))
	found, err := store.HashesWithPrefix(padded[:len(wanted)/2])
	found = slices.DeleteFunc(found, func(h plumbing.Hash) bool { return !strings.HasPrefix(h.String(), wanted) })
	if err != nil || len(found) != 1 {
		return plumbing.ZeroHash, cmp.Or(err, s.noCommit(wanted))
	}
	return found[0], nil
}

func (s *session) noCommit(hash string) error {
	remedy := "choose another revision, or run `mainstay lock --update`"
	if s.Submodule != "" {
		remedy = "push that commit first"
	}
	return remote.Errorf(object.CodeUndeclaredReference, "%s has no commit %s: %s", s.Ref, hash, remedy)
}

// chooseCommit returns the hash of the commit, which may be abbreviated, and the request for it.
func (s *session) chooseCommit(refs *gitclient.Refs) (wanted string, request gitclient.Request, _ error) {
	name, err := s.chooseRef(refs)
	want, wanted := refs.Hashes[name], commitOf(refs, name).String()
	switch {
	case err != nil:
		return "", request, err
	case name == plumbing.HEAD:
		want, wanted = refs.Head, refs.Head.String()
	case name != "":
	case !commitHash.MatchString(s.Revision):
		return "", request, gitclient.ErrNotFound
	case plumbing.IsHash(s.Revision) && refs.Supports("allow-reachable-sha1-in-want"):
		want, wanted = plumbing.NewHash(s.Revision), s.Revision
	default: // only the whole history can have the commit
		for name := range refs.Hashes {
			if name.IsBranch() || name.IsTag() {
				request.Refs = append(request.Refs, name)
			}
		}
		return s.Revision, request, nil
	}
	request.Wants = []plumbing.Hash{want}
	if s.Pin != nil && s.Pin.Source != wanted && plumbing.IsHash(s.Pin.Source) {
		return s.Pin.Source, request, nil // it must be in the ref's history: hosts also serve the commits of forks
	}
	request.Depth = 1
	return wanted, request, nil
}

func commitOf(refs *gitclient.Refs, name plumbing.ReferenceName) plumbing.Hash {
	return cmp.Or(refs.Peeled[name], refs.Hashes[name])
}

// chooseRef returns the full name of the requested ref, or "" if there is none.
func (s *session) chooseRef(refs *gitclient.Refs) (plumbing.ReferenceName, error) {
	if s.Revision == "" && s.Version != "" {
		var tags []string
		for _, name := range slices.Sorted(maps.Keys(refs.Hashes)) {
			tag, isTag := strings.CutPrefix(name.String(), "refs/tags/")
			if s.Pin == nil && tag != s.Version && strings.Trim(tag, "0123456789") == "" {
				continue // a build number or a date would count as the highest version
			}
			if isTag && (s.Pin == nil || commitOf(refs, name).String() == s.Pin.Source) {
				tags = append(tags, tag)
			}
		}
		tag, err := s.newest(tags, s.Version)
		return plumbing.NewTagReferenceName(tag), err
	}
	if cmp.Or(s.Revision, "HEAD") == "HEAD" && !refs.Head.IsZero() {
		return plumbing.HEAD, nil
	}
	for _, prefix := range []string{"", "refs/heads/", "refs/tags/"} {
		name := plumbing.ReferenceName(prefix + s.Revision)
		if _, ok := refs.Hashes[name]; ok && !plumbing.IsHash(s.Revision) {
			return name, nil
		}
	}
	return "", nil
}

func archiveCommit(ctx context.Context, store storer.EncodedObjectStorer, commit plumbing.Hash) ([]byte, error) {
	tree, err := filetree.Git(store, commit, "")
	if err != nil {
		return nil, err
	}
	members, size := map[string]remote.Member{}, 0
	for pending := []filetree.Entry{{Mode: filetree.ModeDir}}; len(pending) > 0; pending = pending[1:] {
		e := pending[0]
		m := remote.Member{Mode: e.Mode, Executable: e.Executable}
		var entries []filetree.Entry
		switch e.Mode {
		case filetree.ModeDir:
			entries, err = tree.List(ctx, e)
			pending = append(pending, entries...)
		case filetree.ModeFile, filetree.ModeSymlink:
			m.Data, err = tree.Read(ctx, e, limits.FileBytes)
		case filetree.ModeSubmodule:
			m.Data = []byte(e.ID)
		}
		if tooLarge, ok := errors.AsType[*filetree.TooLargeError](err); ok && e.Mode == filetree.ModeFile {
			m.TooLarge, err = tooLarge.Size, nil
		}
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return nil, err
		}
		size += len(m.Data) + len(e.Path)
		if size > remote.MaxUnpackedBytes || len(members)+len(pending) > remote.MaxMembers {
			return nil, remote.ErrTooLarge
		}
		if e.Path != "" && e.Mode != filetree.ModeOther {
			members[e.Path] = m
		}
	}
	return remote.PackMembers(members)
}
