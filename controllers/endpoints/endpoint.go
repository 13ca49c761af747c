package endpoints

import (
	"cmp"
	"slices"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"

	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/internal/object/readiness"
)

// portGroup holds endpoints whose target ports have the same numbers. A named target port may resolve to a different
// number in each Pod.
type portGroup struct {
	ports     []discoveryv1.EndpointPort
	endpoints []discoveryv1.Endpoint
}

// shouldBeEndpoint reports whether a Pod is an endpoint at all, ready or not.
func shouldBeEndpoint(pod *corev1.Pod) bool {
	return pod.Status.PodIP != "" && !podstatus.PodFinished(pod)
}

// groupByPorts groups the Pods by the numbers to which the Service's target ports resolve. It keeps their order.
func groupByPorts(svc *corev1.Service, pods []*corev1.Pod) []portGroup {
	var groups []portGroup
	hasReadyPod := slices.ContainsFunc(pods, func(pod *corev1.Pod) bool {
		return isReady(pod) && !podcontrol.AwaitsSwitch(pod)
	})
	for _, pod := range pods {
		ports := portsOf(svc, pod)
		i := slices.IndexFunc(groups, func(g portGroup) bool { return slices.EqualFunc(g.ports, ports, samePort) })
		if i < 0 {
			i = len(groups)
			groups = append(groups, portGroup{ports: ports})
		}
		endpoint := endpointOf(svc, pod)
		if !hasReadyPod && (podstatus.MayBeServing(pod) || readiness.IsLastResort(pod)) {
			keepAsLastResort(&endpoint.Conditions)
		}
		groups[i].endpoints = append(groups[i].endpoints, endpoint)
	}
	return groups
}

func isReady(pod *corev1.Pod) bool { return podstatus.PodReady(pod) && pod.DeletionTimestamp == nil }

// keepAsLastResort keeps connections going to a Pod whose agent is unreachable, or whose healthcheck has begun to fail
// (P18). The endpoint is never both ready and serving, because health would take that as proof that the Service works.
func keepAsLastResort(c *discoveryv1.EndpointConditions) {
	if *c.Terminating {
		c.Serving = new(true)
	} else {
		c.Ready = new(true)
	}
}

// samePort compares the fields of a port that may differ between Pods.
func samePort(a, b discoveryv1.EndpointPort) bool {
	return *a.Name == *b.Name && *a.Protocol == *b.Protocol && *a.Port == *b.Port
}

// portsOf returns the Service's ports with their numbers in one Pod. It skips named ports that the Pod lacks.
func portsOf(svc *corev1.Service, pod *corev1.Pod) []discoveryv1.EndpointPort {
	var ports []discoveryv1.EndpointPort
	for i := range svc.Spec.Ports {
		p := &svc.Spec.Ports[i]
		number, ok := podspec.TargetPort(pod, p)
		if !ok {
			continue
		}
		ports = append(ports, discoveryv1.EndpointPort{
			Name:        new(p.Name),
			Protocol:    new(p.Protocol),
			Port:        &number,
			AppProtocol: p.AppProtocol,
		})
	}
	slices.SortFunc(ports, func(a, b discoveryv1.EndpointPort) int {
		return cmp.Or(cmp.Compare(*a.Name, *b.Name), cmp.Compare(*a.Port, *b.Port))
	})
	return ports
}

func endpointOf(svc *corev1.Service, pod *corev1.Pod) discoveryv1.Endpoint {
	publish := svc.Spec.PublishNotReadyAddresses
	terminating := pod.DeletionTimestamp != nil
	e := discoveryv1.Endpoint{
		Addresses: []string{pod.Status.PodIP},
		Conditions: discoveryv1.EndpointConditions{
			Ready:       new(publish || isReady(pod)),
			Serving:     new(publish || podstatus.PodReady(pod)),
			Terminating: &terminating,
		},
		TargetRef: &corev1.ObjectReference{
			Kind:      "Pod",
			Namespace: pod.Namespace,
			Name:      pod.Name,
			UID:       pod.UID,
		},
	}
	if pod.Spec.NodeName != "" {
		e.NodeName = &pod.Spec.NodeName
	}
	if pod.Spec.Hostname != "" && pod.Spec.Subdomain == svc.Name {
		e.Hostname = &pod.Spec.Hostname
	}
	return e
}
