package source

import (
	"context"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/encrypted"
	"github.com/mainstay-cluster/mainstay/manifest/filetree"
	"github.com/mainstay-cluster/mainstay/manifest/remote"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// Scope is everything that the units of one application, or those of --path itself, may depend on.
type Scope struct {
	Index
	Repository *Repository        // the loaded repository
	Cluster    object.ClusterSpec // from mainstay.yaml
	Remotes    *remote.Resolver
	Dirs       *filetree.DirCache
	Program    string   // the executable for child processes; see load.Loader.Program
	Followed   Followed // Repository cannot see them

	// ComposeEntries has the position of each entry of Cluster.Compose, by its index.
	ComposeEntries map[int]yamltree.Position
	EnabledService string   // see load.Options
	Preview        *Preview // likewise
	// Omitted names the followed projects that stay as they run.
	Omitted []string

	// OwnURLs are the addresses of the loaded repository; see IsOwn.
	OwnURLs []string
	// Branch is the one that the cluster follows, or "" if that is not known. LocalBranch is a client's guess at it.
	Branch, LocalBranch string
	// IgnoresBranch reports whether a source on another branch means the loaded commit, because an upgrade has deferred
	// the difference. Call it only for such a source. It may be nil.
	IgnoresBranch func() bool
	// APIVersions returns the versions and kinds that the commit defines, as a release sees them in
	// .Capabilities.APIVersions. It takes Document.Release. It may be nil.
	APIVersions func(release string) []string
	// RendersTemplates means that charts are rendered as by Argo CD: always as an install, with all hooks.
	RendersTemplates bool
	// NoFetch is the message with which Fetch refuses every input, or "".
	NoFetch string
	// Derive returns 32 secret bytes for a destination, from the cluster key. It is nil unless the tree is being
	// decrypted. KeyID is then "", and otherwise identifies the key.
	Derive func(purpose string, destination ...string) []byte
	KeyID  string
	// Decrypt returns the values of a SOPS file, for units that need them before they render; see
	// Output.NeedsPlaintext. It is nil unless the tree is being decrypted.
	Decrypt func(*encrypted.File) encrypted.Plaintexts
}

// Index holds the objects that are known so far.
type Index interface {
	// Find returns an object, or nil.
	Find(id ID) *Object
	// All returns the objects of a kind, sorted by namespace and name.
	All(group, kind string) []*Object
	// Labeled is like All for the objects that have a label, with any value.
	Labeled(group, kind, label string) []*Object
	// Credentials returns a Secret for signing in to a remote host. The Secret need not be declared.
	Credentials(namespace, name string) *remote.Secret
}

// IsOwn reports whether url is an address of the loaded repository.
func (s *Scope) IsOwn(url string) bool {
	for _, own := range s.OwnURLs {
		if remote.SameRepository(own, url) {
			return true
		}
	}
	return false
}

// Fetch returns a remote input. If that fails permanently, the error is Problems, at the given place.
func (s *Scope) Fetch(ctx context.Context, request remote.Request, at Place) (*remote.Content, error) {
	if s.NoFetch != "" {
		return nil, Problems{at.Problem(object.CodeAdmissionDenied, "%s", s.NoFetch)}
	}
	if encrypted.HasPlaceholder(request.URL + request.Name + request.Version + request.Revision) {
		const text = "the address, name or version of this source is encrypted, so it cannot be pinned: " +
			"write it as plain text"
		return nil, Problems{at.Problem(object.CodeInvalidValue, text)}
	}
	content, err := s.Remotes.Get(ctx, request)
	if failure, ok := remote.AsError(err); ok {
		return nil, Problems{failure.Problem(at.Path, at.Line, at.Column)}
	}
	return content, err
}

// FetchRepository is like Fetch for an input that is a tree of files.
func (s *Scope) FetchRepository(ctx context.Context, request remote.Request, at Place) (*Repository, error) {
	content, err := s.Fetch(ctx, request, at)
	if err != nil {
		return nil, err
	}
	return NewRepository(content.Tree(), s.Dirs), nil
}
