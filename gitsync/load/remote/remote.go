// Package remote resolves the inputs that are not in the repository: charts, OCI artifacts, other Git repositories and
// single files. It reads them from the lock, or asks a Fetcher. It never uses the network itself. Start at Resolver.
package remote

import (
	"context"
	"errors"
	"strings"

	"github.com/mainstay-cluster/mainstay/gitsync/load/filetree"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// Type is the sort of a remote input.
type Type string

// The types of remote inputs.
const (
	Chart    Type = "chart"    // a chart in an HTTP repository or, if the URL begins with oci://, in a registry
	Artifact Type = "artifact" // an OCI artifact: a chart or a tree of files. The URL names it in full
	Git      Type = "git"      // a Git repository
	File     Type = "file"     // one file at an HTTP address
)

// Ref names a remote input as the repository declares it.
type Ref struct {
	Type Type
	URL  string
	Name string // the name of a Chart
	// Version is a version or a range of them. For Git and Artifact, it selects among the tags.
	Version string
	// Revision is a branch, a tag, a ref, a commit or a digest. If Version is "" too, the default is HEAD or latest.
	Revision string
}

// Request is a Ref with what is needed to fetch it.
type Request struct {
	Ref
	// Secrets hold credentials and certificates, under the keys that Flux or Argo CD use.
	Secrets         []*Secret
	PlainHTTP       bool   // a registry is reached without TLS
	PassCredentials bool   // credentials are also sent to the other hosts that an index names
	MediaType       string // selects the layer of an Artifact
}

// Secret is a Secret with credentials.
type Secret struct {
	Namespace, Name string
	// Data returns nil if the Secret is not declared, or is encrypted and may not be decrypted.
	Data func(ctx context.Context) map[string][]byte
}

// Content is a resolved input.
type Content struct {
	Version string // the version, tag or commit that the Ref resolved to
	Digest  string // identifies the bytes, for cache keys
	Name    string // how problems show it, such as postgresql-16.0.1.tgz

	read func(ctx context.Context) ([]byte, error)
	tree filetree.Tree
}

// Bytes returns a chart's archive, or a file. It may have to read them, so call it only if a cache misses.
func (c *Content) Bytes(ctx context.Context) ([]byte, error) { return c.read(ctx) }

// Tree returns the files of a Git repository or an Artifact. Its Prefix names the input. It is safe for concurrent use.
func (c *Content) Tree() filetree.Tree { return c.tree }

// Failure is an error that retrying does not mend, so it rejects the tree.
type Failure struct {
	Code             object.ProblemCode
	Subject, Message string
}

func (f *Failure) Error() string { return f.Message }

// AsFailure returns the Failure in err's chain.
func AsFailure(err error) (*Failure, bool) { return errors.AsType[*Failure](err) }

// Resolver resolves the remote inputs of one tree. It is safe for concurrent use.
type Resolver struct {
	Memory map[Ref]*Content
}

// Get returns an input. The same Ref always yields the same Content.
func (r *Resolver) Get(ctx context.Context, request Request) (*Content, error) {
	if content := r.Memory[request.Ref]; content != nil {
		return content, nil
	}
	return nil, &Failure{Code: object.CodeUndeclaredReference, Message: "is not locked: run `mainstay lock`"}
}

// InMemory returns a Content with the given bytes or files.
func InMemory(name, version string, data []byte, files map[string][]byte) *Content {
	read := func(context.Context) ([]byte, error) { return data, nil }
	digest := filetree.ContentID(append([]byte(name+version), data...))
	return &Content{Version: version, Digest: digest, Name: name, read: read, tree: filetree.Files(files, name)}
}

// SameRepository reports whether two addresses name the same Git repository.
func SameRepository(a, b string) bool {
	return strings.EqualFold(strings.TrimSuffix(a, ".git"), strings.TrimSuffix(b, ".git"))
}
