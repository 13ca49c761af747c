package source

import (
	"context"
	"errors"
	"path"
	"regexp"
	"slices"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/filetree"
)

// ChartFile marks a directory as a Helm chart.
const ChartFile = "Chart.yaml"

// hasMetadata matches a manifest. A chart's file has no such field.
var hasMetadata = regexp.MustCompile(`(?m)^metadata:|"metadata"`)

// TakeCharts fills in l.Charts, and removes the files of these charts, which are not manifests.
// Below a kustomization, a chart counts only if the kustomization refers to it.
func (l *Listing) TakeCharts(ctx context.Context, r *Repository) error {
	kustomized, charts := map[string]bool{}, map[string]bool{}
	for _, e := range l.Kustomizations {
		kustomized[path.Dir(e.Path)] = IsManifest(e.Path)
	}
	var found []filetree.Entry
	for _, e := range l.Files {
		if path.Base(e.Path) != ChartFile || IsBelow(e.Path, kustomized) {
			continue
		}
		file := e
		file.Path = path.Join(r.subdir, e.Path)
		text, err := r.Fork().Read(ctx, file)
		if _, isLarge := errors.AsType[*PathError](err); err != nil && !isLarge {
			return err
		}
		if err == nil && !hasMetadata.Match(text) {
			charts[path.Dir(e.Path)] = true
			found = append(found, e)
		}
	}
	if len(found) == 0 {
		return nil
	}
	isSubchart := func(e filetree.Entry) bool { return e.Path != ChartFile && IsBelow(path.Dir(e.Path), charts) }
	l.Charts = slices.DeleteFunc(found, isSubchart)
	inChart := func(name string) bool { return name != ClusterFile && IsBelow(name, charts) }
	l.Files = slices.DeleteFunc(l.Files, func(e filetree.Entry) bool { return inChart(e.Path) })
	l.Kustomizations = slices.DeleteFunc(l.Kustomizations, func(e filetree.Entry) bool { return inChart(e.Path) })
	l.Skipped = slices.DeleteFunc(l.Skipped, inChart)
	return nil
}

// IsBelow reports whether a path is in one of dirs, at any depth. The root is ".".
func IsBelow(name string, dirs map[string]bool) bool {
	for name != "." {
		name = path.Dir(name)
		if dirs[name] {
			return true
		}
	}
	return false
}

// unusedChartNotes returns a note for each chart that no unit uses.
func (l *Listing) unusedChartNotes(prefix string) (notes []object.Problem) {
	const text = "is a Helm chart that nothing installs: declare a HelmRelease for it, or list it in .mainstayignore"
	for _, e := range l.UnusedCharts[:min(len(l.UnusedCharts), MaxSkippedNotes)] {
		notes = append(notes, object.Problem{Code: object.CodeSkipped, Path: path.Join(prefix, e.Path), Message: text})
	}
	return notes
}
