package load

import (
	"context"
	"path"
	"slices"

	"github.com/mainstay-cluster/mainstay/manifest"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
	"github.com/mainstay-cluster/mainstay/manifest/skip"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/source/compose"
)

// projects are the Compose projects of a tree.
type projects struct {
	rendered []manifest.Rendered
	used     []Entry
}

// readProjects renders the projects that have these main files. It runs after the applications of Flux and Argo CD,
// because a file that one of them takes over is not a project.
func (p *pass) readProjects(ctx context.Context, files []string) error {
	claimed := p.claimed()
	files = slices.DeleteFunc(files, func(name string) bool { return claimed[p.scope.Repository.DisplayPath(name)] })
	all, err := p.compose.Projects(ctx, &p.scope, files)
	if err != nil || len(all) == 0 {
		return err
	}
	var units []source.Unit
	for _, project := range all {
		app := project.Application
		p.projects.used = append(p.projects.used, project.Used...)
		if app.Skipped = skip.Project(app, p.scope.Cluster); app.Skipped == nil {
			units = append(units, project)
		} else {
			p.addProject(app, &decode.Manifest{Findings: []source.Finding{{Note: *app.Skipped}}})
		}
	}
	compose.CheckNames(all)
	rendered, err := p.renderUnits(ctx, source.ID{}, units)
	if err != nil {
		return err
	}
	for i, unit := range rendered {
		p.addProject(units[i].(*compose.Project).Application, unit.Manifest)
	}
	return p.dropProjectFiles(ctx, compose.FilesOf(p.scope.Repository, all), claimed)
}

func (p *pass) addProject(app *source.Application, m *decode.Manifest) {
	p.projects.rendered = append(p.projects.rendered, manifest.Rendered{Manifest: m, Application: app})
}

// dropProjectFiles removes the files that belong to projects from the manifests.
func (p *pass) dropProjectFiles(ctx context.Context, files *compose.Files, claimed map[string]bool) error {
	entries, manifests := p.listing.Files, p.files
	p.listing.Files, p.files = nil, nil
	for i, m := range manifests {
		isTaken := false
		if m != nil && !claimed[path.Join(p.prefix, entries[i].Path)] {
			var err error
			if isTaken, err = files.Takes(ctx, entries[i], decodedAs(m)); err != nil {
				return err
			}
		}
		if !isTaken {
			p.listing.Files, p.files = append(p.listing.Files, entries[i]), append(p.files, m)
		}
	}
	files.Clean(p.listing)
	p.addProject(nil, &decode.Manifest{Findings: files.Notes})
	if len(p.expansions) == 0 && len(p.rootUnits) == 0 || len(p.problems) > 0 {
		return nil
	}
	return p.expandAll(ctx) // it may have seen the objects of these files
}

func decodedAs(m *decode.Manifest) compose.Decoded {
	switch {
	case len(m.Problems) > 0:
		return compose.Invalid
	case m.Count() > 0:
		return compose.Objects
	}
	return compose.Empty
}

// addTo adds the projects to a tree.
func (p projects) addTo(t *manifest.Decoded) {
	for _, r := range p.rendered {
		if t.Rendered = append(t.Rendered, r); r.Application != nil {
			t.Applications = append(t.Applications, r.Application)
		}
	}
}

// decrypted returns the projects with the real values. Nothing in a project transforms an encrypted value, so filling
// in the placeholders is enough.
func (p projects) decrypted(d *decryption) projects {
	p.rendered = slices.Clone(p.rendered)
	for i, r := range p.rendered {
		p.rendered[i].Manifest = d.decrypt(r.Manifest)
	}
	return p
}
