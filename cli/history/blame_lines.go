package history

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/go-git/go-git/v5"
	"github.com/go-git/go-git/v5/plumbing"
	gitobject "github.com/go-git/go-git/v5/plumbing/object"
	"github.com/go-git/go-git/v5/plumbing/storer"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/cli/command"
	"github.com/mainstay-cluster/mainstay/cli/commits"
	"github.com/mainstay-cluster/mainstay/internal/display"
)

// maxBlameTime limits the time spent walking file history. Thousands of commits take seconds.
const maxBlameTime = time.Minute

// blameFields fills in the commit, author and time of each field. For a field that spans several lines, it uses the
// most recently changed line. It skips the fields of a repository that has no local clone.
func blameFields(ctx context.Context, r *commits.Reader, commit *gitobject.Commit, fields []BlamedField) error {
	timeout := fmt.Errorf("reading the history timed out after %s", maxBlameTime)
	ctx, cancel := context.WithTimeoutCause(ctx, maxBlameTime, timeout)
	defer cancel()
	files := map[string][]*git.Line{}
	for i := range fields {
		f := &fields[i]
		lines, known := files[f.Path]
		if !known {
			file := r.Locate(commit, f.Path)
			if file.Repo == nil {
				continue
			}
			var err error
			if lines, err = blameFile(ctx, file); err != nil {
				return err
			}
			files[f.Path] = lines
		}
		if f.Line < 1 || f.Line > len(lines) {
			return fmt.Errorf("%s has no line %d in commit %s", f.Path, f.Line,
				display.ShortCommit(commit.Hash.String()))
		}
		newest := lines[f.Line-1]
		for _, l := range lines[f.Line:lastLineOfField(lines, f)] {
			if l.Date.After(newest.Date) {
				newest = l
			}
		}
		f.Commit = newest.Hash.String()
		f.Author = fmt.Sprintf("%s <%s>", newest.AuthorName, newest.Author)
		f.Time = metav1.NewTime(newest.Date)
	}
	return nil
}

func blameFile(ctx context.Context, file commits.File) ([]*git.Line, error) {
	commit, err := gitobject.GetCommit(contextStorer{file.Repo.Storer, ctx}, file.Commit)
	if err != nil {
		return nil, commits.CommitError(file.Commit, err)
	}
	path := file.Path
	result, err := git.Blame(commit, path)
	switch {
	case ctx.Err() != nil:
		return nil, fmt.Errorf("blame %s: %w", path, context.Cause(ctx))
	case errors.Is(err, plumbing.ErrObjectNotFound):
		const text = "blame %s: the local repository has an incomplete history: run `git fetch --unshallow`"
		return nil, command.Explain(err, text, path)
	case err != nil:
		return nil, fmt.Errorf("blame %s: %w", path, err)
	}
	return result.Lines, nil
}

// itemPath matches the path of a list item.
var itemPath = regexp.MustCompile(`\[\d+\]$`)

// lastLineOfField returns the number of a field's last line. The lines of a multi-line value are indented deeper than
// the field's key, or than the dash of the list item. A field without a column covers a whole file.
func lastLineOfField(lines []*git.Line, f *BlamedField) int {
	minIndent := f.column
	first := lines[f.Line-1].Text
	if itemPath.MatchString(f.Field) && strings.HasPrefix(strings.TrimSpace(first), "-") {
		minIndent = indentOf(first) + 1
	}
	end := f.Line
	for i := f.Line; i < len(lines); i++ {
		blank := strings.TrimSpace(lines[i].Text) == ""
		if !blank && indentOf(lines[i].Text) < minIndent {
			break
		}
		if !blank {
			end = i + 1
		}
	}
	return end
}

func indentOf(line string) int { return len(line) - len(strings.TrimLeft(line, " ")) }

// contextStorer fails all reads once its context is done. It makes go-git's Blame, which takes no context, cancelable.
type contextStorer struct {
	storer.EncodedObjectStorer
	ctx context.Context
}

// EncodedObject implements storer.EncodedObjectStorer.
func (s contextStorer) EncodedObject(t plumbing.ObjectType, h plumbing.Hash) (plumbing.EncodedObject, error) {
	if s.ctx.Err() != nil {
		return nil, context.Cause(s.ctx)
	}
	return s.EncodedObjectStorer.EncodedObject(t, h)
}
