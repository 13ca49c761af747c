package check

import (
	"fmt"
	"maps"
	"slices"
	"strconv"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/manifest"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
)

// generatedLabels are the labels that controllers add to Pods.
var generatedLabels = []string{
	appsv1.StatefulSetPodNameLabel, appsv1.PodIndexLabel,
	appsv1.ControllerRevisionHashLabelKey, appsv1.DefaultDeploymentUniqueLabelKey,
	batchv1.JobNameLabel, batchv1.JobCompletionIndexAnnotation, "job-name",
}

// serviceNotes returns notes on Services that select no workload, or send to a port that their Pods do not declare.
func serviceNotes(c *manifest.Compilation) []object.Problem {
	if !c.Unparsed.IsEmpty() {
		return nil
	}
	var notes manifest.NoteGroups
	index := indexTemplates(c)
	for d, svc := range manifest.OfType[*corev1.Service](c.All) {
		selector := withoutGeneratedLabels(svc.Spec.Selector)
		isUnknown := encrypts(d, "selector", "ports") || index.hasEncryptedLabels[svc.Namespace]
		if len(selector) == 0 || svc.Spec.Type == corev1.ServiceTypeExternalName || isUnknown || d.IsFromCompose() {
			continue
		}
		if selected := index.selectedBy(svc.Namespace, selector); len(selected) > 0 {
			noteTargetPorts(&notes, d, selected)
			continue
		}
		notes.Add(d.Title(), func() object.Problem {
			const text = "matches no workload, so the Service gets no Pods%s"
			return d.FieldProblem(object.CodeSuspiciousValue, "spec.selector", text, index.nearest(svc, selector))
		})
	}
	return notes.Notes()
}

// withoutGeneratedLabels returns the selector itself if it has none of them.
func withoutGeneratedLabels(selector map[string]string) map[string]string {
	for _, key := range generatedLabels {
		if _, ok := selector[key]; ok {
			selector = maps.Clone(selector)
			delete(selector, key)
		}
	}
	return selector
}

// encrypts reports whether a value is encrypted at or below a field with one of the names. No note may depend on it.
func encrypts(d decode.Located, names ...string) bool {
	return slices.ContainsFunc(d.Encrypted, func(f object.EncryptedField) bool {
		return slices.ContainsFunc(names, func(name string) bool { return slices.Contains(f.Path, name) })
	})
}

// podTemplate is the template of a workload, or a bare Pod.
type podTemplate struct {
	*corev1.PodTemplateSpec
	owner decode.Located
}

type podLabel struct{ namespace, key, value string }

// templateIndex finds templates by label, so that no Service has to look at every workload.
type templateIndex struct {
	all                []*podTemplate
	byLabel            map[podLabel][]*podTemplate
	hasEncryptedLabels map[string]bool // by namespace
}

func indexTemplates(c *manifest.Compilation) *templateIndex {
	index := &templateIndex{byLabel: map[podLabel][]*podTemplate{}, hasEncryptedLabels: map[string]bool{}}
	for _, d := range c.All {
		template, _ := d.PodTemplate()
		if template == nil {
			continue
		}
		if encrypts(d, "labels") {
			index.hasEncryptedLabels[d.ID.Namespace] = true
		}
		t := &podTemplate{template, d}
		index.all = append(index.all, t)
		for key, value := range t.Labels {
			label := podLabel{d.ID.Namespace, key, value}
			index.byLabel[label] = append(index.byLabel[label], t)
		}
	}
	return index
}

func (index *templateIndex) selectedBy(namespace string, selector labels.Set) []*podTemplate {
	candidates := index.all
	for key, value := range selector {
		if found := index.byLabel[podLabel{namespace, key, value}]; len(found) <= len(candidates) {
			candidates = found
		}
	}
	return slices.DeleteFunc(slices.Clone(candidates), func(t *podTemplate) bool {
		return !labels.ValidatedSetSelector(selector).Matches(labels.Set(t.Labels))
	})
}

