package ps

import (
	"cmp"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/mainstay-cluster/mainstay/cli/client"
	"github.com/mainstay-cluster/mainstay/cli/lookup"
	"github.com/mainstay-cluster/mainstay/cli/output"
	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/traefikapi"
)

// Service is a row of `ps`. Its JSON is stable.
type Service struct {
	ID
	State      State        `json:"state"`
	Running    int          `json:"running"` // its containers that are in the state "running"
	Containers int          `json:"containers"`
	ExitCode   *int32       `json:"exitCode,omitempty"` // of its last run, unless it is running
	Commit     string       `json:"commit,omitempty"`
	Created    *metav1.Time `json:"created,omitempty"`
	Restarts   int32        `json:"restarts"`
	Ports      []string     `json:"ports,omitempty"`
	Hosts      []string     `json:"hosts,omitempty"`
	NextRun    time.Time    `json:"nextRun,omitzero"`

	workload object.Object
	traced   object.Object // the Pod or the workload that Commit is about
}

// Services prints the services.
func (l *Lister) Services(names []string) error {
	services, err := l.readServices()
	if err == nil {
		services, err = named(services, l.withoutKinds(services, names), "service or project")
	}
	if err == nil {
		err = l.addCommits(services)
	}
	if err != nil {
		return err
	}
	columns := []string{"NAMESPACE", "WORKLOAD", "STATE", "COMMIT", "AGE", "RESTARTS", "PORTS"}
	if slices.ContainsFunc(services, func(s *Service) bool { return composeview.PartOf(s.traced) != nil }) {
		columns[0], columns[1] = "PROJECT", "SERVICE"
	}
	return printRows(l, services, "service", columns...)
}

// withoutKinds replaces each KIND/NAME that names a workload with the name of its row.
func (l *Lister) withoutKinds(services []*Service, names []string) []string {
	var workloads []object.Object
	for _, s := range services {
		workloads = append(workloads, s.workload)
	}
	names = slices.Clone(names)
	for i, name := range names {
		if t, err := lookup.ParseKindName(name); err == nil {
			if m, _ := t.Find(workloads, l.namespace); m.Object != nil { // otherwise the name matches no row
				names[i] = idOf(m.Object).Project + "/" + idOf(m.Object).Name
			}
		}
	}
	return names
}

func (s *Service) cells(now time.Time) []output.Cell {
	cells := output.PlainCells(s.Project, s.Name, s.stateText(now), display.ShortCommit(s.Commit),
		output.AgeText(s.Created, now), fmt.Sprint(s.Restarts), strings.Join(slices.Concat(s.Ports, s.Hosts), ", "))
	if s.needsAttention() {
		cells[2].Colour = output.Yellow
	}
	return cells
}

// objects are those that services are made of.
type objects struct {
	workloads []object.Object
	pods      []*corev1.Pod
	services  []*corev1.Service
	routes    []*traefikapi.IngressRoute
}

func (l *Lister) readServices() ([]*Service, error) {
	var in objects
	ctx, optional := l.cmd.Context(), client.WithOptionalReads(l.cmd.Context())
	for _, kind := range object.Workloads() {
		found, err := l.list(optional, kind)
		if client.IgnoreForbidden(err) != nil {
			return nil, err
		}
		if err != nil {
			fmt.Fprintf(l.cmd.ErrOrStderr(), "Not shown, because you may not list them: %s.\n", kind.Resource)
		}
		in.workloads = append(in.workloads, found...)
	}
	var podsErr, servicesErr, routesErr error
	in.pods, podsErr = listOf[*corev1.Pod](ctx, l)
	in.services, servicesErr = listOf[*corev1.Service](optional, l)
	in.routes, routesErr = listOf[*traefikapi.IngressRoute](optional, l)
	return in.summarize(time.Now()), cmp.Or(podsErr, client.FirstUnexpected(servicesErr, routesErr))
}

