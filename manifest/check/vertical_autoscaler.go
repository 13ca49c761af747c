package check

import (
	"fmt"
	"slices"

	autoscalingv2 "k8s.io/api/autoscaling/v2"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
)

const verticalTargetField = "spec.targetRef.name"

// checkVerticalAutoscalers checks each VerticalPodAutoscaler against its workload and the other autoscalers, and
// returns the problems. If the repository has the kind's CustomResourceDefinition, an autoscaler with problems becomes
// a custom resource in all instead, and its problems are notes.
func checkVerticalAutoscalers(all []decode.Located, unparsed *decode.Unparsed) (problems, notes []object.Problem) {
	if !slices.ContainsFunc(all, isVerticalAutoscaler) {
		return nil, nil
	}
	c := newVerticalChecker(all, unparsed)
	for i, d := range all {
		if !isVerticalAutoscaler(d) {
			continue
		}
		found := c.check(d)
		if len(found) == 0 || !c.isDefined || d.AsCustom() == nil {
			problems = append(problems, found...)
			continue
		}
		all[i].Declaration = d.AsCustom()
		for _, p := range found {
			p.Message += "; until then, the object is only stored"
			notes = append(notes, p)
		}
	}
	return problems, notes
}

func isVerticalAutoscaler(d decode.Located) bool {
	_, ok := d.Object.(*object.VerticalPodAutoscaler)
	return ok
}

// verticalChecker holds workloads and their autoscalers, by the identity of the workload.
type verticalChecker struct {
	unparsed   *decode.Unparsed
	isDefined  bool // the repository has the CustomResourceDefinition
	workloads  map[decode.Identity]decode.Located
	horizontal map[decode.Identity][]decode.Located
	vertical   map[decode.Identity]decode.Located // the first one that changes Pods
}

func newVerticalChecker(all []decode.Located, unparsed *decode.Unparsed) *verticalChecker {
	c := &verticalChecker{
		unparsed:   unparsed,
		workloads:  map[decode.Identity]decode.Located{},
		horizontal: map[decode.Identity][]decode.Located{},
		vertical:   map[decode.Identity]decode.Located{},
	}
	definition := object.KindFor[*object.VerticalPodAutoscaler]().GroupResource().String()
	for _, d := range all {
		if id, ok := scaleTarget(d); ok {
			c.horizontal[id] = append(c.horizontal[id], d)
		} else if d.Kind.Workload != nil {
			c.workloads[d.ID] = d
		} else if _, ok := d.Object.(*object.Definition); ok && d.ID.Name == definition {
			c.isDefined = true
		}
	}
	return c
}

func (c *verticalChecker) check(d decode.Located) []object.Problem {
	a := d.Object.(*object.VerticalPodAutoscaler)
	id := decode.Identity{Kind: a.Spec.TargetRef.Kind, Namespace: d.ID.Namespace, Name: a.Spec.TargetRef.Name}
	target, declared := c.workloads[id]
	if !declared && c.unparsed.MayDeclare(id.Kind, id.Name) {
		return nil
	}
	if !declared {
		const text = "%s %s is not declared in the repository: add it, or correct the name"
		p := d.FieldProblem(object.CodeUndeclaredReference, verticalTargetField, text, id.Kind, id.String())
		p.Subject = id.Kind + " " + id.String()
		return []object.Problem{p}
	}
	problems := checkContainerPolicies(d, target)
	if a.Mode() == object.ModeOff {
		return problems
	}
	for _, horizontal := range c.horizontal[id] {
		problems = append(problems, checkCompetition(d, horizontal, target)...)
	}
	if other, taken := c.vertical[id]; taken && other.ID != d.ID {
		const text = `%s is also resized by %s at %s: merge the two, or set updateMode: "Off" in one`
		problems = append(problems, d.FieldProblem(object.CodeConflict, verticalTargetField, text,
			target.Title(), other.Title(), other.Location()))
	}
	if len(problems) == 0 {
		c.vertical[id] = d
	}
	return problems
}

// checkContainerPolicies reports the policies that would have no effect, because the workload lacks their container.
func checkContainerPolicies(d, target decode.Located) (problems []object.Problem) {
	spec, _ := object.PodSpec(target.Object)
	for i, p := range d.Object.(*object.VerticalPodAutoscaler).Spec.ResourcePolicy.ContainerPolicies {
		isNamed := func(c corev1.Container) bool { return c.Name == p.ContainerName }
		if p.ContainerName == object.AnyContainer || p.Mode == object.ModeOff ||
			slices.ContainsFunc(spec.Containers, isNamed) {
			continue
		}
		text := "%s (%s) has no container %q: correct the name, or remove this policy"
		if slices.ContainsFunc(spec.InitContainers, isNamed) {
			text = "%s (%s) has %q among its initContainers, which are not scaled: remove this policy"
		}
		field := fmt.Sprintf("spec.resourcePolicy.containerPolicies[%d].containerName", i)
		problems = append(problems, d.FieldProblem(object.CodeInvalidReference, field, text,
			target.Title(), target.Location(), object.Shorten(p.ContainerName)))
	}
	return problems
}

// checkCompetition reports the resources for which a HorizontalPodAutoscaler adds Pods, while d makes them larger.
func checkCompetition(d, horizontal, target decode.Located) (problems []object.Problem) {
	a := d.Object.(*object.VerticalPodAutoscaler)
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
				horizontal.Title(), horizontal.Location(), target.Title(), name))
		}
	}
	return problems
}
