package survey

import (
	"slices"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
	"github.com/mainstay-cluster/mainstay/manifest/resolve"
	"github.com/mainstay-cluster/mainstay/manifest/source"
)

// withCharts returns the tree with an application for each chart of a kustomization below --path, so that each gets a
// verdict. It assigns the survey's objects and the rejected ones to these applications.
func withCharts(t manifest.Decoded, survey *Survey, rejected []resolve.Rejected) manifest.Decoded {
	byRelease := map[string]*source.Application{}
	t.Applications, t.Rendered = slices.Clone(t.Applications), slices.Clip(t.Rendered)
	for _, r := range t.Rendered {
		for _, chart := range r.Charts {
			byRelease[chart.Releases[0].Namespace+"/"+chart.Releases[0].Name] = chart
			t.Applications = append(t.Applications, chart)
			t.Rendered = append(t.Rendered, manifest.Rendered{Manifest: shareOf(chart, r.Manifest), Application: chart})
		}
	}
	slices.SortStableFunc(t.Applications, func(a, b *source.Application) int { return a.ID.Compare(b.ID) })
	for i, d := range survey.Objects {
		if d.Application == nil {
			survey.Objects[i].Application = byRelease[d.Release]
		}
	}
	for i, r := range rejected {
		if r.Application == nil {
			rejected[i].Application = byRelease[r.Release]
		}
	}
	return t
}

// shareOf returns the notes and problems of a kustomization that decide the verdict on one of its charts. If nothing
// was built, that is the chart's own problems, or else all of them. Otherwise its objects' problems decide.
func shareOf(chart *source.Application, built *decode.Manifest) *decode.Manifest {
	if chart.Skipped != nil {
		return decode.Noted(source.NoteOf(*chart.Skipped))
	}
	if built.Count() > 0 {
		return &decode.Manifest{}
	}
	at := chart.Object.Place("")
	own := slices.DeleteFunc(slices.Clone(built.Problems), func(p object.Problem) bool {
		return p.Path != at.Path || p.Line != at.Line
	})
	if len(own) == 0 {
		own = built.Problems
	}
	return decode.Failed(own...)
}
