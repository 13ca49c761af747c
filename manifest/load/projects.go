package load

import (
	"cmp"
	"context"
	"path"
	"slices"
)

// expandProjects sets p.projects. It needs the expansions of Flux and Argo CD, because a file that one of their
// applications takes over is not a project.
func (p *pass) expandProjects(ctx context.Context) error {
	e := &expansion{}
	p.projects = e
	claimed := p.claimed()
	isClaimed := func(name string) bool { return claimed[p.scope.Repository.DisplayPath(name)] }
	mains := slices.DeleteFunc(slices.Clone(p.composeFiles), isClaimed)
	if len(mains) == 0 {
		return nil
	}
	apps, files, err := p.compose.Applications(ctx, &p.scope, mains, p.middlewares)
	if err != nil {
		return err
	}
	e.applications = make([]*builtApplication, len(apps))
	errs := make([]error, len(apps))
	inParallel(len(apps), cap(p.slots), func(i int) {
		e.applications[i] = &builtApplication{Application: apps[i]}
		errs[i] = p.build(ctx, nil, e.applications[i])
	})
	if err := cmp.Or(errs...); err != nil {
		return err
	}
	for i, m := range p.files {
		name := path.Join(p.prefix, p.listing.Files[i].Path)
		if m == nil || claimed[name] {
			continue
		}
		isTaken, err := files.Takes(ctx, p.listing.Files[i], m.Count(), len(m.Problems))
		if err != nil {
			return err
		}
		if isTaken {
			e.taken = append(e.taken, name)
		}
	}
	files.Clean(p.listing)
	e.used, e.notes = files.Used, files.Notes
	return nil
}
