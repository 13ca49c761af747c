package health

import (
	"cmp"
	"iter"
	"regexp"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/state"
)

const (
	// maxSettingLength limits the length of the values that are searched for addresses.
	maxSettingLength = 1 << 10
	// maxUsedServices limits how many Services count for one Pod.
	maxUsedServices = 32
)

const hostPattern = `([a-z0-9](?:[-a-z0-9.]*[a-z0-9])?)`

var (
	// addressPattern finds the host of a URL, of HOST:PORT, and of host=HOST.
	addressPattern = regexp.MustCompile(`://(?:[^/@\s]*@)?` + hostPattern + `(?:[:/?,\s]|$)` +
		`|(?:^|[\s,=(])` + hostPattern + `:\d{2,5}\b` +
		`|\bhost=` + hostPattern)
	// hostSetting matches the names of settings whose whole value is a host, such as DB_HOST.
	hostSetting = regexp.MustCompile(`(?i)(host|hostname|server|addr|address|endpoint)$`)
)

// servicesUsedBy returns the Services whose addresses are in a Pod's arguments or environment. It never reads Secrets.
func servicesUsedBy(view state.Reader, pod *corev1.Pod) (services []Ref) {
	hosts := object.SplitList(pod.Annotations[object.UsesAnnotation])
	for c := range podspec.Containers(&pod.Spec) {
		for _, arg := range slices.Concat(c.Command, c.Args) {
			hosts = append(hosts, hostsIn("", arg)...)
		}
		hosts = append(hosts, hostsInEnvironment(view, pod.Namespace, c)...)
	}
	for _, host := range hosts {
		ref, ok := serviceAt(view, pod.Namespace, host)
		if ok && len(services) < maxUsedServices && !slices.Contains(services, ref) {
			services = append(services, ref)
		}
	}
	slices.SortFunc(services, Ref.Compare)
	return services
}

// portsUsedBy is like servicesUsedBy, with the ports that the Pod names for each Service, or 0 if it names none.
func portsUsedBy(view state.Reader, pod *corev1.Pod) map[Ref][]int32 {
	ports := map[Ref][]int32{}
	for host, value := range hostsNamedBy(pod) {
		if ref, ok := serviceAt(view, pod.Namespace, host); ok && len(ports) < maxUsedServices {
			ports[ref] = appendNew(ports[ref], portAfter(host, value))
		}
	}
	return ports
}

// hostsNamedBy yields each host in a Pod's own settings, with the value that contains it.
func hostsNamedBy(pod *corev1.Pod) iter.Seq2[string, string] {
	return func(yield func(host, value string) bool) {
		for name, value := range settingsOf(pod.Annotations, &pod.Spec) {
			for _, host := range hostsIn(name, value) {
				if !yield(host, value) {
					return
				}
			}
		}
	}
}

// settingsOf yields the names and values of a Pod's variables and arguments, and the entries of its UsesAnnotation. It
// ignores ConfigMaps, because many Pods share such settings without using them all.
func settingsOf(annotations map[string]string, spec *corev1.PodSpec) iter.Seq2[string, string] {
	return func(yield func(name, value string) bool) {
		for _, host := range object.SplitList(annotations[object.UsesAnnotation]) {
			if !yield("host", host) {
				return
			}
		}
		for c := range podspec.Containers(spec) {
			for _, arg := range slices.Concat(c.Command, c.Args) {
				if !yield("", arg) {
					return
				}
			}
			for i := range c.Env {
				if !yield(c.Env[i].Name, c.Env[i].Value) {
					return
				}
			}
		}
	}
}

// hostPortPattern finds HOST:PORT, and also USER:PASSWORD@ if the password begins with digits.
var hostPortPattern = regexp.MustCompile(hostPattern + `:(\d{2,5})\b([^/@\s]*@)?`)

// portAfter returns the port that follows a host in the value of a setting, or 0.
func portAfter(host, value string) int32 {
	for _, match := range hostPortPattern.FindAllStringSubmatch(value, -1) {
		port, err := strconv.ParseUint(match[2], 10, 16)
		if err == nil && match[1] == host && match[3] == "" {
			return int32(port)
		}
	}
	return 0
}

func hostsInEnvironment(view state.Reader, namespace string, c *corev1.Container) (hosts []string) {
	dataOf := func(name string) map[string]string {
		if configMap, ok := state.Get[*corev1.ConfigMap](view, state.Key{Namespace: namespace, Name: name}); ok {
			return configMap.Data
		}
		return nil
	}
	for _, e := range c.Env {
		value := e.Value
		if from := e.ValueFrom; from != nil && from.ConfigMapKeyRef != nil {
			value = dataOf(from.ConfigMapKeyRef.Name)[from.ConfigMapKeyRef.Key]
		}
		hosts = append(hosts, hostsIn(e.Name, value)...)
	}
	for _, from := range c.EnvFrom {
		if from.ConfigMapRef == nil {
			continue
		}
		for name, value := range dataOf(from.ConfigMapRef.Name) {
			hosts = append(hosts, hostsIn(name, value)...)
		}
	}
	slices.Sort(hosts)
	return hosts
}

// hostsIn returns the host names in the value of a setting. A bare word counts only if the name says that it is a host.
func hostsIn(name, value string) (hosts []string) {
	if len(value) > maxSettingLength {
		return nil
	}
	if hostSetting.MatchString(name) || strings.Contains(value, ".svc") {
		hosts = append(hosts, value)
	}
	for _, match := range addressPattern.FindAllStringSubmatch(value, -1) {
		hosts = append(hosts, cmp.Or(match[1:]...))
	}
	return hosts
}

// serviceAt returns the Service that cluster DNS resolves a host to, for a Pod in the given namespace.
func serviceAt(view state.Reader, namespace, host string) (Ref, bool) {
	var candidates []state.Key
	switch labels := strings.Split(withoutClusterDomain(host), "."); len(labels) {
	case 1:
		candidates = []state.Key{{Namespace: namespace, Name: labels[0]}}
	case 2: // POD.SERVICE, or SERVICE.NAMESPACE
		candidates = []state.Key{{Namespace: labels[1], Name: labels[0]}}
		if _, _, isPod := object.SplitOrdinal(labels[0]); isPod {
			candidates = append(candidates, state.Key{Namespace: namespace, Name: labels[1]})
		}
	case 3: // POD.SERVICE.NAMESPACE
		candidates = []state.Key{{Namespace: labels[2], Name: labels[1]}}
	}
	for _, key := range candidates {
		if svc, ok := state.Get[*corev1.Service](view, key); ok {
			return RefOf(svc), true
		}
	}
	return Ref{}, false
}

func withoutClusterDomain(host string) string {
	for _, suffix := range []string{".", ".cluster.local", ".svc"} {
		host = strings.TrimSuffix(host, suffix)
	}
	return host
}

// misspells reports whether a Pod names a host that does not exist, and that is or resembles a Service's address.
func misspells(view state.Reader, pod *corev1.Pod, service Ref) bool {
	addresses := []string{service.Name, service.Name + "." + service.Namespace}
	for host := range hostsNamedBy(pod) {
		if display.Closest(withoutClusterDomain(host), addresses) != "" && !resolves(view, pod, host) {
			return true
		}
	}
	return false
}

// resolves reports whether the cluster may know a host by this name. It reads all Services.
func resolves(view state.Reader, pod *corev1.Pod, host string) bool {
	_, isService := serviceAt(view, pod.Namespace, host)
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
