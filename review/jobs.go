package review

// reruns lists the Jobs that run again. A reviewer must see a migration without unfolding the changed objects.
func (r *Review) reruns(p *page) {
	var items []string
	for i := range r.Report.Objects {
		if c := &r.Report.Objects[i]; c.RunsAgain() {
			items = append(items, "- Job "+code(c.Namespace+"/"+c.Name)+" runs again")
		}
	}
	p.list("Jobs", items)
}
