package revision

import (
	"cmp"
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/intstr"
	"k8s.io/apimachinery/pkg/util/json"

	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/internal/object/kube"
	"github.com/mainstay-cluster/mainstay/internal/object/lasting"
	"github.com/mainstay-cluster/mainstay/internal/object/listening"
	"github.com/mainstay-cluster/mainstay/internal/object/overlap"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/internal/wording"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
	"github.com/mainstay-cluster/mainstay/verdict"
)

// reversal is a workload, a Job or a declared Pod whose template a rollback would change.
type reversal struct {
	state.Reader
	subject  object.Subject
	live     object.Object           // nil if it no longer exists, like a Job that has expired
	lastGood object.Object           // nil if the rollback would delete it
	old      *corev1.PodTemplateSpec // that of lastGood
	current  *corev1.PodTemplateSpec // nil if the commit has deleted it, perhaps to rename it

	oldPods []*corev1.Pod   // those of the old template, which are all that a workload has while it is held
	pods    []*corev1.Pod   // the others
	moved   map[string]bool // the images whose tags mean something else now than for the old template
	// hasExpired means that it is a Job that has run, and whose Pods are gone.
	hasExpired bool
	hasWritten bool // a new image may have
}

// Reversals implements verdict.Facts.
func (c *collector) Reversals() (found []verdict.Reversal) {
	all := c.reversals()
	for _, v := range all {
		switch {
		case v.old == nil || !v.subject.IsLongRunning():
		case v.current == nil:
			found = append(found, c.revival(v, all))
		case v.live != nil && (v.subject.Kind == "Pod" || slices.Contains(object.RollingKinds(), v.subject.Kind)):
			found = append(found, c.describe(v, all))
		}
	}
	return found
}

func (c *collector) describe(v *reversal, all []*reversal) verdict.Reversal {
	starting := slices.DeleteFunc(slices.Clone(v.pods), func(pod *corev1.Pod) bool {
		return !podcontrol.Active(pod) || !c.health.MayBeStarting(pod)
	})
	before, writable := c.Expectation(v.subject), v.volumes(v.current, anyContainer)
	return verdict.Reversal{
		Workload:     v.live,
		Name:         wording.Name(v.live),
		Upgraded:     v.upgradedVolumes(all),
		HowToShare:   v.howToShare(v.current),
		OldServes:    v.oldServes(),
		CanWrite:     len(writable) > 0,
		HasNewImage:  v.hasNewImages(&v.current.Spec),
		IsStarting:   len(starting) > 0,
		HasConnected: slices.ContainsFunc(starting, listening.HasConnected),
		Works:        slices.ContainsFunc(v.pods, podcontrol.Active) && c.works(v.live),
		Serves:       len(before.Opened) > 0 || slices.ContainsFunc(v.pods, mayListen),
		StopsFirst:   v.stopsFirst(),
		WasDown:      before.New,
	}
}

