package merge

import (
	"cmp"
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

// mergeTrees merges the three versions of dir and returns the merged tree, or the zero hash if that tree is empty.
func (m *merger) mergeTrees(ctx context.Context, dir string, s versions[plumbing.Hash]) (plumbing.Hash, error) {
	if s.theirs == s.base || s.theirs == s.ours {
		return s.ours, nil
	}
	if s.ours == s.base {
		return s.theirs, nil
	}
	base, errBase := m.readTree(ctx, dir, s.base)
	ours, errOurs := m.readTree(ctx, dir, s.ours)
	theirs, errTheirs := m.readTree(ctx, dir, s.theirs)
	if err := cmp.Or(errBase, errOurs, errTheirs); err != nil {
		return plumbing.ZeroHash, err
	}
	names := maps.Clone(ours)
	maps.Copy(names, theirs)
	var merged object.Tree
	for _, name := range slices.Sorted(maps.Keys(names)) {
		entryVersions := versions[object.TreeEntry]{base[name], ours[name], theirs[name]}
		entry, err := m.mergeEntry(ctx, path.Join(dir, name), entryVersions)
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

// mergeEntry merges one directory entry.
func (m *merger) mergeEntry(
	ctx context.Context, entryPath string, v versions[object.TreeEntry],
) (object.TreeEntry, error) {
	base, ours, theirs := v.base, v.ours, v.theirs
	switch {
	case sameEntry(theirs, base), sameEntry(theirs, ours):
		return ours, nil
	case sameEntry(ours, base):
		return theirs, nil
	case isDirOrAbsent(base) && isDirOrAbsent(ours) && isDirOrAbsent(theirs):
		hash, err := m.mergeTrees(ctx, entryPath, versions[plumbing.Hash]{base.Hash, ours.Hash, theirs.Hash})
		return object.TreeEntry{Mode: filemode.Dir, Hash: hash}, err
	case theirs.Hash.IsZero():
		m.addConflict(entryPath, "deleted in the pull request and changed in the branch")
	case ours.Hash.IsZero():
		m.addConflict(entryPath, "deleted or moved in the branch and changed in the pull request")
	case !isRegularFile(ours) || !isRegularFile(theirs):
		m.addConflict(entryPath, "changed on both sides, and at least one version is not a regular file")
	case ctx.Err() != nil: // comparing two versions of a file can take a second
		return object.TreeEntry{}, context.Cause(ctx)
	default:
		return m.mergeFile(entryPath, v)
	}
	return object.TreeEntry{}, nil
}

func sameEntry(a, b object.TreeEntry) bool { return a.Hash == b.Hash && a.Mode == b.Mode }

// isDirOrAbsent reports whether an entry is a directory or does not exist.
func isDirOrAbsent(e object.TreeEntry) bool { return e.Hash.IsZero() || e.Mode == filemode.Dir }

// isRegularFile reports whether an entry is a regular file, which can be merged line by line.
func isRegularFile(e object.TreeEntry) bool { return e.Mode.IsFile() && e.Mode != filemode.Symlink }

// mergeFile merges a file that both sides have changed or added.
func (m *merger) mergeFile(filePath string, v versions[object.TreeEntry]) (object.TreeEntry, error) {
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
	if !isRegularFile(base) {
		m.addConflict(filePath, "added on both sides with different content")
		return merged, nil
	}
	var texts [3]string
	for i, hash := range []plumbing.Hash{base.Hash, ours.Hash, theirs.Hash} {
		text, err := m.readText(hash)
		if err != nil {
			return merged, err
		}
		texts[i] = text
	}
	text, ok := mergeText(texts[0], texts[1], texts[2])
	if !ok {
		m.addConflict(filePath, "both sides change the same lines")
		return merged, nil
	}
	hash, err := m.objects.addBlob(text)
	merged.Hash = hash
	return merged, err
}

// readText reads a file that both sides have changed.
func (m *merger) readText(hash plumbing.Hash) (string, error) {
	size, err := m.objects.EncodedObjectSize(hash)
	if err != nil {
		return "", fmt.Errorf("read file %s: %w", hash, err)
	}
	if size > maxTextBytes {
		const text = "a file that both sides change is larger than %d MiB"
		return "", &LimitError{fmt.Sprintf(text, maxTextBytes>>20)}
	}
	blob, err := object.GetBlob(m.objects, hash)
	if err != nil {
		return "", fmt.Errorf("read file %s: %w", hash, err)
	}
	file := object.NewFile("", filemode.Regular, blob)
	return file.Contents()
}

// readTree returns the entries of the tree at dir, keyed by name.
func (m *merger) readTree(ctx context.Context, dir string, tree plumbing.Hash) (map[string]object.TreeEntry, error) {
	entries := map[string]object.TreeEntry{}
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	if tree.IsZero() {
		return entries, nil
	}
	if strings.Count(dir, "/") >= maxDepth {
		return nil, &LimitError{fmt.Sprintf("its directories are nested more than %d deep", maxDepth)}
	}
	size, err := m.objects.EncodedObjectSize(tree)
	if err != nil {
		return nil, fmt.Errorf("read directory %s: %w", tree, err)
	}
	if size > maxTreeBytes {
		return nil, &LimitError{"one of its directories has too many entries"}
	}
	decoded, err := object.GetTree(m.objects, tree)
	if err != nil {
		return nil, fmt.Errorf("read directory %s: %w", tree, err)
	}
	for _, entry := range decoded.Entries {
		entries[entry.Name] = entry
	}
	return entries, nil
}
