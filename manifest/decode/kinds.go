package decode

import (
	"fmt"
	"slices"
	"strings"
	"sync"

	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// resolveKind returns the kind of an object. If manifests may not declare that kind, it reports why and returns false.
func (d *Decoder) resolveKind(v *yamltree.Value) (object.Kind, bool) {
	version, name := yamltree.StringOf(v.Get("apiVersion")), yamltree.StringOf(v.Get("kind"))
	if kind, known := object.ByGVK(schema.FromAPIVersionAndKind(version, name)); known && kind.Declarable {
		return kind, true
	}
	suggestion := suggestKind(version, name)
	if version == "" || name == "" {
		d.markPossiblyDeclared(v, suggestion)
		d.Problems.Addf(object.CodeInvalidManifest, v.Position, "%s", missingTypeMessage(v, version, name))
		return object.Kind{}, false
	}
	pos := v.Get("kind").Position
	if suggestion.Kind == name || !source.IsAPIVersion(version) {
		pos = v.Get("apiVersion").Position
	}
	d.markPossiblyDeclared(v, suggestion)
	title := source.TitleOf(v)
	if suggestion.Kind != "" {
		title = source.ForeignTitle(suggestion.Kind, v)
	}
	code, message := d.kindProblem(version, name, suggestion)
	p := pos.Problem(code, "%s", message)
	p.Object = title
	if code == object.CodeUnsupportedKind {
		p.Subject = name
	}
	d.Problems.Add(p)
	return object.Kind{}, false
}

// markPossiblyDeclared records what an object without a valid kind was probably meant to declare, so that references to
// it are not also reported as missing.
func (d *Decoder) markPossiblyDeclared(v *yamltree.Value, kind object.Kind) {
	name := yamltree.StringOf(v.Get("metadata").Get("name"))
	if kind.Kind != "" {
		d.unparsed.Add(kind.Kind, name)
	} else if yamltree.StringOf(v.Get("kind")) == "" {
		for _, referable := range referableKinds {
			d.unparsed.Add(referable, name)
		}
	}
}

// kindProblem returns why an object's kind is rejected, and what to write instead. suggestion is the kind that was
// probably intended, or zero if that is unknown.
func (d *Decoder) kindProblem(version, name string, suggestion object.Kind) (code object.ProblemCode, message string) {
	kind, known := object.ByGVK(schema.FromAPIVersionAndKind(version, name))
	switch {
	case known:
		return object.CodeUnsupportedKind,
			kind.Kind + " objects are created by Mainstay and cannot be declared: remove this one"
	case !source.IsAPIVersion(version):
		return object.CodeUnknownKind, "apiVersion is not of the form group/version, such as apps/v1"
	case strings.EqualFold(suggestion.Kind, name):
		const text = "apiVersion and kind do not match: want apiVersion: %s and kind: %s"
		return object.CodeUnknownKind, fmt.Sprintf(text, suggestion.GroupVersion(), suggestion.Kind)
	case !source.IsUsualKind(name) && suggestion.Kind != "":
		return object.CodeUnknownKind, fmt.Sprintf("is not a kind (did you mean %s?)", suggestion.Kind)
	case !source.IsKindName(version, name):
		return object.CodeUnknownKind, "is not a kind: want a name such as Deployment"
	case suggestion.Kind != "":
		return object.CodeUnknownKind, fmt.Sprintf("there is no kind %s (did you mean %s?)", name, suggestion.Kind)
	case kindAlternatives()[name] != "":
		return object.CodeUnsupportedKind, fmt.Sprintf("kind %s is not supported: %s", name, kindAlternatives()[name])
	case OperatorEffect(groupOf(version), name) != "":
		const text = "kind %s (%s) is not supported, even with its CustomResourceDefinition: %s"
		return object.CodeUnsupportedKind, fmt.Sprintf(text, name, version, OperatorEffect(groupOf(version), name))
	case source.MayBeCustom(version, name) && !strings.Contains(version, ".k8s.io/"):
		const text = "kind %s (%s) is not supported: add its CustomResourceDefinition, remove the object, or %s"
		return object.CodeUnsupportedKind, fmt.Sprintf(text, name, version, d.skipAdvice())
	}
	return object.CodeUnsupportedKind,
		fmt.Sprintf("kind %s (%s) is not supported: remove it, or %s", name, version, d.skipAdvice())
}

// skipAdvice says how to keep an object from being deployed. The file of a rendered object cannot be ignored.
func (d *Decoder) skipAdvice() string {
	if d.file != nil && d.file.Renderer != nil {
		return "add it to spec.skip in " + source.ClusterFile
	}
	return "list its file in " + source.IgnoreFile
}

// missingTypeMessage returns the message for an object that lacks apiVersion, kind or both.
func missingTypeMessage(v *yamltree.Value, version, kind string) string {
	const advice = "; if the file is not a manifest, list it in .mainstayignore"
	isService := func(v *yamltree.Value) bool { return v.Get("image") != nil || v.Get("build") != nil }
	switch {
	case version == "" && kind == "" && slices.ContainsFunc(yamltree.ListField(v, "services"), isService):
		return "looks like a Compose file, but no project uses it: list it in spec.compose of mainstay.yaml; or " +
			"name it compose.yaml, in a directory without a kustomization; or list it in .mainstayignore"
	case version == "" && kind == "":
		return "apiVersion and kind are missing" + advice
	case version == "":
		return "apiVersion is missing" + advice
	}
	return "kind is missing" + advice
}

func groupOf(version string) string { return schema.FromAPIVersionAndKind(version, "").Group }

// isForeignKind reports whether the group in version is a third-party API group, rather than a mistake for similar's
// group. similar is the built-in kind that resembles the object's kind.
func isForeignKind(version, name string, similar object.Kind) bool {
	group := groupOf(version)
	isMistake := strings.HasSuffix(group, ".k8s.io") || strings.HasPrefix(group, "mainstay.") ||
		similar.Group != "" && display.Closest(group, []string{similar.Group}) != ""
	return source.MayBeCustom(version, name) && !isMistake
}

// suggestKind returns the declarable kind that an object probably means. That kind has the same name apart from case,
// or nearly the same name. It returns zero if there is none.
func suggestKind(version, name string) object.Kind {
	best := ""
	if kindAlternatives()[name] == "" {
		best = display.Closest(name, supportedKinds())
	}
	for _, k := range object.Kinds() {
		if k.Declarable && (strings.EqualFold(k.Kind, name) || k.Kind == best) && !isForeignKind(version, name, k) {
			return k
		}
	}
	return object.Kind{}
}

// kindRanks returns the index of each kind in object.Kinds.
var kindRanks = sync.OnceValue(func() map[schema.GroupVersionKind]int {
	m := make(map[schema.GroupVersionKind]int)
	for i, k := range object.Kinds() {
		m[k.GroupVersionKind] = i
	}
	return m
})

func supportedKinds() (names []string) {
	for _, k := range object.Kinds() {
		if k.Declarable {
			names = append(names, k.Kind)
		}
	}
	return names
}
