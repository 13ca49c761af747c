package manifest

import (
	"context"
	"slices"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/buildcontext"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
	"github.com/mainstay-cluster/mainstay/manifest/source"
)

// Decoded is the content of one tree after decoding.
type Decoded struct {
	Prefix  string // the tree's path in its repository; see filetree.Tree
	Listing *source.Listing
	// Files holds a manifest for each of Listing.Files. Once limits.TreeBytes is exceeded, the remaining entries are
	// nil.
	Files    []*decode.Manifest
	Rendered []Rendered // a manifest for each unit
	// Applications are all applications of the tree, including skipped ones, sorted by ID.
	Applications []*source.Application
	// Partial is set if the tree holds only some of the repository's files. References to undeclared objects are then
	// not reported.
	Partial bool
	// IsDecrypted is set if the manifests have their real values.
	IsDecrypted bool
	// Waive reports whether a problem is ignored. It may be nil.
	Waive func(object.Problem) bool
	// Builds provides what ImageBuilds depend on. It is nil only if the tree has no objects.
	Builds BuildInputs
}

// BuildInputs gives the same answers in both passes of a load, so that a plan names the images of its commit (P8).
type BuildInputs interface {
	// Context describes the files of an ImageBuild. version is "" unless they are in another repository. The error may
	// be source.Problems.
	Context(ctx context.Context, d decode.Located) (files buildcontext.Summary, version string, err error)
	// Ciphertext identifies the encrypted or generated value of a key in a Secret. It is "" for any other value.
	Ciphertext(secret decode.Identity, key string) string
	// KeepsPulling reports whether an upgrade defers the builds of a workload. Call it only if the workload has one.
	KeepsPulling(workload decode.Located) bool
	// Active returns the ImageBuilds that the cluster has now. There are none without a cluster.
	Active() []*object.ImageBuild
}

// Rendered is the manifest of a unit, or the problems that keep an application from having one.
type Rendered struct {
	*decode.Manifest
	Application *source.Application   // nil for a kustomization below --path
	Charts      []*source.Application // the helmCharts of a kustomization below --path
}

// Manifests returns the manifests of all files and units. Some may be nil; see Files.
func (t Decoded) Manifests() []*decode.Manifest {
	all := slices.Clone(t.Files)
	for _, r := range t.Rendered {
		all = append(all, r.Manifest)
	}
	return all
}

// Readable returns the tree without the files and units whose objects are unknown.
func (t Decoded) Readable() Decoded {
	listing := *t.Listing
	listing.Incomplete = false
	t.Listing, t.Files = &listing, slices.Clone(t.Files)
	for i, m := range t.Files {
		if m != nil && m.Unparsed.All {
			t.Files[i] = nil
		}
	}
	t.Rendered = slices.DeleteFunc(slices.Clone(t.Rendered), func(r Rendered) bool { return r.Unparsed.All })
	return t
}

// isUnreadable reports whether a problem has kept a file or a unit from being decoded.
func (t Decoded) isUnreadable() bool {
	hasFailed := func(m *decode.Manifest) bool { return m == nil || m.HasFailed() }
	return len(t.Listing.Problems) > 0 || slices.ContainsFunc(t.Manifests(), hasFailed)
}

// WithoutWaived removes the waived problems from a list. An unreadable tree keeps them all, because its missing objects
// must not be deleted.
func (t Decoded) WithoutWaived(problems []object.Problem) []object.Problem {
	if len(problems) == 0 || t.Waive == nil || t.isUnreadable() {
		return problems
	}
	return slices.DeleteFunc(problems, t.Waive)
}
