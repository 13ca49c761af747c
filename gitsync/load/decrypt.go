package load

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"path"
	"runtime"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/mainstay-cluster/mainstay/gitsync/load/check"
	"github.com/mainstay-cluster/mainstay/gitsync/load/child"
	"github.com/mainstay-cluster/mainstay/gitsync/load/decode"
	"github.com/mainstay-cluster/mainstay/gitsync/load/encrypted"
	"github.com/mainstay-cluster/mainstay/gitsync/load/gotemplate"
	"github.com/mainstay-cluster/mainstay/gitsync/load/sealed"
	"github.com/mainstay-cluster/mainstay/gitsync/load/source"
	"github.com/mainstay-cluster/mainstay/internal/agekey"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// LoadDecrypted is like Load, but its objects have the real values of encrypted fields. Only activation may use it: the
// author of a pull request or a plan could otherwise have any ciphertext decrypted.
func (l *Loader) LoadDecrypted(ctx context.Context, tree Tree) (Set, []object.Problem, error) {
	t, err := l.read(ctx, tree)
	if err != nil {
		return Set{}, nil, err
	}
	key := cmp.Or(l.Server, &Server{}).Key
	files := encryptedFiles(t)
	t.Listing.Problems = append(t.Listing.Problems, missingKeys(files, key)...)
	if hasProblems(t) {
		return l.finish(ctx, t)
	}
	if len(files) == 0 {
		t.Unseal = l.unseal
		return l.finish(ctx, t)
	}
	next := plaintextCache{previous: cmp.Or(l.plaintexts.Load(), &plaintextCache{})}
	if t.Listing.Problems, err = l.decryptFiles(ctx, files, key, &next); err != nil {
		return Set{}, nil, err
	}
	if len(t.Listing.Problems) > 0 {
		return l.finish(ctx, t)
	}
	decrypted := next.decryptTree(t)
	decrypted.Unseal = l.unseal
	next.previous = nil
	l.plaintexts.Store(&next)
	return l.finishDecrypted(ctx, decrypted, t)
}

// unseal is a check.Unseal.
func (l *Loader) unseal(
	ctx context.Context, secrets []*sealed.Secret, keys [][]byte,
) (encrypted.Plaintexts, []sealed.Failure, error) {
	return l.opener.Open(ctx, secrets, keys, gotemplate.InChild(cmp.Or(l.Program, child.Self)))
}

// encryptedFiles returns the SOPS files of a tree, with their paths. A file that several units use is listed for each.
func encryptedFiles(t check.Tree) (all []source.EncryptedFile) {
	for i, m := range t.Files {
		if m != nil && len(m.Encrypted) > 0 {
			name := path.Join(t.Prefix, t.Listing.Files[i].Path)
			all = append(all, source.EncryptedFile{File: m.Encrypted[0].File, Path: name})
		}
	}
	for _, m := range t.Rendered {
		all = append(all, m.Encrypted...)
	}
	return all
}

// hasProblems reports whether a tree is known to be invalid before its objects are checked against each other.
func hasProblems(t check.Tree) bool {
	isInvalid := func(m *decode.Manifest) bool { return m == nil || len(m.Problems) > 0 }
	return len(t.Listing.Problems) > 0 || slices.ContainsFunc(t.Manifests(), isInvalid)
}

// missingKeys returns a problem for each set of recipients that key does not match. It decrypts nothing.
func missingKeys(files []source.EncryptedFile, key *agekey.Key) (problems []object.Problem) {
	var first []source.EncryptedFile
	paths := map[string]map[string]bool{} // by recipients
	cause := func(f source.EncryptedFile) string { return fmt.Sprint(slices.Sorted(slices.Values(f.Recipients()))) }
	for _, f := range files {
		if slices.ContainsFunc(f.Recipients(), key.Has) {
			continue
		}
		if paths[cause(f)] == nil {
			paths[cause(f)] = map[string]bool{}
			first = append(first, f)
		}
		paths[cause(f)][f.Path] = true
	}
	for _, f := range first {
		message := "is encrypted for " + listRecipients(f.Recipients())
		if key == nil {
			message += ", but the server has no key: restart every server with --key-file"
		} else {
			message += ", but the server's key is for " + listRecipients(key.Recipients()) +
				": add the missing key to every server's --key-file, " +
				"or run `mainstay secret rekey` for the server's key"
		}
		if more := len(paths[cause(f)]) - 1; more > 0 {
			message += fmt.Sprintf(" (and %d more)", more)
		}
		problem := source.NewProblem(object.CodeMissingKey, f.Path, f.Pos, message)
		problem.Subject = showRecipient(f.Recipients()[0])
		problems = append(problems, problem)
	}
	return problems
}

