package health

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/cluster/hosts"
	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/hostport"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/internal/object/traffic"
	"github.com/mainstay-cluster/mainstay/internal/wording"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

const reasonRouterLacksPort = "RouterLacksPort"

// routers says whether any node serves a port.
type routers struct {
	isServed   bool
	isClosed   bool // a Ready node should serve it, but its router does not have the port
	isStarting bool // that router has only just been created
	watched    []Ref
	cause      Step // why none does
	dependsOn  []Ref
}

// withoutRouter returns the verdict for a host if no node serves one of its ports.
func withoutRouter(in *inputs, subject Ref, r *route) (v verdict, isDown bool) {
	known := oncePerRound(in, func() map[int32]*routers { return map[int32]*routers{} })
	for _, port := range slices.Sorted(slices.Values(r.ports)) {
		if known[port] == nil {
			known[port] = findRouter(in.view, port)
		}
		found := known[port]
		for _, ref := range found.watched {
			in.watch(ref)
		}
		if !found.isServed {
			const command = "mainstay get nodes --show-labels"
			v = newVerdict(subject, Down, reasonNoRouter, hostText(subject)+" is down", command)
			if found.isClosed {
				v.Reason = reasonRouterLacksPort
			}
			if found.isStarting {
				v.State, v.Steps[0].Text = Progressing, hostText(subject)+" is not served yet"
			}
			v.Steps, v.DependsOn = append(v.Steps, found.cause), found.dependsOn
			return v, true
		}
	}
	return verdict{}, false
}

func findRouter(view state.Reader, port int32) *routers {
	var first, unready *routers
	for node := range hosts.Routers(view) {
		if !object.NodeReady(node) {
			unready = cmp.Or(unready, noRouter("no node with a router is Ready", RefOf(node)))
			continue
		}
		found := routerOn(view, node, port)
		if found.isServed {
			return found
		}
		found.isClosed = true
		first = cmp.Or(first, found)
	}
	return cmp.Or(first, unready, noRouter("no node runs a router: check spec.router in mainstay.yaml"))
}

func noRouter(text string, dependsOn ...Ref) *routers {
	nodes := Ref{Kind: kindNode}
	return &routers{watched: []Ref{nodes}, cause: Step{Ref: nodes, Text: text}, dependsOn: dependsOn}
}

// routerOn checks whether requests to a port of a Ready node reach its router.
func routerOn(view state.Reader, node *corev1.Node, port int32) *routers {
	for pod := range state.ListBy(view, tables.PodsByNode, node.Name) {
		if pod.DeletionTimestamp == nil && !podstatus.PodFinished(pod) && takesPort(pod, node, port) {
			return &routers{watched: []Ref{{Kind: kindNode}, socketsOf(pod)}, cause: publisherStep(view, pod, port)}
		}
	}
	name := hostport.TCP(port)
	// The agent lists this before there is a host, so a commit need not wait for the router to find out.
	if user := hostport.Reported(node).At(hostport.NodeIP(node), name); traffic.IsPortConflict(user) {
		const text = "the router cannot listen on port %s, because %s uses it: stop that, or give it another port"
		return noRouter(fmt.Sprintf(text, name, display.Printable(user)), RefOf(node))
	}
	unserved, err := hostport.UnservedRecord.Decode(object.NodeCondition(node, hostport.RouterUnavailable).Message)
	if err != nil || unserved[name] != "" || traffic.IsPortConflict(traffic.UsedPorts(node)[name]) {
		found := noRouter("no router serves port "+name, RefOf(node))
		found.isStarting = isRouterStarting(node) && !traffic.IsPortConflict(traffic.UsedPorts(node)[name])
		return found
	}
	return &routers{isServed: true, watched: []Ref{RefOf(node)}}
}

func isRouterStarting(node *corev1.Node) bool {
	return object.NodeCondition(node, hostport.RouterUnavailable).Reason == hostport.ReasonRouterStarting
}

// takesPort reports whether a Pod publishes a TCP port at its node's address.
func takesPort(pod *corev1.Pod, node *corev1.Node, port int32) bool {
	return !pod.Spec.HostNetwork && slices.ContainsFunc(publishedPorts(&pod.Spec), func(p corev1.ContainerPort) bool {
		own := corev1.NodeAddress{Type: corev1.NodeInternalIP, Address: p.HostIP}
		coversNode := p.HostIP == "" || p.HostIP == "0.0.0.0" || slices.Contains(node.Status.Addresses, own)
		return p.HostPort == port && coversNode
	})
}

// publishedPorts returns a Pod's TCP host ports.
func publishedPorts(spec *corev1.PodSpec) (ports []corev1.ContainerPort) {
	for c := range podspec.Containers(spec) {
		for _, p := range c.Ports {
			if p.HostPort != 0 && p.Protocol != corev1.ProtocolUDP {
				ports = append(ports, p)
			}
		}
	}
	return ports
}

// publisherStep names the declaration behind a Pod that has taken the router's port.
func publisherStep(view state.Reader, pod *corev1.Pod, port int32) Step {
	workload := controllerOf(view, controllerOf(view, pod)) // a Deployment or a CronJob is two steps away
	name := wording.Name(workload).String()
	if source := tables.SourceOf(view, workload); source != nil {
		name += fmt.Sprintf(" (%s:%d)", source.Spec.Path, source.Spec.Line)
	}
	return Step{
		Ref:     RefOf(workload),
		Text:    fmt.Sprintf("%s takes port %d from the router: publish another port", name, port),
		Commit:  commitOf(view, workload),
		Command: "mainstay lint",
	}
}

// controllerOf returns an object's controller, or the object itself if it has none.
func controllerOf(view state.Reader, obj object.Object) object.Object {
	ref := metav1.GetControllerOfNoCopy(obj)
	if ref == nil {
		return obj
	}
	owner, _ := tables.Owner(view, obj.GetNamespace(), ref)
	return cmp.Or(owner, obj)
}

// addRivalledHosts adds the working hosts whose port an edited workload publishes.
func (x *expecter) addRivalledHosts() {
	rivals := map[int32][]Ref{}
	for _, subject := range slices.SortedFunc(maps.Keys(x.expected), Ref.Compare) {
		if isLongRunning(subject) && x.isEdited(subject) {
			spec, _ := object.PodSpec(objectOf(x.after.view, subject))
			for _, p := range publishedPorts(spec) {
				rivals[p.HostPort] = append(rivals[p.HostPort], subject)
			}
		}
	}
	if len(rivals) == 0 {
		return
	}
	x.before.loadRoutes()
	for host, r := range x.before.routes {
		for _, port := range r.ports {
			if len(rivals[port]) > 0 && x.before.works(host) {
				x.add(host, object.Expectation{}, rivals[port])
			}
		}
	}
}

// UnservedHost returns a host that the commit has given a new Service, and whose port no router has.
func (c *Comparison) UnservedHost() (host Ref, found bool) {
	s := c.snapshot
	added := map[Ref]bool{}
	for _, e := range c.baseline.Expected {
		if e.New && s.hasRoute(Ref(e.Subject)) {
			added[Ref(e.Subject)] = true
		}
	}
	if len(added) == 0 {
		return Ref{}, false
	}
	isAdded := func(b backend) bool { return added[b.service] }
	for _, host := range slices.SortedFunc(maps.Keys(s.routes), Ref.Compare) {
		if slices.ContainsFunc(s.routes[host].backends, isAdded) && s.checkOf(host).Reason == reasonRouterLacksPort {
			return host, true
		}
	}
	return Ref{}, false
}
