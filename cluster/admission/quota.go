package admission

import (
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/kubectl/pkg/util/qos"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/wording"
)

func hardField(name corev1.ResourceName) string { return "spec.hard[" + string(name) + "]" }

// checkQuota rejects the resources of a quota that nothing would ever count towards.
func (c *checker) checkQuota(i int, quota *corev1.ResourceQuota) {
	for _, name := range sortedResourceNames(quota.Spec.Hard) {
		switch {
		case !strings.Contains(string(name), "/"): // validation checks the standard names
		case name == countPods || isExtendedRequest(name):
		case !isStorageClassResource(name) && !isObjectCount(name):
			c.add(i, hardField(name), "is not a resource that Mainstay counts: %s", adviceForUnsupported(name))
		case !matchesScopes(quota, nil):
			c.add(i, hardField(name),
				"a quota with scopes counts only Pods: move this resource to a quota without scopes")
		}
	}
}

// isExtendedRequest reports whether name is like requests.nvidia.com/gpu.
func isExtendedRequest(name corev1.ResourceName) bool {
	extended, ok := strings.CutPrefix(string(name), requestsPrefix)
	return ok && !strings.Contains(extended, "kubernetes.io/") && !strings.Contains(extended, ".k8s.io/")
}

// isStorageClassResource reports whether name counts the claims or the storage of one StorageClass.
func isStorageClassResource(name corev1.ResourceName) bool {
	_, suffix, _ := strings.Cut(string(name), classInfix)
	return suffix == string(corev1.ResourceRequestsStorage) || suffix == string(corev1.ResourcePersistentVolumeClaims)
}

func isObjectCount(name corev1.ResourceName) bool {
	return slices.ContainsFunc(CountedKinds(), func(k object.Kind) bool { return countResourceName(k) == name })
}

// adviceForUnsupported returns the advice for a resource that is not counted.
func adviceForUnsupported(name corev1.ResourceName) string {
	if counted, ok := strings.CutPrefix(string(name), countPrefix); ok {
		if kind, known := object.ByName(counted); known && isObjectCount(countResourceName(kind)) {
			return "write " + string(countResourceName(kind))
		}
		return "remove it"
	}
	request := requestsPrefix + strings.TrimPrefix(string(name), limitsPrefix)
	if !strings.HasPrefix(string(name), requestsPrefix) && isExtendedRequest(corev1.ResourceName(request)) {
		return "write " + display.Shorten(request)
	}
	return "remove it"
}

// checkRequired reports containers without a request or limit of cpu or memory that a quota counts. Such containers
// could use any amount without being counted.
func (c *checker) checkRequired(i int, specPath string, pod *corev1.Pod, quotas []*corev1.ResourceQuota) {
	reader := wording.For(c.all[i].Object)
	for _, quota := range quotas {
		if !matchesScopes(quota, pod) {
			continue
		}
		for path, container := range containerFields(specPath, &pod.Spec) {
			var keys []string
			for _, name := range missingResources(quota, container) {
				keys = append(keys, reader.Text(wording.Code(name)))
			}
			if len(keys) > 0 {
				list := strings.Join(slices.Compact(keys), ", ")
				text := reader.Text(wording.ResourcesRequired, c.describe(quota), list)
				c.add(i, path+".resources", "%s", text)
			}
		}
	}
}

// missingResources returns the requests and limits of cpu and memory that a quota counts and a container lacks.
func missingResources(quota *corev1.ResourceQuota, container *corev1.Container) (missing []string) {
	counts := func(name corev1.ResourceName) bool {
		_, ok := quota.Spec.Hard[name]
		return ok
	}
	for _, name := range []corev1.ResourceName{corev1.ResourceCPU, corev1.ResourceMemory} {
		request, limit := amountsOf(container.Resources, name)
		if !request.set && (counts(name) || counts(requestsPrefix+name)) {
			missing = append(missing, requestsPrefix+string(name))
		}
		if !limit.set && counts(limitsPrefix+name) {
			missing = append(missing, limitsPrefix+string(name))
		}
	}
	return missing
}

// matchesScopes reports whether a Pod is in all scopes of a quota. A nil Pod stands for an object of another kind,
// which is in no scope.
func matchesScopes(quota *corev1.ResourceQuota, pod *corev1.Pod) bool {
	for _, name := range quota.Spec.Scopes {
		scope := corev1.ScopedResourceSelectorRequirement{ScopeName: name, Operator: corev1.ScopeSelectorOpExists}
		if pod == nil || !inScope(scope, pod) {
			return false
		}
	}
	if selector := quota.Spec.ScopeSelector; selector != nil {
		for _, scope := range selector.MatchExpressions {
			if pod == nil || !inScope(scope, pod) {
				return false
			}
		}
	}
	return true
}

func inScope(scope corev1.ScopedResourceSelectorRequirement, pod *corev1.Pod) bool {
	switch scope.ScopeName {
	case corev1.ResourceQuotaScopeTerminating:
		return pod.Spec.ActiveDeadlineSeconds != nil
	case corev1.ResourceQuotaScopeNotTerminating:
		return pod.Spec.ActiveDeadlineSeconds == nil
	case corev1.ResourceQuotaScopeBestEffort:
		return qos.ComputePodQOS(pod) == corev1.PodQOSBestEffort
	case corev1.ResourceQuotaScopeNotBestEffort:
		return qos.ComputePodQOS(pod) != corev1.PodQOSBestEffort
	case corev1.ResourceQuotaScopePriorityClass:
		return selectsClass(scope, pod.Spec.PriorityClassName)
	case corev1.ResourceQuotaScopeCrossNamespacePodAffinity:
		return slices.ContainsFunc(affinityTerms(pod.Spec.Affinity), func(term corev1.PodAffinityTerm) bool {
			return len(term.Namespaces) > 0 || term.NamespaceSelector != nil
		})
	}
	return false
}

func selectsClass(scope corev1.ScopedResourceSelectorRequirement, class string) bool {
	listed := class != "" && slices.Contains(scope.Values, class)
	switch scope.Operator {
	case corev1.ScopeSelectorOpIn:
		return listed
	case corev1.ScopeSelectorOpNotIn:
		return !listed
	case corev1.ScopeSelectorOpDoesNotExist:
		return class == ""
	}
	return class != ""
}

// affinityTerms returns all terms of Pod affinity and anti-affinity. affinity may be nil.
func affinityTerms(affinity *corev1.Affinity) (terms []corev1.PodAffinityTerm) {
	if affinity == nil {
		return nil
	}
	for _, a := range []*corev1.PodAffinity{affinity.PodAffinity, (*corev1.PodAffinity)(affinity.PodAntiAffinity)} {
		if a == nil {
			continue
		}
		terms = append(terms, a.RequiredDuringSchedulingIgnoredDuringExecution...)
		for _, preferred := range a.PreferredDuringSchedulingIgnoredDuringExecution {
			terms = append(terms, preferred.PodAffinityTerm)
		}
	}
	return terms
}
