package setup

import (
	"context"
	"path"
	"strings"

	"github.com/mainstay-cluster/mainstay/manifest/encrypted"
	"github.com/mainstay-cluster/mainstay/manifest/filetree"
	"github.com/mainstay-cluster/mainstay/manifest/source"
)

// EnvFiles are the files with variables beside Compose files.
type EnvFiles struct {
	Ignored   []string // by Git, so a cluster would not get them
	Plain     []string // they would be committed in plain text
	Encrypted []string
}

// scanEnvFiles records the files such as .env and db.env in a project's directory.
func (r *Repository) scanEnvFiles(ctx context.Context, repository *source.Repository, dir string) {
	entry, err := repository.Find(ctx, dir)
	if err != nil {
		return // lint reports what cannot be read
	}
	files, _ := repository.List(ctx, entry)
	for _, file := range files {
		if !strings.HasSuffix(file.Path, ".env") || strings.Contains(path.Base(file.Path), "ample") { // sample, example
			continue
		}
		switch file.Mode {
		case filetree.ModeIgnored:
			r.EnvFiles.Ignored = append(r.EnvFiles.Ignored, file.Path)
		case filetree.ModeFile:
			if text, _ := repository.Read(ctx, file); encrypted.IsEncrypted(text) {
				r.EnvFiles.Encrypted = append(r.EnvFiles.Encrypted, file.Path)
			} else if len(text) > 0 {
				r.EnvFiles.Plain = append(r.EnvFiles.Plain, file.Path)
			}
		}
	}
}
