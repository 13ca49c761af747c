package simulate

import (
	"fmt"
	"slices"
	"strings"
	"time"

	appsv1 "k8s.io/api/apps/v1"

	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/internal/object/listening"
	"github.com/mainstay-cluster/mainstay/internal/object/overlap"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/internal/trailer"
	"github.com/mainstay-cluster/mainstay/internal/wording"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/plan/effect"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// overlapNotes says what would let the old Pods of the replaced workloads stay until the new ones work.
func overlapNotes(before, after state.Reader, workloads []effect.Workload, now time.Time) (notes []object.Problem) {
	for _, w := range workloads {
		key := state.Key{Namespace: w.Namespace, Name: w.Name}
		d, exists := state.Get[*appsv1.Deployment](after, key)
		if w.Kind != "Deployment" || w.Replaced == 0 || !exists {
			continue
		}
		if w.Gap != nil {
			notes = append(notes, sharingNotes(after, d)...)
		}
		// A server that may speak something else than HTTP gets another note.
		own := []object.Subject{object.SubjectOf(d)}
		if port := uncheckedPort(before, d); port != 0 && len(health.UncheckedServers(before, after, own, now)) == 0 {
			const format = "%s has no healthcheck, so it counts as working once it listens: add one, such as %s"
			notes = append(notes, noteAt(after, d, format, wording.Name(d).Short(), overlap.HealthcheckLine(port)))
		}
	}
	return withoutRepeats(notes) // production and staging share their Compose file
}

func withoutRepeats(notes []object.Problem) (unique []object.Problem) {
	seen := map[object.Problem]bool{}
	for _, note := range notes {
		if !seen[note] {
			unique = append(unique, note)
		}
		seen[note] = true
	}
	return unique
}

// sharingNotes returns the reasons for stopping first that only a node can find. The loader notes all others.
func sharingNotes(r state.Reader, d *appsv1.Deployment) (notes []object.Problem) {
	name := wording.Name(d).Short()
	for _, claim := range volumes.ExclusiveClaims(r, d.Namespace, &d.Spec.Template.Spec) {
		isOfImage := strings.HasSuffix(claim.Name, composeview.ImageClaimSuffix) && overlap.IsPreferred(d)
		paths := volumes.ImagePaths(r, state.KeyOf(claim)) // nil if unknown
		switch database := claim.Annotations[overlap.DatabaseAnnotation]; {
		case database != "":
			const format = "%s stops first although %s is declared shared, because %s: remove that setting"
			notes = append(notes, noteAt(r, claim, format, name, wording.Name(claim).Short(), database))
		case isOfImage && paths != nil && len(paths) == 0:
			const format = "%s stops first because it still has %s, which keeps the files of an earlier VOLUME: " +
				"if you no longer need those, commit the line %q, and restart the service"
			line := trailer.For(tables.Cluster(r)).Line(plan.DeleteVolume, state.KeyOf(claim).String())
			notes = append(notes, noteAt(r, d, format, name, wording.Name(claim).Short(), line))
		case isOfImage:
			const format = "%s stops first because its image has a VOLUME: " +
				"if that has only ordinary files, and no database, keep them on a named volume with %s"
			notes = append(notes, noteAt(r, d, format, name, overlap.SharedLine))
		}
	}
	return notes
}

// uncheckedPort returns a port of the team's own server if it has no healthcheck and gets none, or else 0.
func uncheckedPort(running state.Reader, d *appsv1.Deployment) int32 {
	template := &d.Spec.Template
	for c := range podspec.Containers(&template.Spec) {
		options, _ := dockeropts.ContainerOptionsOf(template.Annotations, c.Name) // the loader has validated them
		if isDisabled := options.HealthCheck == nil; isDisabled || c.ReadinessProbe != nil {
			return 0
		}
	}
	if !overlap.IsPreferred(d) && !slices.ContainsFunc(object.PodImages(&template.Spec), object.IsBuiltImage) {
		return 0
	}
	for pod := range tables.PodsOf(running, d) {
		if ports, _ := listening.ReachablePorts(pod); len(ports) > 0 && listening.LacksHealthcheck(pod) {
			return slices.Min(ports)
		}
	}
	return 0
}

// noteAt returns a recommendation at the line that declares an object.
func noteAt(r state.Reader, obj object.Object, format string, args ...any) object.Problem {
	note := object.Problem{Code: object.CodeRecommendation, Message: fmt.Sprintf(format, args...)}
	if source := tables.SourceOf(r, obj); source != nil {
		note.Path, note.Line = source.Spec.Path, source.Spec.Line
	}
	return note
}
