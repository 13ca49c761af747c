package load

// expandProjects returns the expansion of the Compose files. It needs those of Flux and Argo CD, because a file that
// one of their applications takes over is not a project.
func (p *pass) expandProjects(ctx context.Context) (*expansion, error) {
	claimed := p.claimed()
	isClaimed := func(name string) bool { return claimed[p.scope.Repository.DisplayPath(name)] }
	mains := slices.DeleteFunc(slices.Clone(p.composeFiles), isClaimed)
	e := &expansion{}
	if len(mains) == 0 {
		return e, nil
	}
	apps, files, err := p.compose.Applications(ctx, &p.scope, mains)
	if err != nil {
		return nil, err
	}
	if err := p.buildAll(ctx, e, apps); err != nil {
		return nil, err
	}
	for i, m := range p.files {
		name := path.Join(p.prefix, p.listing.Files[i].Path)
		if m == nil || claimed[name] {
			continue
		}
		isTaken, err := files.Takes(ctx, p.listing.Files[i], m)
		if err != nil {
			return nil, err
		}
		if isTaken {
			e.taken = append(e.taken, name)
		}
	}
	files.Clean(p.listing)
	e.used, e.notes = files.Used, files.Notes
	return e, nil
}
