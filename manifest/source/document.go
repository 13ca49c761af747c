// Package source defines what every source has in common. Walk lists the files of a tree; a source turns some of them
// into Documents whose values carry their positions. Of a document, it reads only the kind and the name. The sources
// are the packages below this one. Start at Document and Unit.
package source

import (
	"sync"
	"weak"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/release"
	"github.com/mainstay-cluster/mainstay/manifest/encrypted"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// Document is one YAML or JSON document, as a source hands it to the decoder.
type Document struct {
	Value *yamltree.Value
	File  *File
	// MadeOf lists the files from which the document was rendered, relative to the repository's root. It is nil for a
	// plain file.
	MadeOf []string
	// Placeholders are those that Value may contain instead of encrypted values.
	Placeholders encrypted.Placeholders
	// Namespace is the namespace of a namespaced object that names none. If it is "", that is "default".
	Namespace string
	// Release is the namespace/name of the Helm release that has rendered the document, or "".
	Release string
	// Generated lists the entries that contain generated values, each with a digest. The digest changes if and
	// only if the generated value does, assuming the same cluster key. It is the same with and without that key.
	// A workload's Pod spec counts as one entry.
	Generated map[string]string
	// Kept lists the entries of a ConfigMap or a Secret that an upgrade by Helm would leave as they are.
	Kept []string
	// Event is set if the document is a Job that runs only when its release is installed, or only when it is upgraded.
	Event release.Event
	// PlainValue is set if only the source knows which values of a Secret are plain text in Git. It is the position of
	// one, or zero if there is none.
	PlainValue *yamltree.Position
	// BuildProblems keep an ImageBuild from being built. They reject the tree unless an upgrade defers the build (P17).
	BuildProblems []object.Problem
	// MayBePulled is set for the ImageBuild of a service that also names an image, which may be built elsewhere.
	MayBePulled bool
}

// Setting is a value that a user has written in a Compose project.
type Setting struct {
	Key string // such as services.web.ports[0].target
	Place
	Variables []Place // the lines of env files that it has text from
}

// EncryptedFile is a SOPS file from which documents were read or rendered.
type EncryptedFile struct {
	*encrypted.File
	Path string // as shown in problems; "" for a plain manifest, which is cached regardless of its path
}

// Notes returns a note for each variable that the file leaves readable, although it seems to be secret.
func (f EncryptedFile) Notes() (notes []Note) {
	for _, note := range f.ReadablePasswords() {
		note.Path = f.Path
		notes = append(notes, Note{Problem: note, Cause: f.Path + note.Message})
	}
	return notes
}

// Renderer maps the positions in rendered documents back to the files that a user edits. Decoded objects keep a
// reference to their Renderer, so a Renderer must not keep much in memory.
type Renderer interface {
	// Locate maps a position in a rendered document to a source file and a position in that file.
	Locate(pos yamltree.Position) Place
	// Root returns the path of the file that defines what is rendered, such as a kustomization.
	Root() string
	// IsEncrypted reports whether a path that Locate returns is that of a SOPS file.
	IsEncrypted(path string) bool
}

// Fixed is a Renderer that locates everything at one place.
type Fixed Place

func (f Fixed) Locate(yamltree.Position) Place { return Place(f) }
func (f Fixed) Root() string                   { return f.Path }
func (f Fixed) IsEncrypted(string) bool        { return false }

// Templater is a Renderer whose documents come from templates.
type Templater interface {
	// Template returns the template that has made a value, or "" if Locate leads there anyway.
	Template(pos yamltree.Position) string
}

// TemplateOf returns the template that a problem at a position should name, or "". r may be nil.
func TemplateOf(r Renderer, pos yamltree.Position) string {
	if templater, ok := r.(Templater); ok {
		return templater.Template(pos)
	}
	return ""
}

// File is the text that documents were parsed from. It is kept so that a field can be located later, such as when a
// plan reports a problem with the field.
type File struct {
	Text     []byte
	Parse    func(text []byte, p *yamltree.Problems) []*yamltree.Value
	Renderer Renderer // nil unless the text was rendered from other files
	SOPS     bool     // the text is a SOPS file

	mu sync.Mutex
	// parsed caches the documents weakly, because a plan often has problems with several objects of one file. Guarded
	// by mu.
	parsed weak.Pointer[[]*yamltree.Value]
}

// IsEncrypted reports whether a file that contributes to the documents is a SOPS file.
func (f *File) IsEncrypted(path string) bool {
	return f.SOPS || f.Renderer != nil && f.Renderer.IsEncrypted(path)
}

// Documents parses the file again, unless the last result is still in memory.
func (f *File) Documents() []*yamltree.Value {
	f.mu.Lock()
	defer f.mu.Unlock()
	if parsed := f.parsed.Value(); parsed != nil {
		return *parsed
	}
	var p yamltree.Problems
	values := f.Parse(f.Text, &p)
	f.parsed = weak.Make(&values)
	return values
}
