package source

import (
	"regexp"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// PreviewPasswordVariable is the variable of the previews' envFile that has their password.
const PreviewPasswordVariable = "PREVIEW_PASSWORD"

var previewPasswordLine = regexp.MustCompile(`(?m)^\x{feff}?\s*(export\s+)?` + PreviewPasswordVariable + `\s*[=:]`)

// SetsPreviewPassword reports whether the text of an envFile has that variable. SOPS leaves names readable.
func SetsPreviewPassword(envFile []byte) bool { return previewPasswordLine.Match(envFile) }

// Preview says that a tree's only project is the preview of a pull request. It is part of a cache key, as JSON.
type Preview struct {
	object.PreviewsSpec // with defaults

	Host     string
	HTTPS    bool
	Instance string // see object.Preview
	// Restored has the project whose backup a volume starts from, by the name of its claim.
	Restored map[string]string
	// FindsFiles means that spec.compose does not list the project's files, so Compose's own rules find them.
	FindsFiles bool
}

// URL returns the preview's address.
func (p *Preview) URL() string {
	if p.HTTPS {
		return "https://" + p.Host
	}
	return "http://" + p.Host
}
