package secrets

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/agekey"
	"github.com/mainstay-cluster/mainstay/internal/sops"
)

// Rekey re-encrypts the encrypted files in or at paths for the currently configured recipients. If one fails, it
// changes none. Without paths, it covers the current repository.
func (w *Workspace) Rekey(ctx context.Context, paths []string) error {
	files, err := filesIn(paths)
	if err != nil {
		return unchangedError(err)
	}
	key, err := w.Key()
	if err != nil {
		return err
	}
	r := rekeying{Workspace: w, key: key, changes: map[string][]byte{}}
	for _, path := range files {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if err := r.add(path); err != nil {
			return unchangedError(err)
		}
	}
	if err := WriteFiles(r.changes); err != nil {
		return err
	}
	r.report()
	return nil
}

func filesIn(paths []string) (all []string, err error) {
	if len(paths) == 0 {
		root := worktreeRoot(resolve("."))
		if root == "" {
			return nil, errors.New("this is not a Git repository: name the files or directories to rekey")
		}
		paths = []string{root}
	}
	for _, path := range resolveAll(paths) {
		if !exists(path) {
			return nil, fmt.Errorf("%s not found", display(path))
		}
		files, err := listFiles(path)
		if err != nil {
			return nil, err
		}
		all = append(all, files...)
	}
	slices.Sort(all)
	return slices.Compact(all), nil
}

// rekeying is the state of one call of Rekey.
type rekeying struct {
	*Workspace
	key      *agekey.Key
	changes  map[string][]byte // by path
	upToDate int               // encrypted files that need no change
	added    []string          // recipients that some file gains
	removed  []string
}

// add stages a change for one file, if the file is encrypted and its recipients are out of date.
func (r *rekeying) add(path string) error {
	text, err := readFile(path)
	if errors.Is(err, errTooLarge) {
		return nil // no cluster reads it
	}
	if err != nil {
		return err
	}
	file, err := sops.Parse(path, text)
	if errors.Is(err, sops.ErrNotEncrypted) || err != nil && isDocumentation(path) {
		return nil
	}
	if err != nil {
		return inFile(path, err)
	}
	set, err := r.settingsFor(path)
	if err != nil {
		return err
	}
	if slices.Equal(set.recipients, slices.Compact(slices.Sorted(slices.Values(file.Recipients)))) {
		r.upToDate++
		return nil
	}
	plain, err := decrypt(path, file, r.key)
	if err != nil {
		return err
	}
	if text, err = plain.Rekey(set.recipients); err != nil {
		return inFile(path, err)
	}
	r.changes[path] = text
	r.added = appendMissing(r.added, set.recipients, file.Recipients)
	r.removed = appendMissing(r.removed, file.Recipients, set.recipients)
	return nil
}

// appendMissing adds to a set the recipients that are in all, but not in others.
func appendMissing(set, all, others []string) []string {
	for _, recipient := range all {
		if !slices.Contains(others, recipient) && !slices.Contains(set, recipient) {
			set = append(set, recipient)
		}
	}
	return set
}

// isDocumentation reports whether a file is documentation, which may quote an encrypted manifest.
func isDocumentation(path string) bool {
	return slices.Contains([]string{".md", ".rst", ".adoc"}, strings.ToLower(filepath.Ext(path)))
}

func (r *rekeying) report() {
	for _, path := range slices.Sorted(maps.Keys(r.changes)) {
		r.printf("Rekeyed %s.", display(path))
	}
	for _, recipient := range r.added {
		r.printf("Added the public key %s.", agekey.ShortRecipient(recipient))
	}
	for _, recipient := range r.removed {
		r.printf("Removed the public key %s.", agekey.ShortRecipient(recipient))
	}
	switch {
	case len(r.changes) > 0:
		r.printf("Make sure that every server has a key for these files, then commit and push.")
	case r.upToDate > 0:
		r.printf("Nothing to do: every encrypted file has the configured public keys.")
	default:
		r.printf("No encrypted files found.")
	}
	if len(r.removed) > 0 {
		r.printf("Warning: a removed key still decrypts Git's history. If it has leaked, change the values, too.")
	}
}

// decrypt decrypts a file with the user's key, which may be nil.
func decrypt(path string, file *sops.File, key *agekey.Key) (*sops.Plaintext, error) {
	plain, err := file.Decrypt(key)
	if _, missing := errors.AsType[*sops.MissingKeyError](err); missing {
		err = fmt.Errorf("%w: give it with --key-file FILE or $MAINSTAY_KEY_FILE", err)
	}
	if err != nil {
		return nil, inFile(path, err)
	}
	return plain, nil
}
