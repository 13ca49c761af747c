package revision

import (
	"cmp"
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	apiequality "k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/intstr"
	"k8s.io/apimachinery/pkg/util/json"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/lasting"
	"github.com/mainstay-cluster/mainstay/internal/object/listening"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/internal/wording"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
	"github.com/mainstay-cluster/mainstay/verdict"
)

// reversal is a workload, a Job or a declared Pod whose template a rollback would change.
type reversal struct {
	name      wording.Ref
	namespace string
	live      object.Object           // nil if it no longer exists, like a Job that has expired
	old       *corev1.PodTemplateSpec // nil if the rollback would delete it
	current   *corev1.PodTemplateSpec // nil if the commit has deleted it, perhaps to rename it
	pods      []*corev1.Pod           // those of the current template
	// mayHaveRun means that Pods of a newer template may have run, and are gone.
	mayHaveRun bool
}

// Reversals implements verdict.Facts.
func (c *collector) Reversals() (found []verdict.Reversal) {
	all := reversals(c, c.rev)
	for _, v := range all {
		if v.current == nil {
			found = append(found, c.revival(v, all))
			continue
		}
		if !v.replacesPods() {
			continue
		}
		starting := slices.DeleteFunc(slices.Clone(v.pods), func(pod *corev1.Pod) bool {
			return !c.health.MayBeStarting(pod)
		})
		before := c.Expectation(object.SubjectOf(v.live))
		found = append(found, verdict.Reversal{
			Workload:       v.live,
			Name:           v.name,
			UpgradedVolume: v.upgradedVolume(all),
			CanWrite:       len(v.volumes(v.current, anyContainer)) > 0,
			HasNewImage:    slices.ContainsFunc(slices.Collect(podspec.Containers(&v.current.Spec)), v.hasNewImage),
			IsStarting:     len(starting) > 0,
			HasConnected:   slices.ContainsFunc(starting, listening.HasConnected),
			Works:          len(v.pods) > 0 && c.health.Works(v.live) && !c.isBetweenCrashes(v.live),
			Serves:         len(before.Opened) > 0 || slices.ContainsFunc(v.pods, mayListen),
			StopsFirst:     stopsFirst(v.live),
			WasDown:        before.New,
		})
	}
	return found
}

// revival describes a workload that the commit has deleted. A new workload on its volumes counts as its successor.
func (c *collector) revival(deleted *reversal, all []*reversal) verdict.Reversal {
	found := verdict.Reversal{Name: deleted.name, UpgradedVolume: deleted.upgradedVolume(all)}
	used := deleted.volumes(deleted.old, anyContainer)
	isUsed := func(name string) bool { return slices.Contains(used, name) }
	for _, v := range all {
		isNew := v.old == nil && v.namespace == deleted.namespace
		isSuccessor := isNew && slices.ContainsFunc(v.volumes(v.current, anyContainer), isUsed)
		if found.UpgradedVolume == "" && isSuccessor && slices.ContainsFunc(v.pods, c.health.MayBeStarting) {
			return verdict.Reversal{Name: v.name, CanWrite: true, IsStarting: true}
		}
	}
	return found
}

func anyContainer(*corev1.Container) bool { return true }

// mayListen reports whether a ready Pod has a listening socket, or does not report any.
func mayListen(pod *corev1.Pod) bool {
	sockets, _, known := listening.Of(pod)
	return podstatus.PodReady(pod) && (!known || len(sockets) > 0)
}

func (c *collector) isBetweenCrashes(workload object.Object) bool {
	isRecovering := func(f verdict.Fact) bool { return c.now.Before(c.RecoveredAt(f)) }
	return slices.ContainsFunc(c.exitsOf(workload, object.Expectation{}), isRecovering)
}

