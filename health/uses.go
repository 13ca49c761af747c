package health

import (
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/lists"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/internal/object/uses"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// maxUsedServices limits how many Services count for one Pod.
const maxUsedServices = 32

// portsUsedBy returns the Services that a Pod's own settings name, with their ports, or 0 where they name none.
func portsUsedBy(view state.Reader, pod *corev1.Pod) map[Ref][]int32 {
	ports := map[Ref][]int32{}
	for _, address := range addressesOf(pod) {
		if ref, ok := serviceAt(view, pod.Namespace, address); ok && len(ports) < maxUsedServices {
			ports[ref] = lists.AppendNew(ports[ref], address.Port)
		}
	}
	return ports
}

// declaresUse reports whether a Pod lists a Service in its object.UsesAnnotation.
func declaresUse(pod *corev1.Pod, service Ref) bool {
	key := types.NamespacedName{Namespace: service.Namespace, Name: service.Name}
	return slices.ContainsFunc(object.SplitList(pod.Annotations[object.UsesAnnotation]), func(host string) bool {
		return slices.Contains(uses.Address{Host: host}.Services(pod.Namespace), key)
	})
}

// startsAfter reports whether a workload depends on one behind a Service, as by Compose's depends_on.
func startsAfter(in *inputs, workload Ref, svc *corev1.Service) bool {
	source := tables.SourceOf(in.view, objectOf(in.view, workload))
	if source == nil {
		return false
	}
	servers := selectedWorkloads(in, svc)
	return slices.ContainsFunc(source.Order().Dependencies(), func(d object.Dependency) bool {
		return slices.Contains(servers, Ref{Kind: d.Kind, Namespace: workload.Namespace, Name: d.Name})
	})
}

// servicesUsedBy is like portsUsedBy, but adds the Services in the Pod's ConfigMaps. They may explain a failure.
func servicesUsedBy(view state.Reader, pod *corev1.Pod) []Ref {
	dataOf := func(name string) map[string]string {
		if configMap, ok := state.Get[*corev1.ConfigMap](view, state.Key{Namespace: pod.Namespace, Name: name}); ok {
			return configMap.Data
		}
		return nil
	}
	services := slices.Collect(maps.Keys(portsUsedBy(view, pod)))
	for _, address := range uses.Addresses(uses.OfConfigMaps(&pod.Spec, dataOf)) {
		if ref, ok := serviceAt(view, pod.Namespace, address); ok {
			services = lists.AppendNew(services, ref)
		}
	}
	slices.SortFunc(services, Ref.Compare)
	return services[:min(len(services), maxUsedServices)]
}

func addressesOf(pod *corev1.Pod) []uses.Address {
	return uses.Addresses(uses.OfPod(pod.Annotations, &pod.Spec))
}

// serviceAt returns the Service that cluster DNS resolves an address to, for a Pod in the given namespace.
func serviceAt(view state.Reader, namespace string, address uses.Address) (Ref, bool) {
	for _, key := range address.Services(namespace) {
		if svc, ok := state.Get[*corev1.Service](view, state.Key(key)); ok {
			return RefOf(svc), true
		}
	}
	return Ref{}, false
}

// namesMissingService reports whether a Pod names a Service that does not exist.
func namesMissingService(view state.Reader, pod *corev1.Pod, service Ref) bool {
	key := types.NamespacedName{Namespace: service.Namespace, Name: service.Name}
	return slices.ContainsFunc(addressesOf(pod), func(address uses.Address) bool {
		return slices.Contains(address.Services(pod.Namespace), key) && !resolves(view, pod, address.Host)
	})
}

// misspells reports whether a Pod names a host that does not exist, and that is or resembles a Service's address.
func misspells(view state.Reader, pod *corev1.Pod, service Ref) bool {
	names := []string{service.Name, service.Name + "." + service.Namespace}
	return slices.ContainsFunc(addressesOf(pod), func(address uses.Address) bool {
		return display.Closest(address.ShortHost(), names) != "" && !resolves(view, pod, address.Host)
	})
}

// resolves reports whether the cluster may know a host by this name. It reads all Services.
func resolves(view state.Reader, pod *corev1.Pod, host string) bool {
	_, isService := serviceAt(view, pod.Namespace, uses.Address{Host: host})
	isHost := func(name string) bool { return strings.EqualFold(name, host) }
	hasAlias := func(alias corev1.HostAlias) bool { return slices.ContainsFunc(alias.Hostnames, isHost) }
	if isService || slices.ContainsFunc(pod.Spec.HostAliases, hasAlias) {
		return true
	}
	hasName := func(network dockeropts.NetworkNames) bool { return slices.ContainsFunc(network.Names, isHost) }
	for svc := range state.List[*corev1.Service](view, "") {
		if !dockeropts.HasServiceNames(svc) {
			continue
		}
		names, _ := dockeropts.ServiceNamesOf(svc) // the loader has validated them
		if names.Links[host] != "" || slices.ContainsFunc(names.Networks, hasName) {
			return true
		}
	}
	return false
}
