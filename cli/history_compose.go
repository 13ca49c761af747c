package cli

import (
	"slices"

	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/plan"
)

// projectOf returns the objects of the Compose project that generates o, or nil. o may be nil.
func projectOf(o *load.Object, all []load.Object) (project []load.Object) {
	if o == nil || !o.IsFromCompose() {
		return nil
	}
	for _, other := range all {
		if other.IsFromCompose() && other.Application == o.Application {
			project = append(project, other)
		}
	}
	return project
}

// diffVersions compares two versions of an object. One that stands for a part of a Compose project also changes with
// the objects that support it, as in a plan.
func diffVersions(before, after *objectVersion) (d ObjectDifference, differs bool) {
	d, differs = diffObject(before.object, after.object, projectsOf(before.project, after.project))
	if before.project == nil || after.project == nil {
		return d, differs
	}
	part := composeview.PartOf(after.object.Object)
	if !part.IsMain(d.Kind) {
		return d, differs
	}
	differences, _ := diffObjects(before.project, after.project)
	var changes []plan.ObjectChange
	for _, other := range differences {
		changes = append(changes, other.ObjectChange)
	}
	changes = plan.Fold(changes)
	i := slices.IndexFunc(changes, func(c plan.ObjectChange) bool { return c.Compose.Part == *part })
	if i < 0 {
		return d, false
	}
	d.Action, d.Compose = plan.Update, &plan.ComposeChange{Part: *part, Fields: changes[i].Fields}
	return d, true
}
