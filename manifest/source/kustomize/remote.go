package kustomize

import (
	"context"
	"fmt"
	"regexp"
	"sync"

	"github.com/mainstay-cluster/mainstay/manifest/filetree"
	"github.com/mainstay-cluster/mainstay/manifest/remote"
	"github.com/mainstay-cluster/mainstay/manifest/skip"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/source/kustomize/library"
)

// maxRemotes limits the remote references of one build. Remote bases could refer to each other without end.
const maxRemotes = 200

// pinned matches a ref that names a commit or a tag. Only the host could tell other tags from branches.
var pinned = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^([0-9a-f]{7,64}$|refs/tags/|(.*[-/@])?v?\d+\.\d+|v\d+$)`)
})

// resolveRemote resolves a reference by address. Kustomize gets the path of a copy instead.
func (r *repository) resolveRemote(ctx context.Context, l *layer, use library.Use) error {
	address := use.Address
	if !address.IsFile && !pinned().MatchString(address.Ref) && r.scope.IsOwn(address.URL) {
		m := r.mounts[""]
		if m.record != r.scope.Repository {
			m = r.mount("own", r.scope.Repository)
		}
		return r.resolveInMount(ctx, l, use, m)
	}
	if !r.fetches {
		l.incomplete = true
		return nil
	}
	at := l.placeOf(use.Field)
	note := skip.Origin(source.Artifact{URL: use.Path}, at, r.scope.Cluster)
	if note != nil && use.As != library.Data {
		l.notes = append(l.notes, *note)
		l.redirect(use, nil)
		return nil
	}
	r.remotes++
	if r.remotes > maxRemotes {
		l.reject(use, fmt.Sprintf("is one of more than %d remote references in one build: use fewer", maxRemotes))
		return nil
	}
	ref := remote.Ref{Type: remote.Git, URL: address.URL, Revision: address.Ref}
	if address.IsFile {
		return r.resolveRemoteFile(ctx, l, use)
	}
	files, err := r.scope.FetchRepository(ctx, remote.Request{Ref: ref}, at)
	if err != nil {
		return l.rejectIfInvalid(use, err)
	}
	return r.resolveInMount(ctx, l, use, r.mount(fmt.Sprint(ref), files))
}

func (r *repository) resolveInMount(ctx context.Context, l *layer, use library.Use, m *mount) error {
	entry, err := r.find(ctx, m.dir, use.Address.Path)
	if err != nil {
		return l.rejectIfInvalid(use, err)
	}
	l.redirect(use, &entry)
	return r.resolveEntry(ctx, l, use, entry)
}

func (r *repository) resolveRemoteFile(ctx context.Context, l *layer, use library.Use) error {
	content, err := r.fetchFile(ctx, l, use.Field, use.Address.URL)
	if err != nil {
		return l.rejectIfInvalid(use, err)
	}
	file := filetree.Entry{Path: mountPath(use.Address.URL) + ".yaml", Mode: filetree.ModeFile}
	r.virtual[file.Path] = virtualFile{displayPath: content.Name, id: content.Digest, content: content}
	l.redirect(use, &file)
	return r.resolveEntry(ctx, l, use, file)
}

func (r *repository) fetchFile(ctx context.Context, l *layer, field, url string) (*remote.Content, error) {
	return r.scope.Fetch(ctx, remote.Request{Ref: remote.Ref{Type: remote.File, URL: url}}, l.placeOf(field))
}
