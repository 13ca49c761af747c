package check

import (
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/util/intstr"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/manifest"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
)

// declaredPods are the Pods of one workload, or a bare Pod.
type declaredPods struct {
	title    string
	labels   labels.Set
	replicas int
	varies   bool // the repository does not say how many there are
	stopped  int  // how many of them one backup stops
}

// backupStopNotes names the budgets that never allow the stop that a claim's backups need.
func backupStopNotes(c *manifest.Compilation) (notes []object.Problem) {
	if c.Settings.Backups == nil {
		return nil
	}
	byNamespace := podsByNamespace(c)
	for d, budget := range manifest.OfType[*policyv1.PodDisruptionBudget](c.All) {
		selected := selectPods(budget, byNamespace[budget.Namespace])
		allowed, field := mostDisruptions(budget, selected)
		for _, pods := range selected {
			if field != "" && pods.stopped > allowed {
				const text = "never lets %s stop, so no scheduled backup of its claim with %s can be made: " +
					"remove that annotation, or relax the budget"
				note := d.FieldProblem(object.CodeConflict, field, text, pods.title, object.BackupStopAnnotation)
				notes = append(notes, note)
			}
		}
	}
	return notes
}

func podsByNamespace(c *manifest.Compilation) map[string][]declaredPods {
	isScaled := map[decode.Identity]bool{}
	for _, d := range c.All {
		if id, ok := manifest.ScaleTarget(d); ok {
			isScaled[id] = true
		}
	}
	byNamespace := map[string][]declaredPods{}
	for _, d := range c.All {
		template, _ := d.PodTemplate()
		if template == nil {
			continue
		}
		pods := declaredPods{title: d.Name(), labels: template.Labels, varies: isScaled[d.ID]}
		pods.count(d.Object)
		for _, name := range provision.Claims(&corev1.Pod{Spec: template.Spec}) {
			claimID := decode.Identity{Kind: "PersistentVolumeClaim", Namespace: d.ID.Namespace, Name: name}
			claim, ok := c.ByID[claimID]
			if ok && stopsForBackups(claim.Object.GetAnnotations()) {
				pods.stopped = pods.replicas
			}
		}
		byNamespace[d.ID.Namespace] = append(byNamespace[d.ID.Namespace], pods)
	}
	return byNamespace
}

// count sets the number of Pods, and how many are stopped for a claim of their own.
func (p *declaredPods) count(obj object.Object) {
	switch o := obj.(type) {
	case *corev1.Pod:
		p.replicas = 1
	case *appsv1.Deployment:
		p.replicas = int(ptr.Deref(o.Spec.Replicas, 1))
	case *appsv1.StatefulSet:
		p.replicas = int(ptr.Deref(o.Spec.Replicas, 1))
		for i := range o.Spec.VolumeClaimTemplates {
			if stopsForBackups(o.Spec.VolumeClaimTemplates[i].Annotations) {
				p.stopped = min(p.replicas, 1)
			}
		}
	default:
		p.varies = true
	}
}

func stopsForBackups(annotations map[string]string) bool {
	return annotations[object.BackupStopAnnotation] == "true" && annotations[object.BackupAnnotation] != "false"
}

// selectPods returns the Pods of a budget, or none if their number is not known.
func selectPods(budget *policyv1.PodDisruptionBudget, all []declaredPods) (selected []declaredPods) {
	selector, err := metav1.LabelSelectorAsSelector(budget.Spec.Selector)
	if err != nil {
		return nil
	}
	for _, pods := range all {
		if !selector.Matches(pods.labels) {
			continue
		}
		if pods.varies {
			return nil
		}
		selected = append(selected, pods)
	}
	return selected
}

// mostDisruptions returns how many Pods may stop while all are Ready, and the field that says so, if any.
func mostDisruptions(budget *policyv1.PodDisruptionBudget, selected []declaredPods) (allowed int, field string) {
	total := 0
	for _, pods := range selected {
		total += pods.replicas
	}
	if n, err := intstr.GetScaledValueFromIntOrPercent(budget.Spec.MaxUnavailable, total, true); err == nil {
		return n, "spec.maxUnavailable"
	}
	if n, err := intstr.GetScaledValueFromIntOrPercent(budget.Spec.MinAvailable, total, true); err == nil {
		return max(total-n, 0), "spec.minAvailable"
	}
	return total, ""
}
