package project

import (
	"bytes"
	"context"
	"errors"
	"path"

	"github.com/compose-spec/compose-go/v2/consts"

	"github.com/mainstay-cluster/mainstay/manifest/filetree"
	"github.com/mainstay-cluster/mainstay/manifest/source"
)

// ListedFile returns the first file that COMPOSE_FILE lists in the .env of a directory of the repository, or "".
func ListedFile(ctx context.Context, repository *source.Repository, dir string) (string, error) {
	entry, err := repository.Follow(ctx, path.Join(dir, ".env"))
	var text []byte
	if err == nil && entry.Mode == filetree.ModeFile {
		text, err = repository.Read(ctx, entry)
	}
	if _, isAnswer := errors.AsType[*source.PathError](err); err != nil && !isAnswer {
		return "", err
	}
	if !bytes.Contains(text, []byte(consts.ComposeFilePath)) {
		return "", nil
	}
	r := newReader(repository, Choice{File: entry.Path})
	s := r.newScope(ctx, r.Dir, r.variables)
	if r.setting(consts.ComposeFilePath) == nil {
		return "", r.err
	}
	return r.mainFiles(ctx, entry.Path, s)[0].name, r.err
}
