package admission

import (
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	resourcehelper "k8s.io/component-helpers/resource"

	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/state"
)

// Parts of the names in a ResourceQuota.
const (
	requestsPrefix = "requests."
	limitsPrefix   = "limits."
	countPrefix    = "count/"
	classInfix     = ".storageclass.storage.k8s.io/"
)

const countPods = countPrefix + corev1.ResourcePods

// canonical maps equivalent resource names to a single name: cpu to requests.cpu, and secrets to count/secrets.
func canonical(name corev1.ResourceName) corev1.ResourceName {
	switch name {
	case corev1.ResourceCPU, corev1.ResourceMemory, corev1.ResourceEphemeralStorage:
		return requestsPrefix + name
	case corev1.ResourceConfigMaps, corev1.ResourceSecrets, corev1.ResourceServices, corev1.ResourceQuotas,
		corev1.ResourceReplicationControllers, corev1.ResourcePersistentVolumeClaims:
		return countPrefix + name
	}
	if strings.HasPrefix(string(name), corev1.ResourceHugePagesPrefix) {
		return requestsPrefix + name
	}
	return name
}

func countResourceName(kind object.Kind) corev1.ResourceName {
	return corev1.ResourceName(countPrefix + kind.GroupResource().String())
}

// CountedKinds lists the kinds whose objects a ResourceQuota can count. EndpointSlices are omitted, because their
// number does not follow from the repository.
func CountedKinds() []object.Kind {
	return slices.DeleteFunc(object.Kinds(), func(k object.Kind) bool {
		return !k.Namespaced || !k.Declarable || k.Kind == "EndpointSlice"
	})
}

func countQuantity(n int) resource.Quantity {
	return *resource.NewQuantity(int64(n), resource.DecimalSI)
}

// addScaled adds n times usage to total.
func addScaled(total, usage corev1.ResourceList, n int) {
	for name, size := range usage {
		size = size.DeepCopy()
		size.Mul(int64(n))
		sum := total[name]
		sum.Add(size)
		total[name] = sum
	}
}

// podUsage returns what a Pod uses, by canonical names. A finished Pod only counts as an object.
func podUsage(pod *corev1.Pod) corev1.ResourceList {
	usage := corev1.ResourceList{countPods: countQuantity(1)}
	if podstatus.PodFinished(pod) {
		return usage
	}
	usage[corev1.ResourcePods] = countQuantity(1)
	for name, size := range resourcehelper.PodRequests(pod, resourcehelper.PodResourcesOptions{}) {
		usage[requestsPrefix+name] = size
	}
	for name, size := range resourcehelper.PodLimits(pod, resourcehelper.PodResourcesOptions{}) {
		usage[limitsPrefix+name] = size
	}
	return usage
}

// objectUsage returns what an object other than a Pod uses itself, by canonical names. defaultClass is the StorageClass
// of claims that name none.
func objectUsage(obj object.Object, defaultClass string) corev1.ResourceList {
	usage := corev1.ResourceList{countResourceName(object.KindOf(obj)): countQuantity(1)}
	switch o := obj.(type) {
	case *corev1.Service:
		usage[corev1.ResourceServicesNodePorts] = countQuantity(nodePorts(o))
		if o.Spec.Type == corev1.ServiceTypeLoadBalancer {
			usage[corev1.ResourceServicesLoadBalancers] = countQuantity(1)
		}
	case *corev1.PersistentVolumeClaim:
		size := o.Spec.Resources.Requests[corev1.ResourceStorage].DeepCopy()
		size.RoundUp(0)
		usage[corev1.ResourceRequestsStorage] = size
		class, hasClass := provision.ClaimClass(o)
		if !hasClass {
			class = defaultClass
		}
		prefix := corev1.ResourceName(class + classInfix)
		usage[prefix+corev1.ResourceRequestsStorage] = size
		usage[prefix+corev1.ResourcePersistentVolumeClaims] = countQuantity(1)
	}
	return usage
}

// nodePorts returns how many node ports a Service has or will get.
func nodePorts(s *corev1.Service) (n int) {
	if s.Spec.Type != corev1.ServiceTypeNodePort && s.Spec.Type != corev1.ServiceTypeLoadBalancer {
		return 0
	}
	allocate := s.Spec.AllocateLoadBalancerNodePorts
	for _, port := range s.Spec.Ports {
		if allocate == nil || *allocate || port.NodePort != 0 {
			n++
		}
	}
	return n
}

// QuotaUsage returns how much of each resource in a quota the objects in the store use.
func QuotaUsage(r state.Reader, quota *corev1.ResourceQuota) corev1.ResourceList {
	total := corev1.ResourceList{}
	for pod := range state.List[*corev1.Pod](r, quota.Namespace) {
		if matchesScopes(quota, pod) {
			addScaled(total, podUsage(pod), 1)
		}
	}
	defaultClass := volumes.DefaultClass(r)
	for _, kind := range CountedKinds() {
		if kind.Kind == "Pod" || !matchesScopes(quota, nil) {
			continue
		}
		for obj := range state.ListKind(r, kind, quota.Namespace) {
			addScaled(total, objectUsage(obj, defaultClass), 1)
		}
	}
	used := make(corev1.ResourceList, len(quota.Spec.Hard))
	for name := range quota.Spec.Hard {
		used[name] = total[canonical(name)]
	}
	return used
}
