package source

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"path"
	"strings"

	"github.com/go-git/go-git/v5/plumbing/format/gitignore"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/filetree"
	"github.com/mainstay-cluster/mainstay/manifest/limits"
)

// IgnoreFile is the name of ignore files. They use gitignore syntax and apply to their directory and below.
const IgnoreFile = ".mainstayignore"

// ignoreRules holds the rules that apply in a directory. Later ones win.
type ignoreRules struct{ patterns []gitignore.Pattern }

func (i ignoreRules) matches(e filetree.Entry) bool {
	return len(i.patterns) > 0 &&
		gitignore.NewMatcher(i.patterns).Match(strings.Split(e.Path, "/"), e.Mode == filetree.ModeDir)
}

// readIgnoreFile adds a directory's own rules, which override those of the directories above.
func (w *walker) readIgnoreFile(
	ctx context.Context, dir filetree.Entry, entries []filetree.Entry, rules ignoreRules,
) (ignoreRules, error) {
	for _, e := range entries {
		if path.Base(e.Path) != IgnoreFile {
			continue
		}
		if e.Mode != filetree.ModeFile {
			w.listing.addProblem(object.CodeInvalidFile, e.Path, "must be a plain file")
			return rules, nil
		}
		text, err := w.tree.Read(ctx, e, limits.IgnoreBytes)
		var tooLarge *filetree.TooLargeError
		if errors.As(err, &tooLarge) {
			w.listing.addProblem(object.CodeLimitExceeded, e.Path,
				"is %d bytes; at most %d are read", tooLarge.Size, tooLarge.Limit)
			return rules, nil
		}
		if err != nil {
			return rules, fmt.Errorf("read %s: %w", path.Join(w.tree.Prefix(), e.Path), err)
		}
		w.listing.IgnoreFiles = append(w.listing.IgnoreFiles, e)
		return rules.with(text, dir.Path), nil
	}
	return rules, nil
}

func (i ignoreRules) with(text []byte, dir string) ignoreRules {
	var domain []string
	if dir != "" {
		domain = strings.Split(dir, "/")
	}
	all := append([]gitignore.Pattern(nil), i.patterns...)
	for line := range bytes.Lines(text) {
		rule := strings.TrimRight(string(line), "\r\n")
		rule = strings.TrimRight(rule, " ")
		if rule == "" || strings.HasPrefix(rule, "#") {
			continue
		}
		all = append(all, gitignore.ParsePattern(rule, domain))
	}
	return ignoreRules{patterns: all}
}