// reversals returns what has another Pod template than in the last good revision.
func reversals(r state.Reader, failed *object.Revision) (all []*reversal) {
	affected, moved := affectedEarlier(r, failed), map[string]bool{}
	for lastGood := range state.List[*object.LastGood](r, "") {
		source, isDeclared := state.Get[*object.Source](r, state.KeyOf(lastGood))
		if !isDeclared {
			all = appendDeleted(all, lastGood)
			continue
		}
		kind, _ := object.ByGVK(schema.FromAPIVersionAndKind(source.Spec.APIVersion, source.Spec.Kind))
		if kind.Workload == nil && kind.Kind != "Pod" {
			continue
		}
		key := state.Key{Namespace: source.Namespace, Name: source.Spec.Name}
		subject := object.Subject{Kind: kind.Kind, Namespace: key.Namespace, Name: key.Name}
		v := &reversal{
			name:       tables.Name(r, kind.Kind, key),
			namespace:  key.Namespace,
			old:        declaredTemplate(kind, lastGood.Spec.Declared),
			current:    declaredTemplate(kind, source.Spec.Declared),
			mayHaveRun: affected[subject],
		}
		if live, exists := state.GetKind(r, kind, key); exists {
			v.live, v.pods = live, slices.Collect(upToDatePods(r, live))
		}
		hasExpired := source.Run() != "" && len(v.pods) == 0 && tables.ResultOf(r, source) != nil
		if hasExpired || len(vanishedWriters(failed, subject, v.pods)) > 0 {
			v.mayHaveRun = true
		}
		if v.current != nil && !apiequality.Semantic.DeepEqual(v.old, v.current) {
			all = append(all, v)
			v.addMovedTags(moved, lastGood.Spec.Images)
		}
	}
	for _, v := range all {
		v.renameImages(moved)
	}
	return all
}

// appendDeleted appends a workload that the commit has deleted, and that a rollback would start again.
func appendDeleted(all []*reversal, lastGood *object.LastGood) []*reversal {
	kind, known := object.ByGVK(schema.FromAPIVersionAndKind(lastGood.Spec.APIVersion, lastGood.Spec.Kind))
	if !known || !(object.Subject{Kind: kind.Kind}).IsLongRunning() {
		return all
	}
	obj := kind.New()
	if json.Unmarshal(lastGood.Spec.Declared, obj) != nil {
		return all
	}
	obj.SetNamespace(lastGood.Namespace)
	return append(all, &reversal{name: wording.Name(obj), namespace: lastGood.Namespace, old: templateOf(obj)})
}

// addMovedTags adds the images whose tags mean something else now than for the old template. history is that of the
// last good revision.
func (v *reversal) addMovedTags(moved map[string]bool, history []object.TemplateImages) {
	if len(history) == 0 {
		return
	}
	for _, pod := range v.pods {
		pulled := object.PulledDigests(pod)
		for c := range podspec.Containers(&pod.Spec) {
			old, current := history[0].Digests[c.Name], pulled[c.Name]
			if old != "" && current != "" && old != current {
				moved[c.Image] = true
			}
		}
	}
}

// renameImages makes the current template differ from the old one wherever a tag has moved. That includes Jobs, whose
// digests are not recorded.
func (v *reversal) renameImages(moved map[string]bool) {
	if v.current == nil {
		return
	}
	for c := range podspec.Containers(&v.current.Spec) {
		if moved[c.Image] {
			c.Image += " (moved)"
		}
	}
}

// affectedEarlier returns what the revisions between a failed one and its fallback have affected.
func affectedEarlier(r state.Reader, failed *object.Revision) map[object.Subject]bool {
	affected := map[object.Subject]bool{}
	for rev := range state.List[*object.Revision](r, "") {
		hasSameFallback := rev.Name != failed.Name && rev.Status.Fallback == failed.Status.Fallback
		if hasSameFallback && rev.Name != rev.Status.Fallback && isUnfinished(r, rev) {
			for _, e := range rev.Baseline().Expected {
				affected[e.Subject] = true
			}
		}
	}
	return affected
}

// isUnfinished reports whether a revision was active after its fallback last was, and was not rolled back.
func isUnfinished(r state.Reader, rev *object.Revision) bool {
	fallback, ok := state.Get[*object.Revision](r, state.Key{Name: rev.Status.Fallback})
	return ok && rev.Spec.Sequence > fallback.Spec.Sequence && !rev.Status.RolledBack
}

