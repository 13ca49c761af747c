package load

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/mainstay-cluster/mainstay/internal/agekey"
	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest"
	"github.com/mainstay-cluster/mainstay/manifest/addon/sealed"
	"github.com/mainstay-cluster/mainstay/manifest/child"
	"github.com/mainstay-cluster/mainstay/manifest/clusterkey"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
	"github.com/mainstay-cluster/mainstay/manifest/encrypted"
	"github.com/mainstay-cluster/mainstay/manifest/gotemplate"
	"github.com/mainstay-cluster/mainstay/manifest/source"
)

// LoadDecrypted is Load with Options.Decrypt.
func (l *Loader) LoadDecrypted(ctx context.Context, tree Tree) (Set, []object.Problem, error) {
	return l.LoadWith(ctx, tree, Options{Decrypt: true})
}

// finish is like Loader.finish, but first decrypts t, which is the result of the first pass.
func (d *decryption) finish(
	ctx context.Context, tree Tree, first *pass, t manifest.Decoded,
) (_ Set, _ []object.Problem, err error) {
	l := d.loader
	if !hasSecrets(t) {
		t.IsDecrypted = true
		return l.finish(ctx, t)
	}
	if t.Listing.Problems, err = d.open(ctx, tree, t); err != nil {
		return Set{}, nil, err
	}
	if len(t.Listing.Problems) > 0 {
		return l.finish(ctx, t)
	}
	second, err := d.secondPass(ctx, first)
	if err != nil {
		return Set{}, nil, err
	}
	decrypted := withPublicApplications(second.tree(), t)
	decrypted.IsDecrypted, decrypted.Builds = true, t.Builds
	l.plaintexts.Store(d.current)
	return l.finishDecrypted(ctx, decrypted, t)
}

// hasSecrets reports whether the real objects of a tree may differ from those with placeholders. SealedSecrets count
// only if an application may use them; otherwise package resolve opens them.
func hasSecrets(t manifest.Decoded) bool {
	return slices.ContainsFunc(t.Manifests(), func(m *decode.Manifest) bool {
		return involvesSecrets(m) || len(t.Applications) > 0 && hasSealed(m)
	})
}

func involvesSecrets(m *decode.Manifest) bool { return len(m.Encrypted) > 0 || isRenderedAgain(m) }

// isRenderedAgain reports whether filling in the placeholders of a manifest does not yield its real objects.
func isRenderedAgain(m *decode.Manifest) bool {
	return m.NeedsKey != nil || m.NeedsPlaintext || m.Hidden != ""
}

func hasSealed(m *decode.Manifest) bool {
	return slices.ContainsFunc(m.Locate(nil, decode.Located{}), sealed.IsSealed)
}

// keyUsers returns the problems that t has if it lacks the cluster key, which charts and backups may need.
func (p *pass) keyUsers(t manifest.Decoded) (problems []object.Problem) {
	needy := slices.DeleteFunc(slices.Clone(t.Rendered), func(m manifest.Rendered) bool { return m.NeedsKey == nil })
	if len(needy) > 0 {
		problems = append(problems, noClusterKey(*needy[0].NeedsKey, len(needy)-1))
	}
	if p.scope.Cluster.Backups != nil && !p.Part && p.Recorded == nil {
		problems = append(problems, p.cluster.FieldProblem(object.CodeMissingKey, "spec.backups",
			"backups are encrypted with passwords that derive from the cluster key, but the repository has none: "+
				"run `mainstay key create`, and commit %s", clusterkey.Path))
	}
	return problems
}

// requireKey makes the cluster key an input of t if t needs it, so that a plan sends it along. Without a key, it adds
// problems.
func (p *pass) requireKey(ctx context.Context, tree Tree, t manifest.Decoded) error {
	ifMissing := p.keyUsers(t)
	if len(ifMissing) == 0 {
		return nil
	}
	file, err := clusterkey.Read(ctx, tree)
	if err != nil {
		return err
	}
	if file.Fingerprint == "" {
		t.Listing.Problems = append(t.Listing.Problems, ifMissing...)
		return nil
	}
	entry, err := p.scope.Repository.Find(ctx, path.Join(p.scope.Repository.Subdir(), clusterkey.Path))
	t.Listing.Inputs = append(t.Listing.Inputs, entry)
	return err
}

func noClusterKey(at source.Place, more int) object.Problem {
	problem := at.Problem(object.CodeMissingKey, "the chart generates passwords or keys, which derive from the "+
		"cluster key, but the repository has none: run `mainstay key create`, and commit %s", clusterkey.Path)
	if more > 0 {
		problem.Message += fmt.Sprintf(" (and %d more)", more)
	}
	return problem
}

// unseal is a sealed.Unseal.
func (l *Loader) unseal(
	ctx context.Context, secrets []*sealed.Secret, keys [][]byte,
) (encrypted.Plaintexts, []sealed.Problem, error) {
	return l.opener.Open(ctx, secrets, keys, gotemplate.InChild(cmp.Or(l.Program, child.Self)))
}

// encryptedFiles returns the SOPS files of a tree, with their paths. A file that several units use is listed for each.
func encryptedFiles(t manifest.Decoded) (all []source.EncryptedFile) {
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

// foreignFiles returns a problem for each file that is not encrypted for an age key.
func foreignFiles(files []source.EncryptedFile) (problems []object.Problem) {
	for _, f := range files {
		if pos, message := f.Foreign(); message != "" {
			problems = append(problems, source.NewProblem(object.CodeInvalidFile, f.Path, pos, message))
		}
	}
	return problems
}

// missingKeys returns a problem for each set of recipients that key does not match. It decrypts nothing.
func missingKeys(files []source.EncryptedFile, key *agekey.Key) (problems []object.Problem) {
	var first []source.EncryptedFile
	paths := map[string]map[string]bool{} // by recipients
	cause := func(f source.EncryptedFile) string { return fmt.Sprint(slices.Sorted(slices.Values(f.Recipients()))) }
	for _, f := range files {
		if len(f.Recipients()) == 0 || slices.ContainsFunc(f.Recipients(), key.Has) {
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
	return display.Printable(agekey.ShortRecipient(recipient))
}

// inParallel calls work for 0 to n-1, at most limit at once.
func inParallel(n, limit int, work func(i int)) {
	var group errgroup.Group
	group.SetLimit(limit)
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
	ctx context.Context, decrypted, withPlaceholders manifest.Decoded,
) (Set, []object.Problem, error) {
	result, err := l.compile(ctx, decrypted)
	if err != nil {
		return Set{}, nil, err
	}
	if len(result.Problems) > 0 || len(decrypted.Applications) > 0 ||
		slices.ContainsFunc(result.Objects, isEncryptedOutsideSecretData) {
		public, err := l.compile(ctx, withPlaceholders)
		if err != nil {
			return Set{}, nil, err
		}
		result.hideValues(public)
	}
	result.publish()
	return setOf(decrypted, result), result.Problems, nil
}

func hasPlaceholders(d decode.Located) bool { return d.HasPlaceholders() }

func isEncryptedOutsideSecretData(d decode.Located) bool {
	return slices.ContainsFunc(d.Encrypted, func(f object.EncryptedField) bool {
		return d.ID.Kind != "Secret" || f.Path[0] != "data"
	})
}
