package remote

import (
	"context"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"sync"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/cache"
	"github.com/mainstay-cluster/mainstay/manifest/filetree"
	"github.com/mainstay-cluster/mainstay/manifest/limits"
)

// listing holds the entries of an archive's directories, by path. It lacks the directories that the lock omits.
type listing map[string][]filetree.Entry

// archiveTree is the Tree of an archive. It unpacks the archive only if the cache cannot answer.
type archiveTree struct {
	name     string
	download Download
	cache    *Cache

	mu      sync.Mutex
	members map[string]Member // nil until the archive is unpacked; guarded by mu
	dirs    listing           // guarded by mu
	// used holds the paths that were listed or read. It is nil unless the lock is being written. Entries then have no
	// ID, so that no cache hides their use. Guarded by mu.
	used map[string]bool
	// complete fetches the archive with the members that the lock omits. It may be nil. Guarded by mu.
	complete func(ctx context.Context) (Download, error)
}

func (t *archiveTree) Prefix() string { return t.name }

func (t *archiveTree) Whole() (filetree.Tree, string) { return t, "" }

func (t *archiveTree) List(ctx context.Context, dir filetree.Entry) ([]filetree.Entry, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.dirs == nil && t.used == nil {
		t.dirs, _ = t.cache.listings.Get(t.download.Digest)
	}
	if entries, ok := t.dirs[dir.Path]; ok && t.used == nil {
		return entries, nil
	}
	_, err := t.member(ctx, dir.Path)
	return t.dirs[dir.Path], err
}

func (t *archiveTree) Read(ctx context.Context, file filetree.Entry, limit int64) ([]byte, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	m, err := t.member(ctx, file.Path)
	if m.TooLarge > 0 { // the archive lacks its content, however much the caller accepts
		return nil, &filetree.TooLargeError{Size: m.TooLarge, Limit: min(limit, limits.FileBytes)}
	}
	if size := int64(len(m.Data)); size > limit {
		return nil, &filetree.TooLargeError{Size: size, Limit: limit}
	}
	return m.Data, err
}

// member returns a member with its content, and records its use.
func (t *archiveTree) member(ctx context.Context, name string) (Member, error) {
	if t.members == nil {
		if err := t.open(ctx, t.download); err != nil {
			return Member{}, err
		}
	}
	if t.members[name].omitted && t.complete != nil {
		whole, err := t.complete(ctx)
		if err == nil {
			err = t.open(ctx, whole)
		}
		if err != nil {
			return Member{}, err
		}
		t.complete = nil
	}
	m, ok := t.members[name]
	switch {
	case !ok:
		return Member{}, fs.ErrNotExist
	case m.omitted:
		const text = "%s/%s is not in the lock, which has only the files that were used: run `mainstay lock`"
		return Member{}, Errorf(object.CodeUndeclaredReference, text, t.name, display.Printable(name))
	case t.used != nil:
		t.used[name] = true
	}
	return m, nil
}

// open unpacks an archive.
func (t *archiveTree) open(ctx context.Context, download Download) error {
	data, err := download.Read(ctx)
	if err != nil {
		return err
	}
	members, err := unpack(ctx, data)
	if failure, ok := AsError(err); ok {
		return Errorf(failure.Code, "%s %s", t.name, failure.Message)
	}
	if err != nil {
		return fmt.Errorf("unpack %s: %w", t.name, err)
	}
	t.members = members
	if t.used != nil {
		t.dirs = list(members, func([]byte) string { return "" })
	} else if t.dirs == nil {
		t.dirs = list(members, filetree.ContentID)
		t.cache.listings.Put(download.Digest, t.dirs, len(members), MaxMembers)
	}
	return nil
}

func list(members map[string]Member, contentID func([]byte) string) listing {
	dirs := listing{}
	for _, name := range slices.Sorted(maps.Keys(members)) {
		m := members[name]
		entry := filetree.Entry{Path: name, Mode: m.Mode, Executable: m.Executable}
		switch {
		case m.omitted || m.TooLarge > 0:
		case m.Mode == filetree.ModeDir:
			dirs[name] = []filetree.Entry{}
		case m.Mode == filetree.ModeFile:
			entry.ID = contentID(m.Data)
		case m.Mode == filetree.ModeSubmodule:
			entry.ID = string(m.Data)
		}
		if name != "" {
			dirs[filetree.Parent(name)] = append(dirs[filetree.Parent(name)], entry)
		}
	}
	return dirs
}

// packUsed returns an archive that loads like this one: the files that were read, and the names in the directories
// that were listed.
func (t *archiveTree) packUsed(ctx context.Context) ([]byte, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if _, err := t.member(ctx, ""); err != nil {
		return nil, err
	}
	kept := map[string]Member{}
	for name, m := range t.members {
		switch {
		case name == "":
		case t.used[name], t.used[filetree.Parent(name)] && m.Mode != filetree.ModeFile && m.Mode != filetree.ModeDir:
			kept[name] = m
		case t.used[filetree.Parent(name)]:
			kept[name] = Member{Mode: m.Mode, Executable: m.Executable, omitted: true}
		}
	}
	return PackMembers(kept)
}

// Cache keeps what later loads would otherwise read and unpack again. It holds no content. The zero value is ready to
// use.
type Cache struct {
	digests  cache.Map[string, string]  // of the lock's files, by their IDs
	listings cache.Map[string, listing] // by digest
}
