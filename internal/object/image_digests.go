package object

import (
	"errors"
	"maps"
	"regexp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object/record"
)

// Digests maps the names of containers to the digests that their registries have for their images.
type Digests = map[string]string

// TemplateImages are the images that the first Pod of a template has run.
type TemplateImages struct {
	Template string            `json:"template"` // see ImagesKey
	Digests  map[string]string `json:"digests"`  // by container
}

// PulledDigestsCondition of a Pod lists the images that its containers run, if they came from a registry by a tag.
const PulledDigestsCondition = "mainstay.dev/ImageDigests"

var (
	// PulledDigestsRecord is that list.
	PulledDigestsRecord = &record.Condition[Digests]{Type: PulledDigestsCondition, Format: digestsFormat}
	// PinnedDigestsRecord of a Pod lists the images that its containers must run, whatever their tags mean by now.
	PinnedDigestsRecord = &record.Annotation[Digests]{Key: "mainstay.dev/image-digests", Format: digestsFormat}
)

var digestsFormat = record.Format[Digests]{Syntax: "CONTAINER=DIGEST,...", Print: printDigests, Parse: parseDigests}

func printDigests(digests Digests) string {
	var pairs []string
	for _, name := range slices.Sorted(maps.Keys(digests)) {
		pairs = append(pairs, name+"="+digests[name])
	}
	return strings.Join(pairs, ",")
}

var digestSyntax = regexp.MustCompile(`^sha(256|384|512):[0-9a-f]+$`)

func parseDigests(text string) (Digests, error) {
	digests := Digests{}
	for pair := range strings.SplitSeq(text, ",") {
		name, digest, _ := strings.Cut(pair, "=")
		if !digestSyntax.MatchString(digest) {
			return nil, errors.New("a container has no valid digest")
		}
		digests[name] = digest
	}
	return digests, nil
}

// PulledDigests returns the digests that a Pod's node has reported.
func PulledDigests(pod *corev1.Pod) Digests {
	for i := range pod.Status.Conditions {
		if c := &pod.Status.Conditions[i]; c.Type == PulledDigestsCondition {
			return PulledDigestsRecord.OrZero(c.Message)
		}
	}
	return nil
}

// ImagesKey identifies a template in SourceSpec.Images. It ignores the counter of configuration changes, which even a
// rollback raises.
func ImagesKey(template *corev1.PodTemplateSpec) string {
	plain := *template
	plain.Annotations = maps.Clone(template.Annotations)
	delete(plain.Annotations, ConfigChangeAnnotation)
	return digestOf(&plain)
}

// PinnedDigests returns the digests that new Pods of a template get, or nil. s may be nil.
func (s *Source) PinnedDigests(template *corev1.PodTemplateSpec) Digests {
	if s == nil || !s.Spec.PinsImages || len(s.Spec.Images) == 0 {
		return nil
	}
	key := ImagesKey(template)
	for _, images := range s.Spec.Images {
		if images.Template == key {
			return images.Digests
		}
	}
	return nil
}

// RecordDigests adds the digests that a template lacks, and returns all that it has. s must be a deep copy.
func (s *Source) RecordDigests(template *corev1.PodTemplateSpec, pulled Digests) Digests {
	entry := TemplateImages{Template: ImagesKey(template), Digests: maps.Clone(pulled)}
	all := s.Spec.Images
	if i := slices.IndexFunc(all, func(t TemplateImages) bool { return t.Template == entry.Template }); i >= 0 {
		maps.Copy(entry.Digests, all[i].Digests) // the first report counts
		all = slices.Delete(all, i, i+1)
	}
	s.Spec.Images = slices.Insert(all[:min(len(all), maxTemplates-1)], 0, entry)
	return entry.Digests
}

// AtDigest returns an image reference with a digest in place of its tag. It returns image if digest is "", or if the
// reference has a digest already.
func AtDigest(image, digest string) string {
	if digest == "" || strings.Contains(image, "@") {
		return image
	}
	if colon := strings.LastIndexByte(image, ':'); colon > strings.LastIndexByte(image, '/') {
		image = image[:colon]
	}
	return image + "@" + digest
}

// WithDigests returns a spec whose containers name their images by digest. It does not modify its argument.
func WithDigests(spec *corev1.PodSpec, digests Digests) *corev1.PodSpec {
	if len(digests) == 0 {
		return spec
	}
	pinned := *spec
	pinned.InitContainers = slices.Clone(spec.InitContainers)
	pinned.Containers = slices.Clone(spec.Containers)
	for _, containers := range [][]corev1.Container{pinned.InitContainers, pinned.Containers} {
		for i := range containers {
			containers[i].Image = AtDigest(containers[i].Image, digests[containers[i].Name])
		}
	}
	return &pinned
}
