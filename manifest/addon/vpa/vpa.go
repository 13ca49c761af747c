// Package vpa checks VerticalPodAutoscalers against their workloads. Package vpaapi has the kind. Start at Decline.
package vpa

import (
	"fmt"
	"slices"

	autoscalingv2 "k8s.io/api/autoscaling/v2"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/vpaapi"
	"github.com/mainstay-cluster/mainstay/manifest"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
)

const verticalTargetField = "spec.targetRef.name"

// Decline checks each VerticalPodAutoscaler against its workload and the other autoscalers. If the repository has the
// kind's CustomResourceDefinition, an autoscaler with problems becomes a custom resource, and its problems are notes.
func Decline(c *manifest.Compilation) {
	if !slices.ContainsFunc(c.All, isVerticalAutoscaler) {
		return
	}
	checker := newVerticalChecker(c)
	for i, d := range c.All {
		if !isVerticalAutoscaler(d) {
			continue
		}
		found := checker.check(d)
		if len(found) == 0 || !c.Defined[d.Kind.GroupKind()] || d.AsCustom() == nil {
			c.Reject(found...)
			continue
		}
		c.All[i].Declaration = d.AsCustom()
		for _, p := range found {
			c.Note(decode.OnlyStored(p))
		}
	}
}

func isVerticalAutoscaler(d decode.Located) bool {
	_, ok := d.Object.(*vpaapi.VerticalPodAutoscaler)
	return ok
}

// verticalChecker holds workloads and their autoscalers, by the identity of the workload.
type verticalChecker struct {
	unparsed   *decode.Unparsed
	workloads  map[decode.Identity]decode.Located
	horizontal map[decode.Identity][]decode.Located
	vertical   map[decode.Identity]decode.Located // the first one that changes Pods
}

func newVerticalChecker(tree *manifest.Compilation) *verticalChecker {
	c := &verticalChecker{
		unparsed:   &tree.Unparsed,
		workloads:  map[decode.Identity]decode.Located{},
		horizontal: map[decode.Identity][]decode.Located{},
		vertical:   map[decode.Identity]decode.Located{},
	}
	for _, d := range tree.All {
		if id, ok := manifest.ScaleTarget(d); ok {
			c.horizontal[id] = append(c.horizontal[id], d)
		} else if d.Kind.Workload != nil {
			c.workloads[d.ID] = d
		}
	}
	return c
}

func (c *verticalChecker) check(d decode.Located) []object.Problem {
	a := d.Object.(*vpaapi.VerticalPodAutoscaler)
	id := decode.Identity{Kind: a.Spec.TargetRef.Kind, Namespace: d.ID.Namespace, Name: a.Spec.TargetRef.Name}
	target, declared := c.workloads[id]
	if !declared && c.unparsed.MayDeclare(id.Kind, id.Name) {
		return nil
	}
	if !declared {
		const text = "%s %s is not declared in the repository: add it, or correct the name"
		p := d.FieldProblem(object.CodeUndeclaredReference, verticalTargetField, text, id.Kind, id.String())
		return []object.Problem{manifest.Undeclared(id, p)}
	}
	problems := checkContainerPolicies(d, target)
	if a.Mode() == vpaapi.ModeOff {
		return problems
	}
	for _, horizontal := range c.horizontal[id] {
		problems = append(problems, checkCompetition(d, horizontal, target)...)
	}
	if other, taken := c.vertical[id]; taken && other.ID != d.ID {
		const text = `%s is also resized by %s at %s: merge the two, or set updateMode: "Off" in one`
		problems = append(problems, d.FieldProblem(object.CodeConflict, verticalTargetField, text,
			target.Name(), other.Name(), other.Location()))
	}
	if len(problems) == 0 {
		c.vertical[id] = d
	}
	return problems
}

// checkContainerPolicies reports the policies that would have no effect, because the workload lacks their container.
func checkContainerPolicies(d, target decode.Located) (problems []object.Problem) {
	spec, _ := object.PodSpec(target.Object)
	for i, p := range d.Object.(*vpaapi.VerticalPodAutoscaler).Spec.ResourcePolicy.ContainerPolicies {
		isNamed := func(c corev1.Container) bool { return c.Name == p.ContainerName }
		if p.ContainerName == vpaapi.AnyContainer || p.Mode == vpaapi.ModeOff ||
			slices.ContainsFunc(spec.Containers, isNamed) {
			continue
		}
		text := "%s (%s) has no container %q: correct the name, or remove this policy"
		if slices.ContainsFunc(spec.InitContainers, isNamed) {
			text = "%s (%s) has %q among its initContainers, which are not scaled: remove this policy"
		}
		field := fmt.Sprintf("spec.resourcePolicy.containerPolicies[%d].containerName", i)
		problems = append(problems, d.FieldProblem(object.CodeInvalidReference, field, text,
			target.Name(), target.Location(), display.Shorten(p.ContainerName)))
	}
	return problems
}

// checkCompetition reports the resources for which a HorizontalPodAutoscaler adds Pods, while d makes them larger.
func checkCompetition(d, horizontal, target decode.Located) (problems []object.Problem) {
	a := d.Object.(*vpaapi.VerticalPodAutoscaler)
	spec, _ := object.PodSpec(target.Object)
	for _, m := range horizontal.Object.(*autoscalingv2.HorizontalPodAutoscaler).Spec.Metrics {
		name, measured := object.MetricResource(&m)
		competes := func(c corev1.Container) bool {
			return (measured == "" || measured == c.Name) && a.PolicyFor(c.Name).Controls(name)
		}
		if name != "" && slices.ContainsFunc(spec.Containers, competes) {
			const text = "%s at %s also scales %s by its %s, so the two would work against each other: " +
				`list only the other resource in controlledResources, or set updateMode: "Off"`
			problems = append(problems, d.FieldProblem(object.CodeConflict, verticalTargetField, text,
				horizontal.Name(), horizontal.Location(), target.Name(), name))
		}
	}
	return problems
}