// revival describes a workload that the commit has deleted. A new workload on its volumes counts as its successor.
func (c *collector) revival(deleted *reversal, all []*reversal) verdict.Reversal {
	found := verdict.Reversal{Name: wording.Name(deleted.lastGood), Upgraded: deleted.upgradedVolumes(all)}
	found.HowToShare = deleted.howToShare(deleted.old)
	used := deleted.volumes(deleted.old, anyContainer)
	isUsed := func(volume lasting.Volume) bool { return slices.Contains(used, volume) }
	for _, v := range all {
		isNew := v.old == nil && v.subject.Namespace == deleted.subject.Namespace
		isSuccessor := isNew && slices.ContainsFunc(v.volumes(v.current, anyContainer), isUsed)
		if found.Upgraded == "" && isSuccessor && slices.ContainsFunc(v.pods, c.health.MayBeStarting) {
			found.Name, found.CanWrite, found.IsStarting = wording.Name(v.live), true, true
			break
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

// works reports whether a workload works, and is not just between two crashes.
func (c *collector) works(workload object.Object) bool {
	isRecovering := func(f verdict.Fact) bool { return c.now.Before(c.RecoveredAt(f)) }
	return c.health.Works(workload) && !slices.ContainsFunc(c.exitsOf(workload, object.Expectation{}), isRecovering)
}

// reversals returns what has another Pod template than in the last good revision.
func (c *collector) reversals() (all []*reversal) {
	moved := map[string]bool{} // They share it, because the digests of a Job are not recorded.
	for lastGood := range tables.LastGoods(c, c.Scope) {
		if v := newReversal(c, lastGood, moved); v != nil {
			all = append(all, v)
		}
	}
	recorded := c.recordedWriters()
	for _, v := range all {
		hasVanished := len(vanishedWriters(recorded, v.subject, v.pods)) > 0
		v.hasWritten = hasVanished || v.hasExpired || slices.ContainsFunc(v.pods, v.isWriter)
	}
	return all
}

// newReversal returns nil unless a rollback would change an object's Pod template. It adds its tags to moved.
func newReversal(r state.Reader, lastGood *object.LastGood, moved map[string]bool) *reversal {
	v := &reversal{Reader: r, lastGood: declaredWorkload(lastGood.Namespace, &lastGood.Spec), moved: moved}
	v.old = templateOf(v.lastGood)
	source, isDeclared := state.Get[*object.Source](r, state.KeyOf(lastGood))
	if !isDeclared && v.old != nil {
		v.subject = object.SubjectOf(v.lastGood)
		return v
	}
	if !isDeclared {
		return nil
	}
	declared := declaredWorkload(source.Namespace, &source.Spec)
	v.current = templateOf(declared)
	if v.current == nil || v.old != nil && podcontrol.SameTemplate(v.old, v.current) {
		return nil
	}
	v.subject = object.SubjectOf(declared)
	v.live = objectOf(r, v.subject)
	for _, pod := range podsOf(r, v.live) {
		if v.isOld(pod) {
			v.oldPods = append(v.oldPods, pod)
		} else {
			v.pods = append(v.pods, pod)
		}
	}
	v.hasExpired = source.Run() != "" && len(v.pods) == 0 && tables.ResultOf(r, source) != nil
	if history := lastGood.Spec.Images; len(history) > 0 {
		v.addMovedTags(history[0].Digests)
	}
	return v
}

// declaredWorkload returns a declared workload or Pod with its defaults. It returns nil for anything else.
func declaredWorkload(namespace string, spec *object.SourceSpec) object.Object {
	kind, known := object.ByGVK(schema.FromAPIVersionAndKind(spec.APIVersion, spec.Kind))
	if !known || kind.Workload == nil && kind.Kind != "Pod" {
		return nil
	}
	obj := kind.New()
	if json.Unmarshal(spec.Declared, obj) != nil {
		return nil
	}
	obj.SetNamespace(namespace)
	kube.Default(obj)
	return obj
}

// templateOf returns the template of a workload or a Pod, or else nil. It shares memory with the object.
func templateOf(obj object.Object) *corev1.PodTemplateSpec {
	if pod, ok := obj.(*corev1.Pod); ok {
		return &corev1.PodTemplateSpec{Spec: pod.Spec}
	}
	if obj == nil || object.KindOf(obj).Workload == nil {
		return nil
	}
	template := object.KindOf(obj).Workload.Template(obj)
	if set, ok := obj.(*appsv1.StatefulSet); ok {
		template = template.DeepCopy()
		for _, claim := range set.Spec.VolumeClaimTemplates { // the first claim stands for those of all ordinals
			volume := corev1.Volume{Name: claim.Name}
			volume.PersistentVolumeClaim = &corev1.PersistentVolumeClaimVolumeSource{
				ClaimName: claim.Name + "-" + set.Name + "-0",
			}
			template.Spec.Volumes = append(template.Spec.Volumes, volume)
		}
	}
	return template
}

// isOld reports whether a Pod was created from the old template.
func (v *reversal) isOld(pod *corev1.Pod) bool {
	creator, _ := tables.Owners(v, pod)
	switch {
	case v.old == nil:
		return false
	case creator == nil:
		return awaitsReplacement(pod) && !v.hasNewImages(&pod.Spec)
	}
	old := object.KindOf(v.lastGood).Workload.Template(v.lastGood)
	return object.ImagesKey(tables.TemplateOf(v, creator, pod)) == object.ImagesKey(old)
}

// oldServes reports whether the workload has all the Pods that a rollback needs. It would replace those whose
// configuration has changed.
func (v *reversal) oldServes() bool {
	missing := max(1, v.replicas())
	changes := object.ConfigChanges(templateOf(v.live).Annotations)
	for _, pod := range v.oldPods {
		if podcontrol.Healthy(pod) && object.ConfigChanges(pod.Annotations) == changes {
			missing--
		}
	}
	return missing <= 0
}

func (v *reversal) replicas() int {
	if workload := object.KindOf(v.live).Workload; workload != nil {
		return int(workload.Rollout(v.live).Desired)
	}
	return 1
}

// stopsFirst reports whether a rollback, which has the old strategy, may stop the last Pod before another is available.
func (v *reversal) stopsFirst() bool {
	d, isDeployment := v.lastGood.(*appsv1.Deployment)
	if !isDeployment {
		return v.replicas() <= 1
	}
	rolling := d.Spec.Strategy.RollingUpdate
	if rolling == nil || volumes.IsSingleWriter(v, d) {
		return true
	}
	unavailable, _ := intstr.GetScaledValueFromIntOrPercent(rolling.MaxUnavailable, v.replicas(), false)
	return unavailable >= v.replicas()
}

// addMovedTags adds the images for which the new Pods have pulled other digests than the old template has run.
func (v *reversal) addMovedTags(old object.Digests) {
	for _, pod := range v.pods {
		pulled := object.PulledDigests(pod)
		for c := range podspec.Containers(&pod.Spec) {
			if old[c.Name] != "" && pulled[c.Name] != "" && old[c.Name] != pulled[c.Name] {
				v.moved[c.Image] = true
			}
		}
	}
}

func (v *reversal) hasNewImage(c *corev1.Container) bool {
	return v.old == nil || v.lacksImage(v.old, c)
}

func (v *reversal) hasNewImages(spec *corev1.PodSpec) bool {
	return slices.ContainsFunc(slices.Collect(podspec.Containers(spec)), v.hasNewImage)
}

// lacksImage reports whether a template does not run the image of a container from the other side of the commit.
func (v *reversal) lacksImage(template *corev1.PodTemplateSpec, c *corev1.Container) bool {
	hasImage := func(other *corev1.Container) bool { return other.Image == c.Image }
	return v.moved[c.Image] || !slices.ContainsFunc(slices.Collect(podspec.Containers(&template.Spec)), hasImage)
}

// volumes returns the lasting data that some containers of a template can write to, unless it is declared shared. The
// newest commit decides that, although a rollback undoes its declaration.
func (v *reversal) volumes(
	template *corev1.PodTemplateSpec, include func(*corev1.Container) bool,
) (all []lasting.Volume) {
	for c := range podspec.Containers(&template.Spec) {
		if !include(c) {
			continue
		}
		all = append(all, lasting.Volumes(&template.Spec, c)...)
		claim := lasting.ImageVolumes(template, c.Name)
		hasMounted := func(pod *corev1.Pod) bool { return volumes.HasMountedImageClaim(pod, claim) }
		if claim != "" && slices.ContainsFunc(slices.Concat(v.pods, v.oldPods), hasMounted) {
			all = append(all, lasting.Volume{Claim: claim})
		}
	}
	return slices.DeleteFunc(all, func(volume lasting.Volume) bool {
		return volumes.IsDeclaredShared(v, v.keyOf(volume))
	})
}

func (v *reversal) keyOf(volume lasting.Volume) state.Key {
	return state.Key{Namespace: v.subject.Namespace, Name: volume.Claim}
}

// upgradedVolumes names the volumes on which the rollback would start an old image, and to which a newer one may have
// written. The writer may be another workload, such as a migration's Job or the same one under a new name.
func (v *reversal) upgradedVolumes(all []*reversal) string {
	var names []string
	for _, writer := range all {
		if !writer.hasWritten || writer.current == nil || writer.subject.Namespace != v.subject.Namespace {
			continue
		}
		successor := cmp.Or(v.current, writer.current)
		used := v.volumes(v.old, func(c *corev1.Container) bool { return v.lacksImage(successor, c) })
		for _, volume := range writer.volumes(writer.current, writer.hasNewImage) {
			claim := tables.Name(v, "PersistentVolumeClaim", v.keyOf(volume)).Short().As("volume")
			if name := cmp.Or(volume.Path, claim.String()); slices.Contains(used, volume) {
				names = append(names, name)
			}
		}
	}
	slices.Sort(names)
	return display.FirstFew(slices.Compact(names))
}

// howToShare returns "" unless a template writes to a claim that could be declared shared.
func (v *reversal) howToShare(template *corev1.PodTemplateSpec) string {
	for _, volume := range v.volumes(template, anyContainer) {
		claim, exists := state.Get[*corev1.PersistentVolumeClaim](v, v.keyOf(volume))
		isOfImage := dockeropts.IsImageClaim(template.Annotations, &template.Spec, volume.Claim)
		if exists && !isOfImage && claim.Annotations[overlap.DatabaseAnnotation] == "" {
			return wording.For(v.lastGood).Text(wording.DeclareShared)
		}
	}
	return ""
}
