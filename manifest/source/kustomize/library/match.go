package library

//lint:file-ignore SA1019 Kustomize still reads its old fields, and many repositories have them.

import (
	"regexp"
	"slices"

	"k8s.io/apimachinery/pkg/labels"
	"sigs.k8s.io/kustomize/api/types"
	"sigs.k8s.io/kustomize/kyaml/resid"
)

// Candidate describes an object that a target may select. Each slice lists the values that the object may have at that
// point of the build. A nil slice stands for any value.
type Candidate struct {
	Kind        string
	APIVersions []string
	Names       []string
	Namespaces  []string
	Labels      []map[string]string
	Annotations []map[string]string
}

// Matcher returns a function that reports whether a target may select a candidate. An invalid target matches
// everything.
func Matcher(target *Target) func(Candidate) bool {
	wanted, err := types.NewSelectorRegex(target)
	if err != nil {
		return func(Candidate) bool { return true }
	}
	byLabels, byAnnotations := mapMatcher(target.LabelSelector), mapMatcher(target.AnnotationSelector)
	return func(c Candidate) bool {
		byKind := func(apiVersion string) bool {
			group, version := resid.ParseGroupVersion(apiVersion)
			return wanted.MatchGvk(resid.Gvk{Group: group, Version: version, Kind: c.Kind})
		}
		return mayMatch(c.Names, wanted.MatchName) && mayMatch(c.APIVersions, byKind) &&
			mayMatch(c.Namespaces, wanted.MatchNamespace) &&
			mayMatch(c.Labels, byLabels) && mayMatch(c.Annotations, byAnnotations)
	}
}

func mayMatch[T any](values []T, matches func(T) bool) bool {
	return values == nil || slices.ContainsFunc(values, matches)
}

func mapMatcher(text string) func(map[string]string) bool {
	selector, err := labels.Parse(text)
	return func(set map[string]string) bool { return err != nil || selector.Matches(labels.Set(set)) }
}

// ImageMatcher returns a function that reports whether an entry of images changes an image. For kustomize, the entry's
// name is a regular expression for the image without its tag and digest.
func ImageMatcher(entry Image) func(image string) bool {
	pattern, err := regexp.Compile(`^` + entry.Name + `(:[\w.{}-]*)?(@sha256:[\w.{}-]*)?$`)
	return func(image string) bool { return err == nil && pattern.MatchString(image) }
}

// Deprecation is a field that kustomize still reads, but warns about.
type Deprecation struct{ Field, Successor string }

// Deprecations returns the deprecated fields that a kustomization sets. Build prints a warning for each to the standard
// error of the process, without a file name; BuildInChild prints nothing.
func Deprecations(k *Kustomization) (all []Deprecation) {
	add := func(set bool, field, successor string) {
		if set {
			all = append(all, Deprecation{field, successor})
		}
	}
	add(k.Bases != nil, "bases", "resources")
	add(k.CommonLabels != nil, "commonLabels", "labels with includeSelectors: true")
	add(k.ImageTags != nil, "imageTags", "images")
	add(k.PatchesJson6902 != nil, "patchesJson6902", "patches")
	add(k.PatchesStrategicMerge != nil, "patchesStrategicMerge", "patches")
	add(k.Vars != nil, "vars", "replacements")
	return all
}
