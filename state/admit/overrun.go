package admit

import (
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/mainstay-cluster/mainstay/object"
)

// usersShown is how many of a resource's largest users a message names.
const usersShown = 3

// Overrun is a resource of which a namespace needs more than a quota allows. The finding is about the quota.
type Overrun struct {
	Finding
	Excess resource.Quantity
}

// Overruns returns the quotas that a repository exceeds in a cluster, in the order of all.
func Overruns(all []Declared, live Live) []Overrun { return index(all).overruns(live) }

func (r *repository) overruns(live Live) (found []Overrun) {
	if len(r.quotas) == 0 {
		return nil
	}
	demands := r.tally(live)
	for i, d := range r.all {
		quota, ok := d.Object.(*corev1.ResourceQuota)
		if !ok {
			continue
		}
		covered := slices.DeleteFunc(slices.Clone(demands[quota.Namespace]), func(d demand) bool {
			return !covers(quota, d.pod)
		})
		total := corev1.ResourceList{}
		for _, d := range covered {
			add(total, d.use, 1)
		}
		for _, name := range namesIn(quota.Spec.Hard) {
			needed, hard := total[canonical(name)].DeepCopy(), quota.Spec.Hard[name]
			if needed.Cmp(hard) <= 0 || hard.Sign() < 0 { // validation reports a negative quota
				continue
			}
			const text = "is %s, but the namespace needs %s: %s; raise the quota, or use less"
			message := fmt.Sprintf(text, &hard, &needed, largestUsers(covered, canonical(name)))
			needed.Sub(hard)
			found = append(found, Overrun{Finding{i, hardField(name), message}, needed})
		}
	}
	return found
}

// largestUsers describes the demands that use most of a resource.
func largestUsers(demands []demand, name corev1.ResourceName) string {
	users := slices.DeleteFunc(slices.Clone(demands), func(d demand) bool {
		size := d.use[name]
		return size.IsZero()
	})
	slices.SortStableFunc(users, func(a, b demand) int {
		size := b.use[name]
		return size.Cmp(a.use[name])
	})
	var texts []string
	for _, d := range users[:min(len(users), usersShown)] {
		texts = append(texts, d.describe(name))
	}
	if more := len(users) - usersShown; more > 0 {
		texts = append(texts, fmt.Sprintf("and %d more", more))
	}
	return strings.Join(texts, ", ")
}

// describe returns a text such as "2 for Deployment web (web.yaml:1; 4 Pods)".
func (d demand) describe(name corev1.ResourceName) string {
	details := "left from an earlier commit"
	if d.by.Path != "" {
		details = fmt.Sprintf("%s:%d", d.by.Path, d.by.Line)
	}
	if d.count != "" {
		details += "; " + d.count
	}
	size, obj := d.use[name], d.by.Object
	return fmt.Sprintf("%s for %s %s (%s)", &size, object.KindOf(obj).Kind, object.Shorten(obj.GetName()), details)
}
