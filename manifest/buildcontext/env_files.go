package buildcontext

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/sops"
	"github.com/mainstay-cluster/mainstay/manifest/filetree"
	"github.com/mainstay-cluster/mainstay/manifest/limits"
)

// These limit how many files findEncryptedEnvFiles reads, and their size.
const (
	maxEnvFiles     = 32
	maxEnvFileBytes = 256 << 10
)

// CopiedFile is a file of the repository, and the line of the Dockerfile that takes it.
type CopiedFile struct {
	Path string `json:"path"`
	Line int    `json:"line"`
}

// findEncryptedEnvFiles sets s.EncryptedEnvFiles. A build decrypts nothing, and many frameworks read such files.
func (s *Selection) findEncryptedEnvFiles(ctx context.Context, needs *needs) error {
	read := 0
	for _, f := range s.files {
		if !f.isEnvFile() || read == maxEnvFiles {
			continue
		}
		i := slices.IndexFunc(needs.sources, func(src copySource) bool { return src.takes(f.name) })
		if i < 0 {
			continue
		}
		read++
		entry := s.entryOf(f)
		text, err := s.repository.Tree().Read(ctx, entry, limits.FileBytes)
		if err != nil {
			return fmt.Errorf("read %s: %w", s.show(entry.Path), err)
		}
		if sops.IsEncrypted(text) {
			s.EncryptedEnvFiles = append(s.EncryptedEnvFiles, CopiedFile{s.show(entry.Path), needs.sources[i].line})
		}
	}
	return nil
}

func (f file) isEnvFile() bool {
	return strings.Contains(f.name, ".env") && f.mode == filetree.ModeFile && f.blob.size <= maxEnvFileBytes
}

// takes reports whether a source matches a file of the context, or one of its directories.
func (src copySource) takes(name string) bool {
	for ; name != ""; name = filetree.Parent(name) {
		if matches, _ := path.Match(src.path, name); matches {
			return true
		}
	}
	return src.path == ""
}
