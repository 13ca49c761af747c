package merge

import (
	"context"
	"fmt"
	"maps"
	"path"
	"slices"
	"sort"
	"strings"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/filemode"
	"github.com/go-git/go-git/v5/plumbing/object"
)

// versions holds the three versions of a file or directory. A version that does not exist is the zero value.
type versions[T any] struct{ base, ours, theirs T }

// trees merges the directory at a path and returns the result, the zero hash if nothing is left in it.
func (m *merger) trees(ctx context.Context, at string, s versions[plumbing.Hash]) (plumbing.Hash, error) {
	if s.theirs == s.base || s.theirs == s.ours {
		return s.ours, nil
	}
	if s.ours == s.base {
		return s.theirs, nil
	}
	base, errBase := m.list(ctx, at, s.base)
	ours, errOurs := m.list(ctx, at, s.ours)
	theirs, errTheirs := m.list(ctx, at, s.theirs)
	for _, err := range []error{errBase, errOurs, errTheirs} {
		if err != nil {
			return plumbing.ZeroHash, err
		}
	}
	names := maps.Clone(ours)
	maps.Copy(names, theirs)
	var merged object.Tree
	for _, name := range slices.Sorted(maps.Keys(names)) {
		here := versions[object.TreeEntry]{base[name], ours[name], theirs[name]}
		entry, err := m.entry(ctx, path.Join(at, name), here)
		if err != nil {
			return plumbing.ZeroHash, err
		}
		if !entry.Hash.IsZero() {
			entry.Name = name
			merged.Entries = append(merged.Entries, entry)
		}
	}
	if len(merged.Entries) == 0 || len(m.conflicts) > 0 {
		return plumbing.ZeroHash, nil
	}
	sort.Sort(object.TreeEntrySorter(merged.Entries))
	return m.objects.add(&merged)
}

// entry merges one name of a directory.
func (m *merger) entry(
	ctx context.Context, at string, v versions[object.TreeEntry],
) (object.TreeEntry, error) {
	base, ours, theirs := v.base, v.ours, v.theirs
	switch {
	case same(theirs, base), same(theirs, ours):
		return ours, nil
	case same(ours, base):
		return theirs, nil
	case mayBeDir(base) && mayBeDir(ours) && mayBeDir(theirs):
		hash, err := m.trees(ctx, at, versions[plumbing.Hash]{base.Hash, ours.Hash, theirs.Hash})
		return object.TreeEntry{Mode: filemode.Dir, Hash: hash}, err
	case theirs.Hash.IsZero():
		m.conflict(at, "the pull request deletes it, and the branch has changed it")
	case ours.Hash.IsZero():
		m.conflict(at, "the branch has deleted or moved it, and the pull request changes it")
	case !hasText(ours) || !hasText(theirs):
		m.conflict(at, "both sides change it, and it is not a file on both")
	case ctx.Err() != nil: // comparing two versions of a file can take a second
		return object.TreeEntry{}, context.Cause(ctx)
	default:
		return m.file(at, v)
	}
	return object.TreeEntry{}, nil
}

func same(a, b object.TreeEntry) bool { return a.Hash == b.Hash && a.Mode == b.Mode }

// mayBeDir reports whether an entry is a directory or does not exist.
func mayBeDir(e object.TreeEntry) bool { return e.Hash.IsZero() || e.Mode == filemode.Dir }

// hasText reports whether an entry is a file with lines that can be merged.
func hasText(e object.TreeEntry) bool { return e.Mode.IsFile() && e.Mode != filemode.Symlink }

// file merges a file that both sides have changed or added.
func (m *merger) file(at string, v versions[object.TreeEntry]) (object.TreeEntry, error) {
	base, ours, theirs := v.base, v.ours, v.theirs
	merged := ours
	if ours.Mode == base.Mode {
		merged.Mode = theirs.Mode
	}
	if ours.Hash == theirs.Hash || theirs.Hash == base.Hash {
		return merged, nil
	}
	if ours.Hash == base.Hash {
		merged.Hash = theirs.Hash
		return merged, nil
	}
	if !hasText(base) {
		m.conflict(at, "both sides add it, with different content")
		return merged, nil
	}
	var texts [3]string
	for i, hash := range []plumbing.Hash{base.Hash, ours.Hash, theirs.Hash} {
		text, err := m.text(hash)
		if err != nil {
			return merged, err
		}
		texts[i] = text
	}
	text, ok := mergeText(texts[0], texts[1], texts[2])
	if !ok {
		m.conflict(at, "both sides change the same lines")
		return merged, nil
	}
	hash, err := m.objects.addText(text)
	merged.Hash = hash
	return merged, err
}

// text reads a file that both sides have changed.
func (m *merger) text(hash plumbing.Hash) (string, error) {
	size, err := m.objects.EncodedObjectSize(hash)
	if err != nil {
		return "", fmt.Errorf("read file %s: %w", hash, err)
	}
	if size > maxTextBytes {
		const text = "a file that the branch has changed, too, is larger than %d MiB"
		return "", &LimitError{fmt.Sprintf(text, maxTextBytes>>20)}
	}
	blob, err := object.GetBlob(m.objects, hash)
	if err != nil {
		return "", fmt.Errorf("read file %s: %w", hash, err)
	}
	file := object.NewFile("", filemode.Regular, blob)
	return file.Contents()
}

// list returns the entries of the directory at a path by name.
func (m *merger) list(ctx context.Context, at string, tree plumbing.Hash) (map[string]object.TreeEntry, error) {
	entries := map[string]object.TreeEntry{}
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	if tree.IsZero() {
		return entries, nil
	}
	if strings.Count(at, "/") >= maxDepth {
		return nil, &LimitError{fmt.Sprintf("its directories are nested more than %d deep", maxDepth)}
	}
	size, err := m.objects.EncodedObjectSize(tree)
	if err != nil {
		return nil, fmt.Errorf("read directory %s: %w", tree, err)
	}
	if size > maxTreeBytes {
		return nil, &LimitError{"one of its directories holds too many names"}
	}
	read, err := object.GetTree(m.objects, tree)
	if err != nil {
		return nil, fmt.Errorf("read directory %s: %w", tree, err)
	}
	for _, entry := range read.Entries {
		entries[entry.Name] = entry
	}
	return entries, nil
}
