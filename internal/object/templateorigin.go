package object

import (
	"encoding/json"
	"maps"
	"math"
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object/record"
)

// TemplatesRecord of a Source lists where its object's Pod templates came from, oldest first. It is missing while the
// object has had only one template, which comes from Spec.Commit.
var TemplatesRecord = &record.Annotation[[]TemplateOrigin]{Key: "mainstay.dev/templates"}

// maxTemplates is twice the default revisionHistoryLimit.
const maxTemplates = 20

// TemplateOrigin is the commit that gave a workload one of its Pod templates, or a declared Pod its spec.
// +k8s:deepcopy-gen=false
type TemplateOrigin struct {
	Digest string `json:"digest"`
	Since  int64  `json:"since,omitempty"` // when it became active, in Unix seconds; 0 for the first template
	Commit string `json:"commit"`
	Author string `json:"author"`
	Path   string `json:"path"` // where the object is declared in Commit
	Line   int    `json:"line"`
}

// OriginOf returns the origin of obj's template, assuming that the Source's commit introduced it.
func (s *Source) OriginOf(obj Object) TemplateOrigin {
	origin := TemplateOrigin{Digest: templateDigest(obj), Commit: s.Spec.Commit, Author: s.Spec.Author}
	origin.Path, origin.Line = s.ChangedAt()
	return origin
}

// Templates returns the recorded origins, oldest first.
func (s *Source) Templates() []TemplateOrigin { return TemplatesRecord.OrZero(s) }

// SetTemplates records the newest maxTemplates origins.
func (s *Source) SetTemplates(all []TemplateOrigin) {
	TemplatesRecord.Set(s, all[max(0, len(all)-maxTemplates):])
}

// TemplateOriginOf returns the commit that set the template of an object. chain lists that object and then its owners,
// ending with the object that the Source declares. revisions are the ControllerRevisions of the declared object. The
// result's Commit is "" if the commit is no longer known. ok is false if the caller should use the Source's own commit.
func (s *Source) TemplateOriginOf(chain []Object, revisions []*appsv1.ControllerRevision) (_ TemplateOrigin, ok bool) {
	child, declared := chain[0], chain[len(chain)-1]
	if templateDigest(declared) == "" || len(chain) == 1 && !awaitsReplacement(child) {
		return TemplateOrigin{}, false
	}
	_, isPod := child.(*corev1.Pod)
	digest := ""
	if len(chain) > 1 {
		digest = storedTemplateDigest(chain[len(chain)-2], revisions)
	}
	if digest == "" && !isPod {
		return TemplateOrigin{}, false // such as a claim of a StatefulSet
	}
	candidates := s.templatesUpTo(declared)
	if digest != "" {
		candidates = slices.DeleteFunc(candidates, func(o TemplateOrigin) bool { return o.Digest != digest })
	}
	// A revert repeats a template, and not every workload keeps its templates. In both cases the creation time decides.
	created := int64(math.MaxInt64)
	if _, isJob := child.(*batchv1.Job); isPod || isJob {
		created = max(0, child.GetCreationTimestamp().Unix())
	}
	for _, origin := range slices.Backward(candidates) {
		if origin.Since <= created {
			return origin, true
		}
	}
	if digest != "" && len(candidates) > 0 {
		return candidates[0], true
	}
	return TemplateOrigin{}, true
}

// templatesUpTo is like Templates, but ends with the template that the declared object has now. No origin is recorded
// for the first template, for a Job that runs again after its TTL, or by older servers.
func (s *Source) templatesUpTo(declared Object) []TemplateOrigin {
	all, current := s.Templates(), s.OriginOf(declared)
	if len(all) == 0 {
		return []TemplateOrigin{current}
	}
	last := all[len(all)-1]
	if last.Digest == current.Digest || awaitsReplacement(declared) {
		return all
	}
	current.Since = last.Since
	return append(all, current)
}

func awaitsReplacement(obj Object) bool {
	pod, ok := obj.(*corev1.Pod)
	if !ok {
		return false
	}
	_, marked := pod.Annotations[ReplaceAnnotation]
	return marked
}

// storedTemplateDigest returns the digest of the template that child was created from, or "" if that template is not
// stored.
func storedTemplateDigest(child Object, revisions []*appsv1.ControllerRevision) string {
	switch o := child.(type) {
	case *corev1.Pod:
		label := o.Labels[appsv1.ControllerRevisionHashLabelKey] // the revision's name, or only its hash
		for _, revision := range revisions {
			if label != "" && (revision.Name == label || strings.HasSuffix(revision.Name, "-"+label)) {
				return storedTemplateDigest(revision, nil)
			}
		}
		return ""
	case *appsv1.ControllerRevision:
		template, err := RevisionTemplate(o)
		if err != nil {
			return ""
		}
		return digestOf(template)
	}
	return templateDigest(child)
}

// templateDigest identifies a workload's Pod template, or a Pod's spec. It is "" for other objects.
func templateDigest(obj Object) string {
	if pod, ok := obj.(*corev1.Pod); ok {
		template := &corev1.PodTemplateSpec{Spec: pod.Spec}
		template.Spec.NodeName = ""
		return digestOf(template)
	}
	if w := KindOf(obj).Workload; w != nil {
		return digestOf(w.Template(obj))
	}
	return ""
}

// generatedLabels are the labels that controllers add when they copy a template into a ReplicaSet or Job.
var generatedLabels = []string{
	appsv1.DefaultDeploymentUniqueLabelKey,
	batchv1.ControllerUidLabel, batchv1.JobNameLabel, "controller-uid", "job-name",
}

func digestOf(template *corev1.PodTemplateSpec) string {
	plain := corev1.PodTemplateSpec{Spec: template.Spec}
	plain.Annotations = template.Annotations
	plain.Labels = maps.Clone(template.Labels)
	for _, label := range generatedLabels {
		delete(plain.Labels, label)
	}
	text, _ := json.Marshal(plain) // Kubernetes' types can always be encoded
	return shortHash(string(text))
}
