package compose

import (
	"context"
	"encoding/json"

	"github.com/mainstay-cluster/mainstay/manifest/skip"
	"github.com/mainstay-cluster/mainstay/manifest/source/compose/convert"
)

// maxRounds limits how often projects are rendered with what they need from each other. Each round resolves one level
// of a chain of middlewares. A reference that is still open then is refused.
const maxRounds = 8

// variant is a project's main file, with what it needs from other projects.
type variant struct {
	file    string
	imports convert.Imports
}

// id returns a text that differs for each variant.
func (v variant) id() string {
	imports, _ := json.Marshal(v.imports) // it has only texts and numbers
	return v.file + " " + string(imports)
}

// connect replaces the projects that use the middlewares or services of others, and those that provide them.
func (t *treeRenderer) connect(ctx context.Context, projects []*Project, middlewares []string) error {
	for range maxRounds {
		exports := make([]convert.Exports, len(projects))
		for i, p := range projects {
			if skip.Project(p.application, t.scope.Cluster) == nil {
				exports[i] = p.exports
			}
		}
		var stale []variant
		var indexes []int
		for i, imports := range convert.Connect(exports, middlewares) {
			if v := (variant{projects[i].file, imports}); v.id() != projects[i].id {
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
