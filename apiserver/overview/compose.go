package overview

import (
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/wording"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/plan/effect"
)

// completeService adds the details of a Compose service to its workload.
func completeService(o *Objects, w *Workload) {
	w.Images = nil
	for _, member := range composeview.MembersOf(w.obj, o.find) {
		w.Images = append(w.Images, member.Image)
		if member.Name != w.Name {
			w.With = append(w.With, member.Service)
		}
		w.Ports = append(w.Ports, composeview.PublishedPorts(member.Container)...)
	}
}

func isOnlyCompose(o *Objects) (hasServices bool) {
	for obj := range o.topLevel("") {
		if composeview.PartOf(obj) == nil {
			return false
		}
		hasServices = true
	}
	return hasServices
}

// countOf returns how much a workload adds to Counts. That of a Compose service also runs those that use its network.
func countOf(workload object.Object) int {
	spec, _ := object.PodSpec(workload)
	if spec == nil || composeview.PartOf(workload) == nil {
		return 1
	}
	return len(spec.InitContainers) + len(spec.Containers)
}

// isInternal reports whether a Service only gives a Compose service its name or its route, and has no problem of its
// own. The service's workload then says everything.
func (h *Health) isInternal(svc *corev1.Service) bool {
	if composeview.PartOf(svc) == nil || svc.Spec.Type == corev1.ServiceTypeLoadBalancer {
		return false
	}
	f, _ := h.Checks.Explain(health.RefOf(svc), h.Filter)
	return f.Root != health.RefOf(svc) || !f.State.IsFailing()
}

func withoutInternal(services []Service) []Service {
	return slices.DeleteFunc(slices.Clone(services), func(s Service) bool { return s.isInternal })
}

// bypassInternal connects hosts directly to the workloads behind internal Services.
func (p *Picture) bypassInternal(services []Service) {
	behind := map[string][]string{} // by the key of each internal Service
	for _, s := range services {
		if s.isInternal {
			behind[keyOf(s.Ref)] = []string{}
		}
	}
	p.Edges = slices.DeleteFunc(p.Edges, func(edge [2]string) bool {
		workloads, isInternal := behind[edge[0]]
		if isInternal {
			behind[edge[0]] = append(workloads, edge[1])
		}
		return isInternal
	})
	edges := [][2]string{}
	for _, edge := range p.Edges {
		ends, isInternal := behind[edge[1]]
		if !isInternal {
			ends = []string{edge[1]}
		}
		for _, end := range ends {
			edges = append(edges, [2]string{edge[0], end})
		}
	}
	p.Edges = edges
}

// composeServiceOf returns the Compose service that a visible Service belongs to, or "".
func composeServiceOf(o *Objects, ref health.Ref) string {
	if svc, ok := get[*corev1.Service](o, ref.Namespace, ref.Name); ok {
		return svc.Labels[object.ComposeServiceLabel]
	}
	return ""
}

// completeEvent names the service or volume that an Event is about, if the user may see its object.
func completeEvent(o *Objects, out *Event, e *corev1.Event) {
	kind, ok := object.ByName(out.Object.Kind)
	if !ok {
		return
	}
	obj := o.find(kind, out.Object.Namespace, out.Object.Name)
	out.Compose = composeview.NamedPart(obj)
	if obj == nil { // the Event outlives it
		out.Compose, out.Message = composeview.NamedPart(e), wording.For(e).Event(e.Reason, e.Message)
	}
	if pod, ok := obj.(*corev1.Pod); ok {
		out.Compose, out.Message = composeview.PartOf(pod), wording.For(pod).Event(e.Reason, e.Message)
	}
}

// foldCompose replaces the entries of the objects of Compose projects with one for each service, volume or network.
func (s *Section) foldCompose() {
	var changes []plan.ObjectChange
	more := map[string]int{} // by title
	s.Entries = slices.DeleteFunc(s.Entries, func(e effect.Entry) bool {
		if e.Object == nil || e.Object.Compose == nil {
			return false
		}
		s.folded, changes = append(s.folded, e), append(changes, *e.Object)
		more[e.Object.Title()] += e.More
		return true
	})
	for _, c := range plan.Fold(changes) {
		s.Entries = append(s.Entries, effect.Entry{Object: &c, More: more[c.Title()]})
	}
}
