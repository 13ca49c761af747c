package source

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/go-git/go-git/v5/plumbing/format/gitignore"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/filetree"
	"github.com/mainstay-cluster/mainstay/manifest/limits"
)

// IgnoreFile is the name of ignore files. They use gitignore syntax and apply to their directory and below.
const IgnoreFile = ".mainstayignore"

// IgnoreRules holds the rules in gitignore syntax that apply in a directory. Later ones win.
type IgnoreRules []gitignore.Pattern

// Matches reports whether a file or a directory is ignored.
func (i IgnoreRules) Matches(e filetree.Entry) bool {
	return len(i) > 0 && gitignore.NewMatcher(i).Match(strings.Split(e.Path, "/"), e.Mode == filetree.ModeDir)
}

// IsGitIgnored reports whether the repository's .gitignore files cover the path of a file. Unlike ModeIgnored, the
// answer is the same in each clone and on the servers, where the file does not exist.
func (r *Repository) IsGitIgnored(ctx context.Context, name string) (bool, error) {
	var rules IgnoreRules
	dir := ""
	for step := range strings.SplitSeq(name, "/") {
		var text []byte
		file, err := r.Find(ctx, path.Join(dir, ".gitignore"))
		if err == nil && file.Mode == filetree.ModeFile {
			text, err = r.Read(ctx, file)
		}
		if _, isAnswer := errors.AsType[*PathError](err); err != nil && !isAnswer {
			return false, err
		}
		if len(text) <= limits.IgnoreBytes {
			rules = rules.With(strings.TrimPrefix(string(text), "\ufeff"), dir)
		}
		dir = path.Join(dir, step)
	}
	return rules.Matches(filetree.Entry{Path: name}), nil
}

// readIgnoreFile adds a directory's own rules, which override those of the directories above.
func (w *walker) readIgnoreFile(
	ctx context.Context, dir filetree.Entry, entries []filetree.Entry, rules IgnoreRules,
) (IgnoreRules, error) {
	for _, e := range entries {
		if path.Base(e.Path) != IgnoreFile {
			continue
		}
		if e.Mode != filetree.ModeFile {
			w.listing.addProblem(object.CodeInvalidFile, e.Path, "must be a plain file")
			return rules, nil
		}
		text, err := ReadFile(ctx, w.tree, e, limits.IgnoreBytes)
		if tooLarge, ok := errors.AsType[*filetree.TooLargeError](err); ok {
			w.listing.addProblem(object.CodeLimitExceeded, e.Path, "%s", tooLarge)
			return rules, nil
		}
		if err != nil {
			return rules, fmt.Errorf("read %s: %w", path.Join(w.tree.Prefix(), e.Path), err)
		}
		w.listing.IgnoreFiles = append(w.listing.IgnoreFiles, e)
		return rules.With(string(text), dir.Path), nil
	}
	return rules, nil
}

// With returns the rules, followed by those of a file in a directory.
func (i IgnoreRules) With(text, dir string) IgnoreRules {
	domain := strings.FieldsFunc(dir, func(r rune) bool { return r == '/' })
	i = slices.Clip(i)
	for line := range strings.Lines(text) {
		line = strings.TrimRight(line, " \r\n")
		if line != "" && line[0] != '#' {
			i = append(i, gitignore.ParsePattern(line, domain))
		}
	}
	return i
}
