package apiserver

import (
	"net/http"
	"slices"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/mainstay-cluster/mainstay/apiserver/auth"
	"github.com/mainstay-cluster/mainstay/apiserver/respond"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/scrape"
	"github.com/mainstay-cluster/mainstay/state"
)

// serveScrapeTargets serves the targets of ServiceMonitors and PodMonitors to Prometheus' HTTP discovery. It omits
// whatever the caller may not list.
func (a *API) serveScrapeTargets(w http.ResponseWriter, r *http.Request) error {
	query := r.URL.Query()
	selector, err := labels.Parse(query.Get("labelSelector"))
	if err != nil {
		return apierrors.NewBadRequest("labelSelector is not a valid label selector")
	}
	view, err := a.replica.ViewAt(r.Context(), query.Get("resourceVersion"))
	if err != nil {
		return err
	}
	finder := targetFinder{view: view, authz: auth.AuthzOf(r)}
	if !finder.mayListMonitors(query.Get("namespace")) { // an empty list would hide the mistake
		return respond.Forbidden(auth.CallerOf(r).Name + " may list neither servicemonitors nor podmonitors")
	}
	if r.Method != http.MethodGet && r.Method != http.MethodHead {
		return respond.MethodNotAllowed(r.URL.Path + " supports only GET")
	}
	all := []scrape.Target{}
	for _, m := range finder.monitors(query.Get("namespace"), selector) {
		if r.Context().Err() != nil {
			return r.Context().Err()
		}
		all = append(all, finder.targets(m)...)
	}
	return respond.Compressed(w, r, func(w http.ResponseWriter) error {
		respond.JSON(w, http.StatusOK, all)
		return nil
	})
}

// targetFinder finds the targets that one caller may see.
type targetFinder struct {
	view  state.Reader
	authz *auth.RequestAuthz
}

func (f targetFinder) mayList(group, resource, namespace string) bool {
	return f.authz.Allows(auth.Access{Verb: "list", Group: group, Resource: resource, Namespace: namespace})
}

// mayListMonitors reports whether the caller may list monitors in a namespace, or in any if that is "".
func (f targetFinder) mayListMonitors(namespace string) bool {
	namespaces := []string{namespace}
	if namespace == "" {
		for n := range state.List[*corev1.Namespace](f.view, "") {
			namespaces = append(namespaces, n.Name)
		}
	}
	return slices.ContainsFunc(namespaces, func(n string) bool {
		return f.mayList(scrape.Group, "servicemonitors", n) || f.mayList(scrape.Group, "podmonitors", n)
	})
}

// monitors returns the valid monitors. The others got a note when they were loaded.
func (f targetFinder) monitors(namespace string, selector labels.Selector) (all []*scrape.Monitor) {
	for _, kind := range state.CustomKinds(f.view) {
		isMonitor := kind.Kind == scrape.ServiceMonitor || kind.Kind == scrape.PodMonitor
		if kind.Group != scrape.Group || kind.Version != "v1" || !isMonitor {
			continue
		}
		for o := range state.ListKind(f.view, kind, namespace) {
			if !selector.Matches(labels.Set(o.GetLabels())) || !f.mayList(kind.Group, kind.Resource, o.GetNamespace()) {
				continue
			}
			if m, err := scrape.Parse(kind.Kind, o.GetNamespace(), o.GetName(), o.(*object.Custom).Fields); err == nil {
				all = append(all, m)
			}
		}
	}
	return all
}

func (f targetFinder) targets(m *scrape.Monitor) (all []scrape.Target) {
	if m.Kind == scrape.PodMonitor {
		for pod := range state.List[*corev1.Pod](f.view, m.OnlyNamespace()) {
			if m.Selects(pod) && f.mayList("", "pods", pod.Namespace) {
				all = append(all, m.PodTargets(pod)...)
			}
		}
		return all
	}
	for service := range state.List[*corev1.Service](f.view, m.OnlyNamespace()) {
		if m.Selects(service) && f.maySeeEndpoints(service.Namespace) {
			all = append(all, f.serviceTargets(m, service)...)
		}
	}
	return all
}

func (f targetFinder) maySeeEndpoints(namespace string) bool {
	return f.mayList("", "services", namespace) && f.mayList("", "pods", namespace) &&
		(f.mayList("", "endpoints", namespace) || f.mayList(discoveryv1.GroupName, "endpointslices", namespace))
}

func (f targetFinder) serviceTargets(m *scrape.Monitor, service *corev1.Service) (all []scrape.Target) {
	podNamed := func(name string) *corev1.Pod {
		pod, _ := state.Get[*corev1.Pod](f.view, state.Key{Namespace: service.Namespace, Name: name})
		return pod
	}
	for slice := range state.List[*discoveryv1.EndpointSlice](f.view, service.Namespace) {
		if slice.Labels[discoveryv1.LabelServiceName] == service.Name {
			all = append(all, m.ServiceTargets(service, slice, podNamed)...)
		}
	}
	return all
}
