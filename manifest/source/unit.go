package source

import (
	"context"
	"errors"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// Unit is a group of files that are rendered together, such as a kustomization with its bases. The loader calls Read
// and Render for several units concurrently.
type Unit interface {
	Renderer
	// CacheKey returns a digest of everything that the output depends on, or "" if the output must not be cached.
	CacheKey() string
	// Read reads the unit's files. It is called only if the cache misses.
	Read(ctx context.Context) error
	// Render calls emit for each document. Problems in the rendered text go to p, with positions for Locate. Invalid
	// input files never cause an error: see Output.Problems. It returns ErrSlow if it cannot meet ctx's deadline.
	Render(ctx context.Context, p *yamltree.Problems, emit func(Document)) (Output, error)
}

// Output is the result of rendering a Unit, apart from its documents.
type Output struct {
	Problems []object.Problem // if not empty, the emitted documents are discarded
	Size     int              // bytes of rendered text
	Inputs   map[string]int   // the sizes of the unit's files, by path in the repository
	Notes    []Note

	Encrypted []EncryptedFile
	Releases  []Release
	// NeedsKey is where a release that generates values is declared, or nil. Its real output needs Scope.Derive.
	NeedsKey *Place
	// NeedsPlaintext is set if filling in the placeholders does not yield the real output, as when a template has
	// processed them. The unit is then rendered again with Scope.Decrypt.
	NeedsPlaintext bool
	// Hidden is set if a chart has values that are encrypted as a whole, and changes with their ciphertext. Without
	// them, the output is only an approximation. It is also set if there are Problems.
	Hidden string
	// Checksum changes with the charts and their values.
	Checksum string
	// Lookups are those of a chart. They are also set if there are Problems.
	Lookups []Lookup
}

// ErrSlow means that a unit was not rendered because that would outlast the context's deadline.
var ErrSlow = errors.New("building a kustomization takes too long")

// Note is what one unit reports about one location in its files. Other units may use the same file.
type Note struct {
	Problem object.Problem // the note; its Message is "" if this unit found the location to be correct
	Cause   string         // notes with the same cause are merged
}

// The first words in the subjects of notes that say whether a Compose project works. A name follows.
const (
	SubjectAwait = "await" // a path that a service waits for on its node
	SubjectProxy = "proxy" // a service that will not find the others
	SubjectRoute = "route" // a route that is not served
)

// NoteOf returns a Note whose cause is its message.
func NoteOf(p object.Problem) Note { return Note{Problem: p, Cause: p.Message} }