// summarize returns a Service for each top-level workload and standalone Pod. In a Compose project, each container
// gets one.
func (in *objects) summarize(now time.Time) (rows []*Service) {
	slices.SortStableFunc(in.pods, func(a, b *corev1.Pod) int {
		return a.CreationTimestamp.Compare(b.CreationTimestamp.Time)
	})
	stays := func(_, _ object.Object, pod *corev1.Pod) bool { return pod.DeletionTimestamp == nil }
	pods := lookup.PodsByWorkload(in.workloads, in.pods, stays)
	hosts, balanced := in.hostsByService(), in.balancedPorts()
	var services []object.Object
	for _, svc := range in.services {
		services = append(services, svc)
	}
	find := composeview.FinderOf(services)
	all := slices.Clone(in.workloads)
	for _, pod := range in.pods {
		if composeview.PartOf(pod) == nil {
			all, pods[pod.UID] = append(all, pod), []*corev1.Pod{pod}
		}
	}
	for _, w := range all {
		if metav1.GetControllerOfNoCopy(w) != nil {
			continue
		}
		members := composeview.MembersOf(w, find)
		if spec, _ := object.PodSpec(w); members == nil && len(spec.Containers) > 0 {
			members = []composeview.Member{{Service: idOf(w).Name, Container: &spec.Containers[0]}}
		}
		for _, c := range members {
			s := &Service{ID: ID{idOf(w).Project, c.Service}, workload: w, traced: w}
			s.Ports = slices.Concat(composeview.PublishedPorts(c.Container), balanced[s.ID], in.servicePorts(w))
			s.Hosts = hosts[s.ID]
			s.observe(w, c.Name, pods[w.GetUID()], now)
			rows = append(rows, s)
		}
	}
	return rows
}

func (in *objects) hostsByService() map[ID][]string {
	hosts := map[ID][]string{}
	for _, route := range in.routes {
		all := append(hosts[idOf(route)], traefikapi.RouteHosts(route)...)
		hosts[idOf(route)] = slices.Compact(slices.Sorted(slices.Values(all)))
	}
	return hosts
}

// balancedPorts returns the published ports of the services that have several replicas.
func (in *objects) balancedPorts() map[ID][]string {
	ports := map[ID][]string{}
	for _, svc := range in.services {
		if svc.Spec.Type != corev1.ServiceTypeLoadBalancer || composeview.PartOf(svc) == nil {
			continue
		}
		for _, p := range svc.Spec.Ports {
			port := corev1.ContainerPort{HostPort: p.Port, ContainerPort: p.TargetPort.IntVal, Protocol: p.Protocol}
			ports[idOf(svc)] = append(ports[idOf(svc)], composeview.PortText(port))
		}
	}
	return ports
}

// servicePorts returns the ports at which Services publish a workload that is not from a Compose project.
func (in *objects) servicePorts(w object.Object) (ports []string) {
	podLabels := w.GetLabels()
	if kind := object.KindOf(w); kind.Workload != nil {
		podLabels = kind.Workload.Template(w).Labels
	}
	for _, svc := range in.services {
		isCandidate := svc.Namespace == w.GetNamespace() && composeview.PartOf(svc) == nil && len(svc.Spec.Selector) > 0
		if !isCandidate || !labels.SelectorFromValidatedSet(svc.Spec.Selector).Matches(labels.Set(podLabels)) {
			continue
		}
		for _, p := range svc.Spec.Ports {
			port := corev1.ContainerPort{HostPort: p.NodePort, Protocol: p.Protocol}
			port.ContainerPort = cmp.Or(p.TargetPort.IntVal, p.Port)
			if svc.Spec.Type == corev1.ServiceTypeLoadBalancer {
				port.HostPort = p.Port
			}
			if port.HostPort != 0 {
				ports = append(ports, composeview.PortText(port))
			}
		}
	}
	return ports
}

// addCommits sets the Commit of each service, if the user may know it.
func (l *Lister) addCommits(services []*Service) error {
	const requestsAtOnce = 8
	group, ctx := errgroup.WithContext(client.WithOptionalReads(l.cmd.Context()))
	group.SetLimit(requestsAtOnce)
	for _, s := range services {
		group.Go(func() error {
			query := url.Values{
				"kind":      {object.KindOf(s.traced).Kind},
				"namespace": {s.traced.GetNamespace()},
				"name":      {s.traced.GetName()},
			}
			var trace struct{ Commit string }
			err := l.client.Get(ctx, client.Request{Path: "/mainstay/v1/trace", Query: query}, &trace)
			s.Commit = trace.Commit
			return client.FirstUnexpected(err)
		})
	}
	return group.Wait()
}
