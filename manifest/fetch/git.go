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
	"github.com/go-git/go-git/v5/plumbing/protocol/packp"
	"github.com/go-git/go-git/v5/plumbing/protocol/packp/capability"
	"github.com/go-git/go-git/v5/plumbing/protocol/packp/sideband"
	"github.com/go-git/go-git/v5/plumbing/storer"
	"github.com/go-git/go-git/v5/plumbing/transport"
	githttp "github.com/go-git/go-git/v5/plumbing/transport/http"
	"github.com/go-git/go-git/v5/storage/filesystem"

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

// uploadPack is a connection to git-upload-pack.
type uploadPack interface {
	AdvertisedReferencesContext(context.Context) (*packp.AdvRefs, error)
	UploadPack(context.Context, *packp.UploadPackRequest) (*packp.UploadPackResponse, error)
	io.Closer
}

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
	if errors.Is(err, transport.ErrAuthenticationRequired) && s.useGitLogin(ctx) {
		commit, err = s.fetchCommit(ctx, store, dir)
	}
	switch {
	case errors.Is(err, transport.ErrAuthenticationRequired), errors.Is(err, transport.ErrAuthorizationFailed):
		return none, s.denied()
	case errors.Is(err, transport.ErrRepositoryNotFound), errors.Is(err, transport.ErrEmptyRemoteRepository):
		return none, s.statusError(http.StatusNotFound, s.Ref.String())
	case err != nil:
		return none, withoutBody(s, err)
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

// withoutBody removes what a host has sent from an error of go-git.
func withoutBody(s *session, err error) error {
	if unexpected, ok := errors.AsType[*plumbing.UnexpectedError](err); ok {
		if failed, ok := errors.AsType[*githttp.Err](unexpected.Err); ok {
			return s.statusError(failed.StatusCode(), s.Ref.String())
		}
		err = unexpected.Err // it has no Unwrap method
	}
	if _, ok := errors.AsType[*packp.ErrUnexpectedData](err); ok {
		return errors.New("the response is not Git's protocol")
	}
	return err
}

func (s *session) connect(ctx context.Context, dir string) (uploadPack, error) {
	if s.url.Scheme == "ssh" {
		return s.connectSSH(ctx, dir)
	}
	endpoint, err := transport.NewEndpoint(remote.PublicURL(s.URL))
	if err != nil {
		return nil, err
	}
	return githttp.NewClient(s.client).NewUploadPackSession(endpoint, nil)
}

func (s *session) fetchCommit(ctx context.Context, store *filesystem.Storage, dir string) (plumbing.Hash, error) {
	conn, err := s.connect(ctx, dir)
	if err != nil {
		return plumbing.ZeroHash, err
	}
	defer conn.Close()
	refs, err := conn.AdvertisedReferencesContext(ctx)
	if err != nil {
		return plumbing.ZeroHash, err
	}
	request := packp.NewUploadPackRequestFromCapabilities(refs.Capabilities)
	request.Capabilities.Delete(capability.Sideband)
	wanted, err := s.chooseCommit(refs, request)
	if err != nil {
		return plumbing.ZeroHash, err
	}
	response, err := conn.UploadPack(ctx, request)
	if err != nil && strings.Contains(err.Error(), "not our ref") { // Git's answer to a commit that it lacks
		return plumbing.ZeroHash, s.noCommit(wanted)
	}
	if err != nil {
		return plumbing.ZeroHash, err
	}
	defer response.Close()
	var pack io.Reader = http.MaxBytesReader(nil, response, maxPackBytes)
	if request.Capabilities.Supports(capability.Sideband64k) {
		pack = sideband.NewDemuxer(sideband.Sideband64k, pack)
	}
	if err := packfile.UpdateObjectStorage(store, pack); err != nil {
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

// chooseCommit returns the hash of the commit, which may be abbreviated, and completes the request for it.
func (s *session) chooseCommit(refs *packp.AdvRefs, request *packp.UploadPackRequest) (string, error) {
	name, err := s.chooseRef(refs)
	want, wanted := refs.References[name], cmp.Or(refs.Peeled[name], refs.References[name]).String()
	switch {
	case err != nil:
		return "", err
	case name == "HEAD":
		want, wanted = *refs.Head, refs.Head.String()
	case name != "":
	case !commitHash.MatchString(s.Revision):
		return "", s.statusError(http.StatusNotFound, s.Ref.String())
	case plumbing.IsHash(s.Revision) && refs.Capabilities.Supports(capability.AllowReachableSHA1InWant):
		want, wanted = plumbing.NewHash(s.Revision), s.Revision
	default: // only the whole history can have the commit
		for name, hash := range refs.References {
			if strings.HasPrefix(name, "refs/heads/") || strings.HasPrefix(name, "refs/tags/") {
				request.Wants = append(request.Wants, hash)
			}
		}
		return s.Revision, nil
	}
	request.Wants = []plumbing.Hash{want}
	if s.Pin != nil && s.Pin.Source != wanted && plumbing.IsHash(s.Pin.Source) {
		return s.Pin.Source, nil // it must be in the ref's history: hosts also serve the commits of forks
	}
	if refs.Capabilities.Supports(capability.Shallow) {
		request.Depth = packp.DepthCommits(1)
		err = request.Capabilities.Set(capability.Shallow)
	}
	return wanted, err
}

// chooseRef returns the full name of the requested ref, or "" if there is none.
func (s *session) chooseRef(refs *packp.AdvRefs) (string, error) {
	if s.Revision == "" && s.Version != "" {
		var tags []string
		for _, name := range slices.Sorted(maps.Keys(refs.References)) {
			tag, isTag := strings.CutPrefix(name, "refs/tags/")
			if s.Pin == nil && tag != s.Version && strings.Trim(tag, "0123456789") == "" {
				continue // a build number or a date would count as the highest version
			}
			if isTag && (s.Pin == nil || cmp.Or(refs.Peeled[name], refs.References[name]).String() == s.Pin.Source) {
				tags = append(tags, tag)
			}
		}
		tag, err := s.newest(tags, s.Version)
		return "refs/tags/" + tag, err
	}
	if cmp.Or(s.Revision, "HEAD") == "HEAD" && refs.Head != nil {
		return "HEAD", nil
	}
	for _, prefix := range []string{"", "refs/heads/", "refs/tags/"} {
		if _, ok := refs.References[prefix+s.Revision]; ok && !plumbing.IsHash(s.Revision) {
			return prefix + s.Revision, nil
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
