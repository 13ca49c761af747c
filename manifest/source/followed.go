package source

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/filetree"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// Followed has the submodules in spec.follow, by their paths in the repository. Other people push to them, so neither
// they nor the rest of the repository may read each other's files.
type Followed []string

// FollowSettings are the fields of mainstay.yaml that are needed before a tree can be loaded.
type FollowSettings struct {
	Follow Followed
	Checks []string
	Forge  object.ForgeSpec
}

// ReadFollowSettings ignores what is invalid, because the load reports that.
func ReadFollowSettings(ctx context.Context, r *Repository) (settings FollowSettings, err error) {
	r = r.Fork()
	file, err := r.Follow(ctx, path.Join(r.Subdir(), ClusterFile))
	var text []byte
	if err == nil && file.Mode == filetree.ModeFile {
		text, err = r.Read(ctx, file)
	}
	if _, isAnswer := errors.AsType[*PathError](err); err != nil && !isAnswer {
		return settings, err
	}
	if !bytes.Contains(text, []byte("follow")) {
		return settings, nil
	}
	var problems yamltree.Problems
	for _, document := range yamltree.ParseCompose(bytes.TrimPrefix(text, yamltree.ByteOrderMark), &problems) {
		if yamltree.StringOf(document.Get("kind")) == "Cluster" {
			return followSettingsOf(document.Get("spec"), r.Subdir()), nil
		}
	}
	return settings, nil
}

func followSettingsOf(spec *yamltree.Value, subdir string) (settings FollowSettings) {
	dirs := yamltree.ListField(spec, "follow")
	for _, dir := range dirs[:min(len(dirs), object.MaxFollowed)] {
		if fs.ValidPath(dir.Text) && dir.Text != "." {
			settings.Follow = append(settings.Follow, path.Join(subdir, dir.Text))
		}
	}
	for _, check := range yamltree.ListField(spec, "checks") {
		settings.Checks = append(settings.Checks, check.Text)
	}
	settings.Forge.Kind = yamltree.StringOf(spec.Get("forge").Get("kind"))
	settings.Forge.URL = yamltree.StringOf(spec.Get("forge").Get("url"))
	return settings
}

// Owner returns the submodule that has a path, or "".
func (f Followed) Owner(name string) string {
	for _, dir := range f {
		if isInside(name, dir) {
			return dir
		}
	}
	return ""
}

// boundary limits what a Repository can see. The zero value hides nothing.
type boundary struct {
	hidden Followed
	only   []string // a followed submodule, and then the files that it may read outside
}

// Without returns a fork that cannot see the followed submodules.
func (r *Repository) Without(followed Followed) *Repository {
	return &Repository{contents: r.contents, boundary: boundary{hidden: followed}}
}

// Only returns a fork that can see nothing but one followed submodule, and some files.
func (r *Repository) Only(submodule string, files ...string) *Repository {
	return &Repository{contents: r.contents, boundary: boundary{only: append([]string{submodule}, files...)}}
}

// check returns a *PathError if a path is out of sight.
func (b boundary) check(name string) error {
	if b.hidden.Owner(name) != "" {
		return &PathError{Message: "is in a submodule of spec.follow, which only its own project can read"}
	}
	leadsTo := func(visible string) bool { return isInside(visible, name) }
	if b.only != nil && !isInside(name, b.only[0]) && !slices.ContainsFunc(b.only, leadsTo) {
		return &PathError{Message: "points outside the application's repository: copy what you need into it"}
	}
	return nil
}

// checkNested refuses the submodules of a followed one. The servers' credentials would let it read any repository.
func (b boundary) checkNested(dir filetree.Entry) error {
	if b.only == nil || dir.Submodule == "" || !strings.HasPrefix(dir.Path, b.only[0]+"/") {
		return nil
	}
	const text = "needs the submodule %s, but a followed repository cannot use submodules of its own: " +
		"commit those files, or list the submodule in .dockerignore"
	return &PathError{Message: fmt.Sprintf(text, display.Printable(dir.Path))}
}

func (b boundary) filter(entries []filetree.Entry) []filetree.Entry {
	isHidden := func(e filetree.Entry) bool { return b.check(e.Path) != nil }
	if !slices.ContainsFunc(entries, isHidden) {
		return entries
	}
	return slices.DeleteFunc(slices.Clone(entries), isHidden)
}
