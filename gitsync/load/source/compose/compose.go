// Package compose is the source for Compose projects. It finds them in a tree, lets package project read them and
// package convert turn them into objects, and maps the fields of these back to the Compose files. Start at Source.
package compose

import (
	"context"
	"path"
	"slices"

	"github.com/mainstay-cluster/mainstay/gitsync/load/filetree"
	"github.com/mainstay-cluster/mainstay/gitsync/load/source"
	"github.com/mainstay-cluster/mainstay/gitsync/load/source/compose/convert"
	"github.com/mainstay-cluster/mainstay/gitsync/load/source/compose/project"
	"github.com/mainstay-cluster/mainstay/gitsync/load/yamltree"
)

// Units returns a unit for each project, and removes their files from listing.
func Units(scope *source.Scope, listing *source.Listing) (units []source.Unit) {
	listing.Files = slices.DeleteFunc(listing.Files, func(e filetree.Entry) bool {
		if !slices.Contains(project.FileNames, path.Base(e.Path)) {
			return false
		}
		file := path.Join(scope.Repository.Subdir(), e.Path)
		units = append(units, &unit{&Origins{root: scope.Repository.DisplayPath(file)}, scope, file})
		return true
	})
	return units
}

type unit struct {
	*Origins
	scope *source.Scope
	file  string
}

func (u *unit) CacheKey() string           { return "" }
func (u *unit) Read(context.Context) error { return nil }

func (u *unit) Render(ctx context.Context, problems *yamltree.Problems, emit func(source.Document)) (source.Output, error) {
	p, err := project.Read(ctx, u.scope.Repository, u.file)
	if err != nil {
		return source.Output{}, err
	}
	result, err := convert.Convert(ctx, p, u.scope.Cluster)
	for _, o := range result.Objects {
		file, err := u.add(p, o)
		if err != nil {
			return source.Output{}, err
		}
		emit(source.Document{Value: file.Parse(file.Text, problems)[0], File: file, MadeOf: []string{u.file}})
	}
	return source.Output{Problems: result.Problems, Findings: result.Notes}, err
}
