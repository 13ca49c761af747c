package resolve

import (
	"maps"
	"slices"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
)

// applyRestarts annotates the workloads that are named in spec.restarts and spec.runs. Other entries get a note.
func applyRestarts(all []decode.Located) (notes []object.Problem) {
	restart := func(d *decode.Declaration, at string) *decode.Declaration {
		return d.WithPodAnnotation(object.RestartedAtAnnotation, at)
	}
	run := func(d *decode.Declaration, at string) *decode.Declaration {
		return d.WithAnnotation(object.RunRequestedAnnotation, at)
	}
	for settings, cluster := range manifest.OfType[*object.Cluster](all) {
		notes = append(notes, applyTimes(all, settings, "spec.restarts", cluster.Spec.Restarts, restart)...)
		notes = append(notes, applyTimes(all, settings, "spec.runs", cluster.Spec.Runs, run)...)
	}
	return notes
}

// applyTimes gives each workload its entry in a field of the settings.
func applyTimes(
	all []decode.Located, settings decode.Located, field string, times map[string]string,
	annotate func(d *decode.Declaration, at string) *decode.Declaration,
) (notes []object.Problem) {
	if len(times) == 0 {
		return nil
	}
	unused := maps.Clone(times)
	for i, d := range all {
		key := object.RestartKey(d.Kind.Kind, d.ID.Namespace, d.ID.Name)
		runsPods := d.Kind.Workload != nil || d.Kind.Kind == "Pod"
		if times[key] == "" || !runsPods {
			continue
		}
		changed := annotate(d.Declaration, times[key])
		if d.MadeOf == nil {
			changed.MadeOf = []string{d.Path}
		}
		changed.MadeOf = append(slices.Clip(changed.MadeOf), settings.Path)
		all[i].Declaration = changed
		delete(unused, key)
	}
	for _, key := range slices.Sorted(maps.Keys(unused)) {
		const text = "names no workload: remove the line"
		notes = append(notes, settings.RawFieldProblem(object.CodeNoEffect, field+"["+key+"]", text))
	}
	return notes
}
