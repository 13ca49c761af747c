package revision

import (
	"maps"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/responses"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// addPodsBehindEntrances makes the pages of each entrance count as those of the Pods behind it, unless a node has seen
// the responses of such a Pod itself.
func (c *collector) addPodsBehindEntrances(reports nodeReports) {
	namespaces, busy := sets.New[string](), maps.Clone(reports.busy)
	for _, e := range c.Expected {
		namespaces.Insert(e.Namespace)
	}
	for _, namespace := range sets.List(namespaces.Delete("")) {
		for svc := range state.List[*corev1.Service](c, namespace) {
			id := responses.ServiceID(svc.Namespace, svc.Name)
			if !busy[id] && reports.behind[id] == nil {
				continue
			}
			for _, entrance := range c.health.EntrancesOf(svc) {
				c.addPodsBehind(entrance, id, reports)
			}
		}
	}
}

// addPodsBehind adds what routers have seen at the Service of an entrance to the Services that give the Pods behind it
// their names.
func (c *collector) addPodsBehind(entrance object.Object, service string, r nodeReports) {
	for _, pod := range health.PodsBehind(c, entrance, r.behind[service]) {
		_, workload := tables.Owners(c, pod)
		if workload == nil {
			continue
		}
		own, address := responses.ServiceID(pod.Namespace, workload.GetName()), pod.Status.PodIP
		r.busy[own] = r.busy[own] || r.busy[service]
		_, isKnown := r.of(address)
		failure, isReported := r.behind[service][address]
		if isReported && (!isKnown || r.entrances[address] != nil) {
			r.failures.add(own, address, failure)
			r.entrances[address] = entrance
			c.shareFailure(entrance, failure, r)
		}
	}
}

// shareFailure replaces the failure of an entrance that is new itself with that of a Pod behind it, which may be nil.
// Otherwise the entrance could fail the commit a moment earlier, and get all the blame.
func (c *collector) shareFailure(entrance object.Object, failure *responses.Failure, r nodeReports) {
	for _, pod := range podsOf(c, entrance) {
		for _, byAddress := range r.failures {
			if failure != nil && byAddress[pod.Status.PodIP] != nil {
				byAddress[pod.Status.PodIP] = failure
			}
		}
	}
}
