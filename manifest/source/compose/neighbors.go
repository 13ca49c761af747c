package compose

import (
	"cmp"
	"context"
	"encoding/json"

	"github.com/mainstay-cluster/mainstay/manifest/skip"
	"github.com/mainstay-cluster/mainstay/manifest/source/compose/convert"
	"github.com/mainstay-cluster/mainstay/manifest/source/compose/project"
)

// maxRounds limits how often projects are rendered with what they need from each other. Each round resolves one level
// of a chain of middlewares. A reference that is still open then is refused.
const maxRounds = 8

// variant is a project's files and name, with what it needs from other projects.
type variant struct {
	choice  project.Choice
	imports convert.Imports
}

// id returns a text that differs for each variant.
func (v variant) id() string {
	text, _ := json.Marshal([]any{v.choice, v.imports}) // they have only texts and numbers
	return string(text)
}

// connect replaces the projects that use the middlewares or services of others, and those that provide them.
func (t *treeRenderer) connect(ctx context.Context, projects []*Project, middlewares []string) error {
	for range maxRounds {
		exports := make([]convert.Exports, len(projects))
		for i, p := range projects {
			if skip.Project(p.application, t.scope.Cluster) == nil && !p.application.IsFollowed() {
				exports[i] = p.exports
			}
		}
		var stale []variant
		var indexes []int
		for i, imports := range convert.Connect(exports, middlewares) {
			if projects[i].application.IsFollowed() { // it neither offers anything to others, nor uses theirs
				own := convert.Connect([]convert.Exports{projects[i].exports}, nil)[0]
				own.Traefik = cmp.Or(imports.Traefik, own.Traefik)
				imports = own
			}
			if v := (variant{projects[i].choice, imports}); v.id() != projects[i].id {
				stale, indexes = append(stale, v), append(indexes, i)
			}
		}
		rendered, err := t.renderAll(ctx, stale)
		if err != nil || len(stale) == 0 {
			return err
		}
		for i, p := range rendered {
			projects[indexes[i]] = p
		}
	}
	return nil
}
