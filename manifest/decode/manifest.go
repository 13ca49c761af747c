package decode

import (
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/source"
)

// Manifest is one decoded file or rendered unit. All loads of the same content share it, so it must not be
// modified.
type Manifest struct {
	source.Output // for a plain file, only Size, Encrypted and Problems without a Path

	Declarations []Declaration
	Hooks        []Declaration // the objects that are skipped
	Chunks       []Chunk       // set instead of Declarations for a large file
	Rejected     []Rejected    // the objects that Problems are about
	Unparsed     Unparsed
	AliasBytes   int64 // see yamltree.Problems
}

// Failed returns the manifest of a file or a unit whose objects are unknown.
func Failed(problems ...object.Problem) *Manifest {
	return &Manifest{Output: source.Output{Problems: problems}, Unparsed: Unparsed{All: true}}
}

// Noted returns a manifest that has only notes.
func Noted(notes ...source.Note) *Manifest { return &Manifest{Output: source.Output{Notes: notes}} }

// Chunk is a document of a large file, which is parsed like a file of its own.
type Chunk struct {
	*Manifest
	LinesBefore int // the number of lines in the file before this part
}

// HasFailed reports whether a problem has kept some objects from being read at all.
func (m *Manifest) HasFailed() bool { return m.Unparsed.All && len(m.Problems) > 0 }

// Count returns how many objects the file declares.
func (m *Manifest) Count() int {
	n := len(m.Declarations)
	for _, p := range m.Chunks {
		n += len(p.Declarations)
	}
	return n
}

// Locate appends the file's declarations to all. They get the paths and the application of at.
func (m *Manifest) Locate(all []Located, at Located) []Located {
	return m.locateEach(all, at, func(m *Manifest) []Declaration { return m.Declarations })
}

// LocateHooks is like Locate for the objects that are skipped.
func (m *Manifest) LocateHooks(all []Located, at Located) []Located {
	return m.locateEach(all, at, func(m *Manifest) []Declaration { return m.Hooks })
}

func (m *Manifest) locateEach(all []Located, at Located, declarationsOf func(*Manifest) []Declaration) []Located {
	for _, p := range append([]Chunk{{Manifest: m}}, m.Chunks...) {
		declarations := declarationsOf(p.Manifest)
		for i := range declarations {
			at.Declaration, at.LinesBefore = &declarations[i], p.LinesBefore
			all = append(all, at)
		}
	}
	return all
}