// nearest completes a note with the workload that a selector probably means. It returns "" if none is similar.
func (index *templateIndex) nearest(svc *corev1.Service, selector labels.Set) string {
	var best *podTemplate
	bestScore := 0
	for _, t := range index.all {
		if t.owner.ID.Namespace != svc.Namespace {
			continue
		}
		if score := t.similarity(svc.Name, selector); score > bestScore {
			best, bestScore = t, score
		}
	}
	if best == nil {
		return ""
	}
	var differences []string
	for _, key := range slices.Sorted(maps.Keys(selector)) {
		if value, ok := best.Labels[key]; !ok {
			differences = append(differences, "no label "+key)
		} else if value != selector[key] {
			differences = append(differences, key+"="+value)
		}
	}
	return fmt.Sprintf(": the nearest is %s, with %s", best.owner.Name(), display.FirstFew(differences))
}

// similarity counts the labels that a Service matches or nearly matches, and its name if that is the workload's.
func (t *podTemplate) similarity(service string, selector labels.Set) (score int) {
	for key, value := range selector {
		if display.Closest(value, []string{t.Labels[key]}) != "" {
			score++
		}
	}
	if t.owner.ID.Name == service {
		score++
	}
	return score
}

// noteTargetPorts notes the target ports that none of the selected Pods declares. Declaring a port is optional, so a
// number is suspicious only if every container declares ports, and the Service leaves one of these unused.
func noteTargetPorts(notes *manifest.NoteGroups, d decode.Located, selected []*podTemplate) {
	ports := d.Object.(*corev1.Service).Spec.Ports
	if !slices.ContainsFunc(ports, selected[0].lacks) { // this runs for all Services at each commit
		return
	}
	numbers, isComplete := map[intstr.IntOrString]int32{}, true
	for _, t := range selected {
		if encrypts(t.owner, "ports", "port") {
			return
		}
		for c := range podspec.Containers(&t.Spec) {
			maps.Copy(numbers, declaredPorts(c))
		}
		declaresNone := func(c corev1.Container) bool { return len(declaredPorts(&c)) == 0 }
		isComplete = isComplete && !slices.ContainsFunc(t.Spec.Containers, declaresNone)
	}
	isUsed := map[int32]bool{}
	for _, port := range ports {
		isUsed[numbers[port.TargetPort]] = true
	}
	var unused []string
	for _, number := range slices.Compact(slices.Sorted(maps.Values(numbers))) {
		if !isUsed[number] {
			unused = append(unused, strconv.Itoa(int(number)))
		}
	}
	for i, port := range ports {
		isSuspicious := port.TargetPort.Type == intstr.String || isComplete && len(unused) > 0
		if numbers[port.TargetPort] != 0 || !isSuspicious {
			continue
		}
		text := fmt.Sprintf("sends to port %s, which %s does not declare", &port.TargetPort, selected[0].owner.Name())
		if len(unused) > 0 {
			text += ": it has " + display.FirstFew(unused)
		}
		notes.AddField(object.CodeSuspiciousValue, d, fmt.Sprintf("spec.ports[%d].targetPort", i), text)
	}
}

// lacks reports whether no container lists the target of a port.
func (t *podTemplate) lacks(port corev1.ServicePort) bool {
	isTarget := func(p corev1.ContainerPort) bool {
		return port.TargetPort == intstr.FromString(p.Name) || port.TargetPort == intstr.FromInt32(p.ContainerPort)
	}
	for i := range t.Spec.Containers {
		if slices.ContainsFunc(t.Spec.Containers[i].Ports, isTarget) {
			return false
		}
	}
	return true
}

// declaredPorts returns the numbers of the ports that a container lists or is probed on, by name and by number.
func declaredPorts(c *corev1.Container) map[intstr.IntOrString]int32 {
	numbers := map[intstr.IntOrString]int32{}
	for _, port := range c.Ports {
		numbers[intstr.FromString(port.Name)] = port.ContainerPort
		numbers[intstr.FromInt32(port.ContainerPort)] = port.ContainerPort
	}
	for _, probe := range []*corev1.Probe{c.StartupProbe, c.ReadinessProbe, c.LivenessProbe} {
		if port := probedPort(probe); port != 0 {
			numbers[intstr.FromInt32(port)] = port
		}
	}
	return numbers
}

// probedPort returns the port number in a probe, or 0. The probe may be nil.
func probedPort(p *corev1.Probe) int32 {
	switch {
	case p == nil:
	case p.HTTPGet != nil:
		return p.HTTPGet.Port.IntVal
	case p.TCPSocket != nil:
		return p.TCPSocket.Port.IntVal
	case p.GRPC != nil:
		return p.GRPC.Port
	}
	return 0
}
