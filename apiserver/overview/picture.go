package overview

import (
	"slices"

	"k8s.io/apimachinery/pkg/labels"

	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
)

// The limits of a picture. It keeps the objects that need attention most.
const (
	maxPictureRows = 40 // objects of each kind, except Pods
	maxPicturePods = 4  // Pods of each workload
)

// Picture is the view of one application: its objects, and the way that a request takes through them.
type Picture struct {
	Application
	Findings
	Hosts     List[Host]            `json:"hosts"`
	Services  List[Service]         `json:"services"`
	Workloads List[PictureWorkload] `json:"workloads"`
	Volumes   List[Volume]          `json:"volumes"`
	Nodes     List[Node]            `json:"nodes"`
	// Edges lead from hosts to Services to workloads, from Pods to volumes and nodes, and from volumes to nodes. Each
	// end is a key: kind/namespace/name, followed by /host for a Host. An end may be an object that was omitted. The
	// host of a Compose service leads directly to its workload.
	Edges [][2]string `json:"edges"`

	nodeNames map[string]bool // the nodes that edges lead to
}

// PictureWorkload is a workload with its Pods. A top-level Pod has itself.
type PictureWorkload struct {
	Workload
	Pods List[Pod] `json:"pods"`
}

// Picture returns the view of an application. app must not be "".
func (v *Viewer) Picture(app string) Picture {
	p := v.diagram(app)
	p.Application = Application{Name: app}
	if found := v.applications(app); len(found) > 0 {
		p.Application = found[0]
	}
	report := v.Health.reportWith(affects(v.Objects, app, p.otherItems()))
	p.Findings = v.Health.limitFindings(report, maxHomeFindings, maxAffected)
	var nodes []Node
	for name := range p.nodeNames {
		nodes = append(nodes, v.nodeNamed(name))
	}
	p.Nodes = worstOf(nodes, maxPictureRows)
	return *p
}

// diagram returns the objects of an application and their edges, without the nodes.
func (v *Viewer) diagram(app string) *Picture {
	p := &Picture{Workloads: v.pictureWorkloads(app), nodeNames: map[string]bool{}}
	hosts, services, volumes := v.hosts(app), v.services(app), v.volumes(app)
	for _, s := range services {
		p.connectService(s)
	}
	p.connectPods()
	if isInventory(app) { // show only what leads to its workloads, and what they use
		ends := p.edgeEnds()
		services = slices.DeleteFunc(services, func(s Service) bool { return !ends[keyOf(s.Ref)] })
		volumes = slices.DeleteFunc(volumes, func(v Volume) bool { return !ends[keyOf(v.Ref)] })
		hosts = slices.DeleteFunc(hosts, func(h Host) bool {
			return !slices.ContainsFunc(h.Paths, func(path Path) bool { return ends[keyOf(path.Service)] })
		})
	}
	p.Hosts = worstOf(hosts, maxPictureRows)
	p.connectHosts()
	p.bypassInternal(services)
	p.Services, p.Volumes = connectedOf(p, withoutInternal(services)), connectedOf(p, volumes)
	for _, volume := range p.Volumes.Items {
		p.connectNode(volume.Ref, volume.Node)
	}
	return p
}

// otherItems returns the hosts, Services and volumes.
func (p *Picture) otherItems() (items []Item) {
	for _, h := range p.Hosts.Items {
		items = append(items, h.Item)
	}
	for _, s := range p.Services.Items {
		items = append(items, s.Item)
	}
	for _, volume := range p.Volumes.Items {
		items = append(items, volume.Item)
	}
	return items
}

// affects returns a function that reports whether a finding concerns an application. others are its otherItems.
func affects(o *Objects, app string, others []Item) func(*health.Finding) bool {
	belongs := o.belongsTo(app)
	isOwn := func(ref health.Ref) bool {
		if isInventory(app) && !runsPods(ref) { // its namespaces may also hold other applications
			ref.Part = "" // a host's certificate counts for the host
			return slices.ContainsFunc(others, func(item Item) bool { return item.Ref == ref })
		}
		return belongs(ref)
	}
	return func(f *health.Finding) bool { return slices.ContainsFunc(f.Affected, isOwn) }
}

func (v *Viewer) pictureWorkloads(app string) List[PictureWorkload] {
	worst := worstOf(v.workloads(app), maxPictureRows)
	out := List[PictureWorkload]{Items: []PictureWorkload{}, Omitted: worst.Omitted}
	for _, w := range worst.Items {
		pods := worstOf(v.podsOf(w.obj), maxPicturePods)
		addTemplateCommits(v.Objects, w.obj, pods.Items)
		out.Items = append(out.Items, PictureWorkload{w, pods})
	}
	return out
}

func keyOf(ref health.Ref) string {
	key := ref.Kind + "/" + ref.Namespace + "/" + ref.Name
	if ref.Host != "" {
		key += "/" + ref.Host
	}
	return key
}

func (p *Picture) connect(from, to health.Ref) {
	p.Edges = append(p.Edges, [2]string{keyOf(from), keyOf(to)})
}

// connectHosts adds the edges of the hosts, before all others.
func (p *Picture) connectHosts() {
	others := p.Edges
	p.Edges = [][2]string{}
	for _, h := range p.Hosts.Items {
		seen := map[health.Ref]bool{}
		for _, path := range h.Paths {
			if !seen[path.Service] {
				seen[path.Service] = true
				p.connect(h.Ref, path.Service)
			}
		}
	}
	p.Edges = append(p.Edges, others...)
}

func (p *Picture) connectService(s Service) {
	if len(s.selector) == 0 {
		return
	}
	selector := labels.SelectorFromValidatedSet(s.selector)
	for _, w := range p.Workloads.Items {
		isSelected := func(pod Pod) bool { return selector.Matches(labels.Set(pod.obj.Labels)) }
		if w.Namespace == s.Namespace &&
			(selector.Matches(health.PodLabels(w.obj)) || slices.ContainsFunc(w.Pods.Items, isSelected)) {
			p.connect(s.Ref, w.Ref)
		}
	}
}

func (p *Picture) connectPods() {
	for _, w := range p.Workloads.Items {
		for _, pod := range w.Pods.Items {
			for _, claim := range provision.Claims(pod.obj) {
				p.connect(pod.Ref, health.Ref{Kind: "PersistentVolumeClaim", Namespace: pod.Namespace, Name: claim})
			}
			p.connectNode(pod.Ref, pod.Node)
		}
	}
}

// connectNode adds a node to the picture, unless its name is "".
func (p *Picture) connectNode(from health.Ref, node string) {
	if node != "" {
		p.nodeNames[node] = true
		p.connect(from, health.Ref{Kind: "Node", Name: node})
	}
}

// edgeEnds returns the keys of the objects that have an edge.
func (p *Picture) edgeEnds() map[string]bool {
	ends := map[string]bool{}
	for _, edge := range p.Edges {
		ends[edge[0]], ends[edge[1]] = true, true
	}
	return ends
}

// connectedOf returns the rows that fit into the picture. If not all of them do, it keeps those that are failing or
// have an edge.
func connectedOf[T row](p *Picture, rows []T) List[T] {
	total := len(rows)
	if total > maxPictureRows {
		ends := p.edgeEnds()
		rows = slices.DeleteFunc(rows, func(r T) bool {
			return !ends[keyOf(r.item().Ref)] && !r.item().State.IsFailing()
		})
	}
	kept := worstOf(rows, maxPictureRows)
	kept.Omitted = total - len(kept.Items)
	return kept
}
