package setup

import (
	"context"
	"path"
	"slices"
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
		if name, err := repository.RealPath(ctx, file.Path); err == nil {
			file, _ = repository.Find(ctx, name) // its mode says what is wrong
			r.EnvFiles.add(ctx, repository, file)
		}
	}
}

// add records a file once, although several links may lead to it.
func (e *EnvFiles) add(ctx context.Context, repository *source.Repository, file filetree.Entry) {
	if slices.Contains(slices.Concat(e.Ignored, e.Plain, e.Encrypted), file.Path) {
		return
	}
	switch file.Mode {
	case filetree.ModeIgnored:
		e.Ignored = append(e.Ignored, file.Path)
	case filetree.ModeFile:
		if text, _ := repository.Read(ctx, file); encrypted.IsEncrypted(text) {
			e.Encrypted = append(e.Encrypted, file.Path)
		} else if len(text) > 0 {
			e.Plain = append(e.Plain, file.Path)
		}
	}
}