func listRecipients(recipients []string) string {
	const maxShown = 3
	var shown []string
	for _, recipient := range recipients[:min(len(recipients), maxShown)] {
		shown = append(shown, showRecipient(recipient))
	}
	if len(recipients) > maxShown {
		shown = append(shown, "others")
	}
	return strings.Join(shown, " and ")
}

func showRecipient(recipient string) string {
	return object.Printable(agekey.ShortRecipient(recipient))
}

// plaintextCache holds what one call of LoadDecrypted has decrypted, for the next call. It is separate from the
// manifestCache, so that Load cannot reach a plaintext. It is not modified once the Loader has it.
type plaintextCache struct {
	files     map[string]encrypted.Plaintexts       // by encrypted.File.ID
	manifests map[*decode.Manifest]*decode.Manifest // by the manifest with placeholders
	previous  *plaintextCache                       // set only while this cache is being filled
}

// decryptFiles fills in c.files, and returns the problems of the files that cannot be decrypted.
func (l *Loader) decryptFiles(
	ctx context.Context, files []source.EncryptedFile, key *agekey.Key, c *plaintextCache,
) (problems []object.Problem, err error) {
	c.files = make(map[string]encrypted.Plaintexts, len(files))
	var changed []source.EncryptedFile
	for _, f := range files {
		if _, seen := c.files[f.ID]; seen {
			continue
		}
		if c.files[f.ID] = c.previous.files[f.ID]; c.files[f.ID] == nil {
			changed = append(changed, f)
		}
	}
	values, failures := make([]encrypted.Plaintexts, len(changed)), make([]*object.Problem, len(changed))
	inParallel(len(changed), func(i int) {
		if ctx.Err() == nil {
			values[i], failures[i] = changed[i].Decrypt(key)
			l.decrypted.Add(1)
		}
	})
	for i, f := range changed {
		c.files[f.ID] = values[i]
		if failures[i] != nil {
			failures[i].Path = f.Path
			problems = append(problems, *failures[i])
		}
	}
	return problems, context.Cause(ctx)
}

// decryptTree returns t with the real values from c.files, and fills in c.manifests. Manifests without placeholders
// stay shared.
func (c *plaintextCache) decryptTree(t check.Tree) check.Tree {
	before := t.Manifests()
	after := slices.Clone(before)
	var changed []int
	for i, m := range before {
		if known := c.previous.manifests[m]; known != nil {
			after[i] = known
		} else if len(m.Encrypted) > 0 {
			changed = append(changed, i)
		}
	}
	inParallel(len(changed), func(i int) {
		m := before[changed[i]]
		values := encrypted.Plaintexts{}
		for _, f := range m.Encrypted {
			maps.Copy(values, c.files[f.ID])
		}
		after[changed[i]] = m.Decrypted(values)
	})
	c.manifests = make(map[*decode.Manifest]*decode.Manifest, len(c.files))
	for i, m := range before {
		if after[i] != m {
			c.manifests[m] = after[i]
		}
	}
	t.Files, t.Rendered = after[:len(t.Files)], slices.Clone(t.Rendered)
	for i := range t.Rendered {
		t.Rendered[i].Manifest = after[len(t.Files)+i]
	}
	return t
}

// inParallel calls work for 0 to n-1, on all processors.
func inParallel(n int, work func(i int)) {
	var group errgroup.Group
	group.SetLimit(runtime.GOMAXPROCS(0))
	for i := range n {
		group.Go(func() error {
			work(i)
			return nil
		})
	}
	_ = group.Wait() // the goroutines never fail
}

// finishDecrypted is like finish for a decrypted tree. Messages about Secrets never contain their values, but other
// messages may. So it shows only the messages that also occur with placeholders.
func (l *Loader) finishDecrypted(
	ctx context.Context, decrypted, withPlaceholders check.Tree,
) (Set, []object.Problem, error) {
	result, err := l.check(ctx, decrypted)
	if err != nil {
		return Set{}, nil, err
	}
	if len(result.Problems) > 0 || slices.ContainsFunc(result.Objects, isEncryptedOutsideSecretData) {
		public, err := l.check(ctx, withPlaceholders)
		if err != nil {
			return Set{}, nil, err
		}
		result.HideValues(public)
	}
	return setOf(decrypted, result), result.Problems, nil
}

func isEncryptedOutsideSecretData(d decode.Located) bool {
	return slices.ContainsFunc(d.Encrypted, func(f object.EncryptedField) bool {
		return d.ID.Kind != "Secret" || f.Path[0] != "data"
	})
}
