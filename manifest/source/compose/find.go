package compose

import (
	"context"
	"path"
	"slices"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/filetree"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/source/compose/project"
)

// Find returns the path in the repository of each project's main file, and removes these from listing.Files. A
// directory has those that choices name, or else one: with a default name, or the one that its .env names.
func Find(
	ctx context.Context, r *source.Repository, listing *source.Listing, choices []object.ComposeProjectSpec,
) ([]string, error) {
	var names []string
	for _, e := range slices.Concat(listing.Files, listing.FileLinks) {
		names = append(names, path.Join(r.Subdir(), e.Path))
	}
	mains, err := findByName(ctx, r, listing)
	if err != nil {
		return nil, err
	}
	isChosen := map[string]bool{}
	for _, choice := range choices {
		if name := project.MainFile(r, choice); name != "" {
			mains[path.Dir(name)], isChosen[name] = name, true
			names = append(names, name) // the listing lacks it if it is ignored or missing
		}
	}
	var files []string
	isFound := map[string]bool{}
	for _, name := range names {
		dir := path.Dir(name)
		if _, isKnown := mains[dir]; !isKnown {
			if mains[dir], err = project.ListedFile(ctx, r.Fork(), dir); err != nil {
				return nil, err
			}
		}
		if (mains[dir] == name || isChosen[name]) && !isFound[name] {
			files, isFound[name] = append(files, name), true
		}
	}
	isMain := func(e filetree.Entry) bool { return isFound[path.Join(r.Subdir(), e.Path)] }
	listing.Files = slices.DeleteFunc(listing.Files, isMain)
	return files, nil
}

// findByName returns the main files with default names, by directory. All paths are in the repository. A file that is
// empty or a manifest is not a main file, whatever its name.
func findByName(ctx context.Context, r *source.Repository, listing *source.Listing) (map[string]string, error) {
	rank := func(name string) int { return slices.Index(project.FileNames, path.Base(name)) }
	mains := map[string]string{}
	for _, e := range slices.Concat(listing.Files, listing.FileLinks) {
		if rank(e.Path) < 0 {
			continue
		}
		name := path.Join(r.Subdir(), e.Path)
		if other, has := mains[path.Dir(name)]; has && rank(other) < rank(name) {
			continue
		}
		c, err := contentOf(ctx, r, e)
		if err != nil {
			return nil, err
		}
		if c != noContent && c < versionContent {
			mains[path.Dir(name)] = name
		}
	}
	return mains, nil
}
