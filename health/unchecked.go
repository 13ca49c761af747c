package health

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/listening"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/internal/object/responses"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// UncheckedServer is a workload that could fail every request on a port, and still count as healthy.
type UncheckedServer struct {
	Workload object.Object
	Ports    []int32 // nil if that applies to all of its ports
}

// OnPorts returns a text such as " on port 8443", or "" for all ports.
func (u UncheckedServer) OnPorts() string {
	var ports []string
	for _, port := range u.Ports {
		ports = append(ports, fmt.Sprint("port ", port))
	}
	if len(ports) == 0 {
		return ""
	}
	return " on " + strings.Join(ports, " and ")
}

// UncheckedServers returns those of the workloads that have no probe, have no route and are behind none, and listen on
// a port that no node has seen serve HTTP. What nodes have seen is read from running, and all else from declared.
func UncheckedServers(running, declared state.Reader, workloads []object.Subject, now time.Time) []UncheckedServer {
	live, s := newSnapshot(running, now), newSnapshot(declared, now)
	serving := sync.OnceValue(func() sets.Set[string] { return servingPorts(running) })
	servicesByNamespace := map[string]map[Ref][]Ref{}
	var found []UncheckedServer
	for _, subject := range workloads {
		workload := objectOf(declared, Ref(subject))
		if workload == nil || !subject.IsLongRunning() || hasProbe(workload) {
			continue
		}
		open := portsOfPods(readyPodsOf(live.inputs, Ref(subject), nil))
		if len(open) == 0 {
			continue
		}
		if servicesByNamespace[subject.Namespace] == nil {
			servicesByNamespace[subject.Namespace] = s.servicesByWorkload(subject.Namespace)
		}
		services := servicesByNamespace[subject.Namespace][Ref(subject)]
		unseen := slices.DeleteFunc(slices.Clone(open), func(port int32) bool {
			hasServed := func(svc Ref) bool { return serving().Has(responses.PortID(svc.Namespace, svc.Name, port)) }
			return slices.ContainsFunc(services, hasServed)
		})
		switch {
		case len(unseen) == 0, slices.ContainsFunc(services, s.hasRoute), s.isBehindEntrance(workload):
		case len(unseen) == len(open):
			found = append(found, UncheckedServer{Workload: workload})
		default:
			found = append(found, UncheckedServer{Workload: workload, Ports: unseen})
		}
	}
	return found
}

func hasProbe(workload object.Object) bool {
	spec, _ := object.PodSpec(workload)
	for c := range podspec.Containers(spec) {
		if c.ReadinessProbe != nil || c.StartupProbe != nil || c.LivenessProbe != nil {
			return true
		}
	}
	return false
}

func portsOfPods(pods []*corev1.Pod) []int32 {
	all := sets.New[int32]()
	for _, pod := range pods {
		ports, _ := listening.ReachablePorts(pod)
		all.Insert(ports...)
	}
	return sets.List(all)
}

// servingPorts returns the ports that a node has seen serve HTTP, by responses.PortID.
func servingPorts(r state.Reader) sets.Set[string] {
	serving := sets.New[string]()
	for node := range state.ListBy(r, tables.NodesWithResponses, "") {
		serving.Insert(responses.Of(node).Serving...)
	}
	return serving
}

// servicesByWorkload returns the Services that select each workload of a namespace.
func (s *snapshot) servicesByWorkload(namespace string) map[Ref][]Ref {
	services := map[Ref][]Ref{}
	for svc := range state.List[*corev1.Service](s.view, namespace) {
		for _, workload := range selectedWorkloads(s.inputs, svc) {
			services[workload] = append(services[workload], RefOf(svc))
		}
	}
	return services
}
