package remote

import (
	"cmp"
	"context"
	"slices"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/filetree"
)

// MaxBytes limits the size of one input. Charts rarely have more than 1 MiB.
const MaxBytes = 64 << 20

// Fetcher gets the inputs that are not locked. It must be safe for concurrent use.
type Fetcher interface {
	// Fetch returns the version that request.Pin names, or else the newest one that matches. An error that is not an
	// *Error fails the load.
	Fetch(ctx context.Context, request Request) (Download, error)
}

// Download is one version of an input. The bytes of a Git repository are an archive from Pack.
type Download struct {
	Resolved, Source, Digest string // see object.RemoteInput
	Read                     func(ctx context.Context) ([]byte, error)
	UsesServerCredentials    bool
}

// NewDownload returns a Download of bytes in memory.
func NewDownload(resolved, source string, data []byte) Download {
	read := func(context.Context) ([]byte, error) { return data, nil }
	return Download{Resolved: resolved, Source: source, Digest: DigestOf(data), Read: read}
}

// Pinned returns the Download of a pin whose bytes are already stored.
func Pinned(pin *object.RemoteInput, read func(context.Context) ([]byte, error)) Download {
	return Download{
		Resolved:              pin.Resolved,
		Source:                pin.Source,
		Digest:                pin.Digest,
		Read:                  read,
		UsesServerCredentials: slices.Contains(pin.Secrets, ServerCredentials),
	}
}

// DigestOf returns the digest of some bytes, as sha256:HEX.
func DigestOf(data []byte) string { return "sha256:" + filetree.ContentID(data) }

// Memory is a Fetcher for tests. Pack returns the bytes of a Git repository or an Artifact.
type Memory map[Ref]Download

// Fetch implements Fetcher.
func (m Memory) Fetch(_ context.Context, request Request) (Download, error) {
	if download, ok := m[request.Ref]; ok {
		return download, nil
	}
	return Download{}, Errorf(object.CodeUndeclaredReference, "%s does not exist", request.Ref)
}

// fetchingTree is a tree with its own Fetcher.
type fetchingTree struct {
	filetree.Tree
	fetcher Fetcher
	relock  *Relock
	mounts  Mounts
}

// WithFetcher returns the same tree, whose loads get unlocked inputs from fetcher. Callers that share a Loader differ
// in what they may fetch.
func WithFetcher(tree filetree.Tree, fetcher Fetcher) filetree.Tree {
	own := asFetchingTree(tree)
	own.fetcher = fetcher
	return own
}

// Mounts returns the files of a followed submodule, by its path in the repository, or nil. It is called concurrently.
type Mounts func(ctx context.Context, submodule string) (filetree.Tree, error)

// MissingProject is what Mounts return for a project that has no commit. The load omits that project.
var MissingProject = filetree.Files(nil, "")

// WithMounts returns the same tree, whose loads read followed submodules from mounts instead of fetching them.
func WithMounts(tree filetree.Tree, mounts Mounts) filetree.Tree {
	own := asFetchingTree(tree)
	own.mounts = mounts
	return own
}

func asFetchingTree(tree filetree.Tree) fetchingTree {
	if own, ok := tree.(fetchingTree); ok {
		return own
	}
	return fetchingTree{Tree: tree}
}

// Pins are inputs whose versions have been chosen.
type Pins []object.RemoteInput

// Find returns the pin of a request, or nil. An exact version of a chart also matches the range that resolved to it.
func (p Pins) Find(request Request) *object.RemoteInput {
	key := request.Key()
	for i := range p {
		if p[i].Key == key {
			return &p[i]
		}
	}
	if request.Submodule != "" { // a relative address resolves differently in each clone
		for i := range p {
			if p[i].Source == request.Revision && SameRepository(p[i].URL, request.URL) {
				return &p[i]
			}
		}
	}
	return p.chart(request, request.Version)
}

// chart returns the pin of a version of the requested chart, or nil.
func (p Pins) chart(request Request, version string) *object.RemoteInput {
	if request.Type != Chart {
		return nil
	}
	url := PublicURL(request.URL)
	for i := range p {
		if p[i].Type == string(Chart) && p[i].URL == url && p[i].Name == request.Name && p[i].Resolved == version {
			return &p[i]
		}
	}
	return nil
}

// Check returns an Error if a Download differs from request.Pin, or is a known version of a chart with other bytes.
func (p Pins) Check(request Request, download Download) error {
	for _, pin := range []*object.RemoteInput{request.Pin, p.chart(request, download.Resolved)} {
		switch {
		case pin == nil, pin.Digest == download.Digest:
		case request.Type == Git && pin.Source == download.Source: // a commit can be archived in many ways
		default:
			const text = "%s is pinned to %s, but its host now serves %s: if you trust the new content, " +
				"run `mainstay lock --update %s`"
			return Errorf(object.CodeDigestMismatch, text, request.Ref, pin.Digest, download.Digest,
				request.ShortName())
		}
	}
	return nil
}

// KeptPins returns the unlocked inputs that a cluster keeps: those of the active revision, of its fallback, of the last
// converged one, and of a held head. The commit that confirms a held one must get the versions that were reviewed. Of
// several inputs with one key, the first counts. active may be nil.
func KeptPins(active *object.Revision, revisions []*object.Revision, head string) Pins {
	active = cmp.Or(active, &object.Revision{})
	fallback, converged, held := &object.Revision{}, &object.Revision{}, &object.Revision{}
	for _, rev := range revisions {
		if rev.Name == active.Status.Fallback {
			fallback = rev
		}
		if rev.Status.Phase == object.RevisionConverged && rev.Spec.Sequence > converged.Spec.Sequence {
			converged = rev
		}
		if rev.Status.Phase == object.RevisionHeld && rev.Spec.Commit == head {
			held = rev
		}
	}
	var pins Pins
	isKept := map[string]bool{}
	all := slices.Concat(active.Spec.Inputs, fallback.Spec.Inputs, converged.Spec.Inputs, held.Spec.Inputs)
	for _, in := range all {
		if !in.Locked && !isKept[in.Key] {
			pins, isKept[in.Key] = append(pins, in), true
		}
	}
	return pins
}
