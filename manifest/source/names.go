package source

import (
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/filetree"
)

// MaxSkippedNotes limits the notes on skipped files. A few are enough to see the pattern.
const MaxSkippedNotes = 10

// ClusterFile holds the cluster's own settings, at the root of the tree.
const ClusterFile = "mainstay.yaml"

// IsKustomization reports whether a path has the name of a kustomization file.
func IsKustomization(name string) bool {
	return slices.Contains([]string{"kustomization.yaml", "kustomization.yml", "Kustomization"}, path.Base(name))
}

// manifestExtensions are the file extensions of manifests. Case does not matter: some editors on Windows and macOS
// write .YAML.
var manifestExtensions = map[string]bool{".yaml": true, ".yml": true, ".json": true}

// renovateFile configures the bot Renovate, which creates it at the root of a repository.
const renovateFile = "renovate.json"

// IsManifest reports whether a file of this name is read.
func IsManifest(name string) bool {
	return manifestExtensions[Extension(name)] && path.Base(name) != renovateFile
}

// Extension returns the extension of a file name in lower case, with its dot.
func Extension(name string) string { return strings.ToLower(path.Ext(name)) }

// nearManifest matches names that manifests get when users disable them (web.yaml.off), when editors make backups
// (web.yaml~), and through typos (web.yalm).
var nearManifest = regexp.MustCompile(`(?i)\.(ya?ml|json)[^a-z0-9].*$|\.(ya?ml\d|ya?mls|ya?mll|yaaml|yam|ymal|yalm)$`)

// SkippedFileMessage is the note on a file that is no manifest.
const SkippedFileMessage = "is skipped because its name does not end in .yaml, .yml or .json: " +
	"rename it if it is a manifest, otherwise list it in .mainstayignore"

// recordSkipped records a skipped file if its name resembles that of a manifest.
func (l *Listing) recordSkipped(name string) {
	if nearManifest.MatchString(path.Base(name)) {
		l.Skipped = append(l.Skipped, name)
	}
}

// Notes returns the notes on skipped files, with paths from the repository's root.
func (l *Listing) Notes(prefix string) (notes []object.Problem) {
	for _, name := range l.Skipped[:min(len(l.Skipped), MaxSkippedNotes)] {
		shown := path.Join(prefix, display.Printable(name))
		notes = append(notes, object.Problem{Code: object.CodeSkipped, Path: shown, Message: SkippedFileMessage})
	}
	if more := len(l.Skipped) - len(notes); more > 0 {
		message := fmt.Sprintf("%d more files with such names are skipped", more)
		notes = append(notes,
			object.Problem{Code: object.CodeTruncated, Path: filetree.OrDot(prefix), Message: message})
	}
	return append(notes, l.unusedChartNotes(prefix)...)
}
