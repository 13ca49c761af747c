package setup

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/internal/object/overlap"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
	"github.com/mainstay-cluster/mainstay/manifest/source/compose/convert"
)

// overlapSteps proposes what lets the old container of a service stay until the new one works. It proposes healthchecks
// only for services that are built, because those change with each push.
func overlapSteps(objects []decode.Located, notes []object.Problem) (steps []string) {
	var stopFirst, unchecked []string
	for _, note := range notes {
		if service, ok := strings.CutPrefix(note.Subject, convert.StopsFirstPrefix); ok {
			stopFirst = append(stopFirst, service)
			// A step's second line is not wrapped, so that it can be copied.
			steps = append(steps, strings.Replace(note.Text(), " "+overlap.SharedLine, "\n"+overlap.SharedLine, 1))
		}
	}
	var port int32
	for _, o := range objects {
		d, ok := o.Object.(*appsv1.Deployment)
		if !ok || !isBuilt(d, objects) {
			continue
		}
		service := d.Labels[object.ComposeServiceLabel]
		couldOverlap := overlap.IsPreferred(d) || slices.Contains(stopFirst, service)
		if couldOverlap && lacksHealthcheck(d) {
			unchecked = append(unchecked, service)
			port = cmp.Or(port, firstPort(d))
		}
	}
	if len(unchecked) > 0 {
		steps = append(steps, healthcheckStep(unchecked, port))
	}
	return steps
}

// healthcheckStep has an example only if the port is known, which is 0 otherwise.
func healthcheckStep(services []string, port int32) string {
	const text = "Give %s a healthcheck, unless its image has one. Then a release that cannot start gets no requests."
	step := fmt.Sprintf(text, listNames(services))
	if port != 0 {
		step += " For example, if it serves HTTP and its image has curl:\n" + overlap.HealthcheckLine(port)
	}
	return step
}

func isBuilt(d *appsv1.Deployment, objects []decode.Located) bool {
	return slices.ContainsFunc(objects, func(o decode.Located) bool {
		build, ok := o.Object.(*object.ImageBuild)
		return ok && build.Namespace == d.Namespace && build.Name == d.Name
	})
}

// lacksHealthcheck is false for a service that has disabled it.
func lacksHealthcheck(d *appsv1.Deployment) bool {
	template := &d.Spec.Template
	return !slices.ContainsFunc(template.Spec.Containers, func(c corev1.Container) bool {
		options, _ := dockeropts.ContainerOptionsOf(template.Annotations, c.Name) // the loader has validated them
		return c.ReadinessProbe != nil || options.HealthCheck == nil
	})
}

func firstPort(d *appsv1.Deployment) int32 {
	for _, c := range d.Spec.Template.Spec.Containers {
		if len(c.Ports) > 0 {
			return c.Ports[0].ContainerPort
		}
	}
	return 0
}

func listNames(names []string) string {
	return display.ListSome(slices.Compact(slices.Sorted(slices.Values(names))), 3, ", ")
}
