package admission

import (
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/mainstay-cluster/mainstay/internal/wording"
)

// maxConsumersShown is how many of a resource's largest consumers a message names.
const maxConsumersShown = 3

// ExceededQuota describes a resource whose demand in a namespace exceeds a quota. The finding refers to the quota.
type ExceededQuota struct {
	Problem
	Excess resource.Quantity
}

// ExceededQuotas returns the quotas that a repository exceeds in a cluster, in the order of all.
func ExceededQuotas(all []Declared, live LiveState) []ExceededQuota {
	return indexRepository(all).exceededQuotas(live)
}

func (r *repository) exceededQuotas(live LiveState) (found []ExceededQuota) {
	if len(r.quotas) == 0 {
		return nil
	}
	demands := r.demandsByNamespace(live)
	for i, d := range r.all {
		quota, ok := d.Object.(*corev1.ResourceQuota)
		if !ok {
			continue
		}
		covered := slices.DeleteFunc(slices.Clone(demands[quota.Namespace]), func(d demand) bool {
			return !matchesScopes(quota, d.pod)
		})
		total := corev1.ResourceList{}
		for _, d := range covered {
			addScaled(total, d.usage, 1)
		}
		for _, name := range sortedResourceNames(quota.Spec.Hard) {
			needed, hard := total[canonical(name)].DeepCopy(), quota.Spec.Hard[name]
			if needed.Cmp(hard) <= 0 || hard.Sign() < 0 { // validation reports a negative quota
				continue
			}
			const text = "is %s, but the namespace needs %s: %s; raise the quota, or reduce usage"
			message := fmt.Sprintf(text, &hard, &needed, largestConsumers(covered, canonical(name)))
			needed.Sub(hard)
			found = append(found, ExceededQuota{Problem{i, hardField(name), message}, needed})
		}
	}
	return found
}

// largestConsumers describes the demands that use the most of a resource.
func largestConsumers(demands []demand, name corev1.ResourceName) string {
	consumers := slices.DeleteFunc(slices.Clone(demands), func(d demand) bool {
		size := d.usage[name]
		return size.IsZero()
	})
	slices.SortStableFunc(consumers, func(a, b demand) int {
		size := b.usage[name]
		return size.Cmp(a.usage[name])
	})
	var texts []string
	for _, d := range consumers[:min(len(consumers), maxConsumersShown)] {
		texts = append(texts, d.describe(name))
	}
	if more := len(consumers) - maxConsumersShown; more > 0 {
		texts = append(texts, fmt.Sprintf("and %d more", more))
	}
	return strings.Join(texts, ", ")
}

// describe returns a text such as "2 for Deployment web (web.yaml:1; 4 Pods)".
func (d demand) describe(name corev1.ResourceName) string {
	details := "left over from an earlier commit"
	if d.source.Path != "" {
		details = fmt.Sprintf("%s:%d", d.source.Path, d.source.Line)
	}
	if d.podCount != "" {
		details += "; " + d.podCount
	}
	size := d.usage[name]
	return fmt.Sprintf("%s for %s (%s)", &size, wording.Declared(d.source.Object), details)
}
