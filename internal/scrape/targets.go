package scrape

import (
	"cmp"
	"fmt"
	"maps"
	"net"
	"regexp"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
)

// Target is an item of the response to Prometheus' HTTP discovery.
type Target struct {
	Addresses []string          `json:"targets"`
	Labels    map[string]string `json:"labels"`
}

// meta begins the labels that Prometheus' Kubernetes discovery sets, and that relabelings read.
const meta = "__meta_kubernetes_"

// PodTargets returns the targets of a PodMonitor in a Pod that it selects.
func (m *Monitor) PodTargets(pod *corev1.Pod) []Target {
	if pod.Status.PodIP == "" {
		return nil
	}
	base := labelSet{meta + "namespace": pod.Namespace}
	base.addPod(pod)
	base["job"] = cmp.Or(pod.Labels[m.spec.JobLabel], m.Namespace+"/"+m.Name)
	return m.targets(containerPorts(base, pod, pod.Status.PodIP))
}

// ServiceTargets returns the targets of a ServiceMonitor in one EndpointSlice of a Service that it selects. podNamed
// returns a Pod in the Service's namespace, or nil.
func (m *Monitor) ServiceTargets(
	service *corev1.Service, slice *discoveryv1.EndpointSlice, podNamed func(string) *corev1.Pod,
) (all []Target) {
	base := labelSet{meta + "namespace": service.Namespace, meta + "endpoints_name": service.Name}
	base.addObject("service", service)
	base["service"] = service.Name
	base["job"] = cmp.Or(service.Labels[m.spec.JobLabel], service.Name)
	for _, e := range slice.Endpoints {
		if len(e.Addresses) == 0 || valueOf(e.Conditions.Terminating) {
			continue
		}
		labels := maps.Clone(base)
		labels.set(meta+"endpoint_ready", strconv.FormatBool(e.Conditions.Ready == nil || *e.Conditions.Ready))
		labels.set(meta+"endpoint_node_name", valueOf(e.NodeName))
		labels.set(meta+"endpoint_hostname", valueOf(e.Hostname))
		var containers []labelSet
		if ref := e.TargetRef; ref != nil {
			labels.set(meta+"endpoint_address_target_kind", ref.Kind)
			labels.set(meta+"endpoint_address_target_name", ref.Name)
			if pod := podNamed(ref.Name); ref.Kind == "Pod" && pod != nil {
				labels.addPod(pod)
				containers = containerPorts(labels, pod, e.Addresses[0])
			}
		}
		all = append(all, m.targets(endpointPorts(labels, e.Addresses[0], slice.Ports, containers))...)
	}
	return all
}

func valueOf[T any](p *T) T { return *cmp.Or(p, new(T)) }

// containerPorts returns a candidate for each port of a Pod's containers, and for each container without ports.
func containerPorts(base labelSet, pod *corev1.Pod, ip string) (all []labelSet) {
	for i, c := range slices.Concat(pod.Spec.Containers, pod.Spec.InitContainers) {
		container := maps.Clone(base)
		container["__address__"] = ip
		container[meta+"pod_container_name"] = c.Name
		container.set(meta+"pod_container_image", c.Image)
		container[meta+"pod_container_init"] = strconv.FormatBool(i >= len(pod.Spec.Containers))
		if len(c.Ports) == 0 {
			all = append(all, container)
		}
		for _, port := range c.Ports {
			labels, number := maps.Clone(container), strconv.Itoa(int(port.ContainerPort))
			labels["__address__"] = net.JoinHostPort(ip, number)
			labels[meta+"pod_container_port_number"] = number
			labels.set(meta+"pod_container_port_name", port.Name)
			labels.set(meta+"pod_container_port_protocol", string(port.Protocol))
			all = append(all, labels)
		}
	}
	return all
}

// endpointPorts returns a candidate for each port of an endpoint, and for the other ports of its containers.
func endpointPorts(base labelSet, ip string, ports []discoveryv1.EndpointPort, containers []labelSet) (all []labelSet) {
	covered := map[string]bool{ip: true}
	for _, port := range ports {
		address := net.JoinHostPort(ip, strconv.Itoa(int(valueOf(port.Port))))
		covered[address] = true
		labels := maps.Clone(base)
		if i := slices.IndexFunc(containers, func(c labelSet) bool { return c["__address__"] == address }); i >= 0 {
			labels = maps.Clone(containers[i])
		}
		labels["__address__"] = address
		labels.set(meta+"endpoint_port_name", valueOf(port.Name))
		labels.set(meta+"endpoint_port_protocol", string(valueOf(port.Protocol)))
		all = append(all, labels)
	}
	return append(all, slices.DeleteFunc(containers, func(c labelSet) bool { return covered[c["__address__"]] })...)
}

