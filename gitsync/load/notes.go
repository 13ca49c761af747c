package load

import (
	"fmt"
	"path"
	"regexp"
	"strings"

	"github.com/mainstay-cluster/mainstay/object"
)

// maxNotes is how many files a tree's notes name. A few are enough to see the pattern.
const maxNotes = 10

// manifestEndings are the file name endings of manifests. Case does not matter: some editors on Windows and macOS write
// .YAML.
var manifestEndings = map[string]bool{".yaml": true, ".yml": true, ".json": true}

// IsManifest reports whether a file of this name is read.
func IsManifest(name string) bool { return manifestEndings[ending(name)] }

// ending returns the extension of a file name in lower case, with its dot.
func ending(name string) string { return strings.ToLower(path.Ext(name)) }

// nearManifest matches names that manifests get when people disable them (web.yaml.off), when editors make backups
// (web.yaml~), and by typing errors (web.yalm).
var nearManifest = regexp.MustCompile(`(?i)\.(ya?ml|json)[^a-z0-9].*$|\.(ya?ml\d|ya?mls|ya?mll|yaaml|yam|ymal|yalm)$`)

const leftOut = "is left out, since its name does not end in .yaml, .yml or .json: " +
	"rename it if it is a manifest, else list it in .mainstayignore"

// note records a skipped file if its name resembles that of a manifest.
func (f *found) note(name string) {
	if nearManifest.MatchString(path.Base(name)) {
		f.near = append(f.near, name)
	}
}

// allNotes returns the notes, with paths from the repository's root.
func (f *found) allNotes(prefix string) (notes []object.Problem) {
	for _, name := range f.near[:min(len(f.near), maxNotes)] {
		notes = append(notes, object.Problem{Path: path.Join(prefix, object.Printable(name)), Message: leftOut})
	}
	if more := len(f.near) - len(notes); more > 0 {
		message := fmt.Sprintf("%d more files with such names are left out", more)
		notes = append(notes, object.Problem{Path: orDot(prefix), Message: message})
	}
	return notes
}