// declaredTemplate returns nil if there is no declaration.
func declaredTemplate(kind object.Kind, declared []byte) *corev1.PodTemplateSpec {
	obj := kind.New()
	if json.Unmarshal(declared, obj) != nil {
		return nil
	}
	return templateOf(obj)
}

// templateOf returns the template of a workload or a Pod, or else nil. It shares memory with the object.
func templateOf(obj object.Object) *corev1.PodTemplateSpec {
	if pod, ok := obj.(*corev1.Pod); ok {
		return &corev1.PodTemplateSpec{Spec: pod.Spec}
	}
	workload := object.KindOf(obj).Workload
	if workload == nil {
		return nil
	}
	template := workload.Template(obj)
	if set, ok := obj.(*appsv1.StatefulSet); ok {
		template = template.DeepCopy()
		for _, claim := range set.Spec.VolumeClaimTemplates { // one name stands for the claims of all ordinals
			volume := corev1.Volume{Name: claim.Name}
			volume.PersistentVolumeClaim = &corev1.PersistentVolumeClaimVolumeSource{
				ClaimName: claim.Name + "-" + set.Name,
			}
			template.Spec.Volumes = append(template.Spec.Volumes, volume)
		}
	}
	return template
}

// replacesPods reports whether the rollback would stop Pods, and start others with the old template.
func (v *reversal) replacesPods() bool {
	switch v.live.(type) {
	case *appsv1.Deployment, *appsv1.StatefulSet, *appsv1.DaemonSet, *corev1.Pod:
		return v.old != nil && (v.mayHaveRun || slices.ContainsFunc(v.pods, podcontrol.Active))
	}
	return false
}

func (v *reversal) hasNewImage(c *corev1.Container) bool {
	return v.old == nil || !hasImage(v.old, c.Image)
}

func hasImage(template *corev1.PodTemplateSpec, image string) bool {
	for c := range podspec.Containers(&template.Spec) {
		if c.Image == image {
			return true
		}
	}
	return false
}

// volumes returns the lasting data that some containers of one of the templates can write to.
func (v *reversal) volumes(template *corev1.PodTemplateSpec, include func(*corev1.Container) bool) (names []string) {
	hasImageVolumes := slices.ContainsFunc(v.pods, func(pod *corev1.Pod) bool {
		return lasting.IsReported(&pod.Status)
	})
	for c := range podspec.Containers(&template.Spec) {
		if !include(c) {
			continue
		}
		names = append(names, lasting.Volumes(&template.Spec, c)...)
		if name := lasting.ImageVolumes(template, c.Name); name != "" && hasImageVolumes {
			names = append(names, name)
		}
	}
	return names
}

// upgradedVolume returns a volume on which the rollback would start an old image, and to which a newer one may have
// written, or "". The writer may be another workload, such as a migration's Job or the same one under a new name.
func (v *reversal) upgradedVolume(all []*reversal) string {
	for _, writer := range all {
		isSuspect := writer.mayHaveRun || slices.ContainsFunc(writer.pods, mayHaveWritten)
		if writer.current == nil || writer.namespace != v.namespace || !isSuspect {
			continue
		}
		successor := cmp.Or(v.current, writer.current)
		used := v.volumes(v.old, func(c *corev1.Container) bool { return !hasImage(successor, c.Image) })
		for _, name := range writer.volumes(writer.current, writer.hasNewImage) {
			if slices.Contains(used, name) {
				return name
			}
		}
	}
	return ""
}

// stopsFirst reports whether an update may stop a workload's last Pod before another one is available.
func stopsFirst(workload object.Object) bool {
	switch w := workload.(type) {
	case *appsv1.Deployment:
		rolling := w.Spec.Strategy.RollingUpdate
		if w.Spec.Strategy.Type == appsv1.RecreateDeploymentStrategyType || rolling == nil {
			return true
		}
		replicas := int(ptr.Deref(w.Spec.Replicas, 1))
		unavailable, _ := intstr.GetScaledValueFromIntOrPercent(rolling.MaxUnavailable, replicas, false)
		return unavailable >= replicas
	case *corev1.Pod:
		return true
	}
	return object.KindOf(workload).Workload.Rollout(workload).Desired <= 1
}
