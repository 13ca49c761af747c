package simulate

import (
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/mainstay-cluster/mainstay/controllers/endpoints"
	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/hostport"
	"github.com/mainstay-cluster/mainstay/internal/object/listening"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/plan/effect"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// recordStop records a Pod that has stopped, if it was the last ready one of its workload.
func (f *fork) recordStop(r state.Reader, pod *corev1.Pod) {
	o := ownerOf(r, pod)
	if f.lastStopped[o] != nil || !podstatus.PodReady(pod) {
		return
	}
	if _, workload := tables.Owners(r, pod); workload != nil {
		for other := range tables.PodsOf(r, workload) {
			if podcontrol.Healthy(other) {
				return
			}
		}
	}
	f.lastStopped[o] = pod
}

// markGaps sets the Gap of each workload that has lost all its Pods before it got new ones.
func (f *fork) markGaps(workloads []effect.Workload, after state.Reader) {
	if len(f.lastStopped) == 0 {
		return
	}
	hosts := hostsByService(after)
	for i := range workloads {
		w := &workloads[i]
		if pod := f.lastStopped[owner{w.Namespace, w.Kind, w.Name}]; pod != nil && w.Replaced > 0 {
			w.Gap = gapOf(after, pod, hosts)
		}
	}
}

func isUDP(port corev1.ServicePort) bool { return port.Protocol == corev1.ProtocolUDP }

// gapOf returns nil if no client connects to a Pod.
func gapOf(r state.Reader, pod *corev1.Pod, hosts map[state.Key][]string) *effect.Gap {
	gap := &effect.Gap{}
	for c := range podspec.Containers(&pod.Spec) {
		for _, port := range c.Ports {
			gap.PublishesPorts = gap.PublishesPorts || port.HostPort != 0
			gap.PublishesUDP = gap.PublishesUDP || port.HostPort != 0 && port.Protocol == corev1.ProtocolUDP
		}
	}
	for svc := range state.List[*corev1.Service](r, pod.Namespace) {
		selector := labels.SelectorFromValidatedSet(svc.Spec.Selector)
		if !selector.Empty() && selector.Matches(labels.Set(pod.Labels)) {
			gap.Hosts = append(gap.Hosts, hosts[state.KeyOf(svc)]...)
			isPublished := svc.Spec.Type == corev1.ServiceTypeLoadBalancer || len(hostport.OfService(svc)) > 0
			gap.PublishesPorts = gap.PublishesPorts || isPublished
			gap.PublishesUDP = gap.PublishesUDP || isPublished && slices.ContainsFunc(svc.Spec.Ports, isUDP)
			gap.HoldsConnections = gap.HoldsConnections || endpoints.HoldsConnections(svc) && !pod.Spec.HostNetwork
		}
	}
	slices.Sort(gap.Hosts)
	gap.Hosts = slices.Compact(gap.Hosts)
	if took, known := health.StartDuration(pod); known {
		gap.StartSeconds = max(1, int(took/time.Second))
	}
	if ports, _ := listening.ReachablePorts(pod); len(ports)+len(gap.Hosts) == 0 && !gap.PublishesPorts {
		return nil
	}
	return gap
}