func (l labelSet) addPod(pod *corev1.Pod) {
	l.addObject("pod", pod)
	l.set(meta+"pod_uid", string(pod.UID))
	l.set(meta+"pod_ip", pod.Status.PodIP)
	l.set(meta+"pod_host_ip", pod.Status.HostIP)
	l.set(meta+"pod_node_name", pod.Spec.NodeName)
	l.set(meta+"pod_phase", string(pod.Status.Phase))
	l[meta+"pod_ready"] = "unknown"
	for _, c := range pod.Status.Conditions {
		if c.Type == corev1.PodReady {
			l.set(meta+"pod_ready", strings.ToLower(string(c.Status)))
		}
	}
	if owner := metav1.GetControllerOfNoCopy(pod); owner != nil {
		l.set(meta+"pod_controller_kind", owner.Kind)
		l.set(meta+"pod_controller_name", owner.Name)
	}
}

func (l labelSet) addObject(role string, o metav1.Object) {
	l[meta+role+"_name"] = o.GetName()
	for sort, entries := range map[string]map[string]string{"label": o.GetLabels(), "annotation": o.GetAnnotations()} {
		for _, key := range slices.Sorted(maps.Keys(entries)) {
			l.set(meta+role+"_"+sort+"_"+labelName(key), entries[key])
			l[meta+role+"_"+sort+"present_"+labelName(key)] = "true"
		}
	}
}

var notInLabelName = regexp.MustCompile(`[^a-zA-Z0-9_]`)

func labelName(key string) string { return notInLabelName.ReplaceAllString(key, "_") }

// targets returns the targets that the monitor's endpoints make of some candidates.
func (m *Monitor) targets(candidates []labelSet) (all []Target) {
	for i, e := range m.endpoints {
		for _, candidate := range candidates {
			phase := corev1.PodPhase(candidate[meta+"pod_phase"])
			hasEnded := phase == corev1.PodSucceeded || phase == corev1.PodFailed
			label, want := m.port(e)
			if label != "" && candidate[label] != want || hasEnded && (e.FilterRunning == nil || *e.FilterRunning) {
				continue
			}
			labels := m.labels(e, candidate)
			if slices.ContainsFunc(e.Relabelings, func(r rule) bool { return !r.apply(labels) }) {
				continue
			}
			address := labels["__address__"]
			maps.DeleteFunc(labels, func(name, _ string) bool {
				return name == "__address__" || strings.HasPrefix(name, meta)
			})
			labels["__meta_mainstay_monitor"] = fmt.Sprintf("%s/%s/%s/%d", m.Kind, m.Namespace, m.Name, i)
			if address != "" {
				all = append(all, Target{Addresses: []string{address}, Labels: labels})
			}
		}
	}
	return all
}

// port returns the label by which an endpoint selects a port, and its value. The label is "" if it selects all ports.
func (m *Monitor) port(e endpoint) (label, value string) {
	switch {
	case e.Port != "" && m.Kind == ServiceMonitor:
		return meta + "endpoint_port_name", e.Port
	case e.Port != "":
		return meta + "pod_container_port_name", e.Port
	case e.PortNumber != 0:
		return meta + "pod_container_port_number", strconv.Itoa(int(e.PortNumber))
	case e.TargetPort == nil:
		return "", ""
	case e.TargetPort.Type == intstr.String:
		return meta + "pod_container_port_name", e.TargetPort.StrVal
	}
	return meta + "pod_container_port_number", e.TargetPort.String()
}

// labels returns the labels of a target before its relabelings.
func (m *Monitor) labels(e endpoint, candidate labelSet) labelSet {
	l := maps.Clone(candidate)
	l.set("namespace", l[meta+"namespace"])
	l.set("pod", l[meta+"pod_name"])
	l.set("container", l[meta+"pod_container_name"])
	copyLabels := func(role string, keys []string) {
		for _, key := range keys {
			l.set(labelName(key), cmp.Or(l[meta+role+"_label_"+labelName(key)], l[labelName(key)]))
		}
	}
	copyLabels("service", m.spec.TargetLabels)
	copyLabels("pod", m.spec.PodTargetLabels)
	l["job"] = candidate["job"]
	if _, port := m.port(e); e.Port != "" || e.TargetPort != nil {
		l.set("endpoint", port)
	}
	l.set("__scheme__", strings.ToLower(e.Scheme))
	l.set("__metrics_path__", e.Path)
	l.set("__scrape_interval__", e.Interval)
	l.set("__scrape_timeout__", e.ScrapeTimeout)
	for name, values := range e.Params {
		if len(values) > 0 {
			l.set("__param_"+name, values[0])
		}
	}
	return l
}
