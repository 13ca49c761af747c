package load

import (
	"fmt"
	"strings"
	"sync"

	"k8s.io/apimachinery/pkg/runtime/schema"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/mainstay-cluster/mainstay/object"
)

// kind returns the kind of an object. If manifests may not declare that kind, it reports why and returns false.
func (r *reader) kind(v *value) (object.Kind, bool) {
	version, name := textOf(v.get("apiVersion")), textOf(v.get("kind"))
	if kind, known := object.ByGVK(schema.FromAPIVersionAndKind(version, name)); known && kind.Declarable {
		return kind, true
	}
	meant := meantKind(name)
	if version == "" || name == "" {
		r.mayMean(v, meant)
		r.problems.at(v.position, "%s", notManifest(version, name))
		return object.Kind{}, false
	}
	at := v.get("kind").position
	if meant.Kind == name || !apiVersion.MatchString(version) {
		at = v.get("apiVersion").position
	}
	r.mayMean(v, meant)
	called := titleOf(v)
	if meant.Kind != "" {
		called = foreignTitle(meant.Kind, v)
	}
	why := whyUnsupported(version, name, meant)
	r.problems.add(object.Problem{
		Line:    at.line,
		Column:  at.col,
		Object:  called,
		Message: why,
	})
	return object.Kind{}, false
}

// mayMean records what an object without a valid kind was probably meant to declare, so that references to it are not
// also reported as missing.
func (r *reader) mayMean(v *value, kind object.Kind) {
	name := textOf(v.get("metadata").get("name"))
	if kind.Kind != "" {
		r.problems.unread.add(kind.Kind, name)
	} else if textOf(v.get("kind")) == "" {
		for _, any := range referable {
			r.problems.unread.add(any, name)
		}
	}
}

// upgradeGatewayAPI converts a Gateway API object from v1beta1 to v1, which has the same fields. It returns other
// objects unchanged.
func upgradeGatewayAPI(v *value) *value {
	at := v.get("apiVersion")
	if textOf(at) != gatewayv1.GroupName+"/v1beta1" {
		return v
	}
	v = cloneOf(v)
	v.set("apiVersion", &value{form: formText, text: gatewayv1.GroupVersion.String(), position: at.position})
	return v
}

// whyUnsupported returns why an object's kind is rejected, and what to write instead. meant is the kind that was
// probably intended, or zero if that is unknown.
func whyUnsupported(version, name string, meant object.Kind) string {
	kind, known := object.ByGVK(schema.FromAPIVersionAndKind(version, name))
	switch {
	case known:
		return kind.Kind + " objects are made by Mainstay, not declared: remove this one"
	case !apiVersion.MatchString(version):
		return "apiVersion is not of the form group/version, such as apps/v1"
	case strings.EqualFold(meant.Kind, name):
		const text = "apiVersion and kind do not match: want apiVersion: %s and kind: %s"
		return fmt.Sprintf(text, meant.GroupVersion(), meant.Kind)
	case !kindName.MatchString(name) && meant.Kind != "":
		return fmt.Sprintf("is no kind (did you mean %s?)", meant.Kind)
	case !kindName.MatchString(name):
		return "is no kind: want a name such as Deployment"
	case meant.Kind != "":
		return fmt.Sprintf("there is no kind %s (did you mean %s?)", name, meant.Kind)
	case instead()[name] != "":
		return fmt.Sprintf("kind %s is not supported: %s", name, instead()[name])
	case mayBeCustom(version, name) && !strings.Contains(version, ".k8s.io/"):
		const text = "kind %s (%s) is not supported: " +
			"add its CustomResourceDefinition, remove it, or list its file in .mainstayignore"
		return fmt.Sprintf(text, name, version)
	}
	return fmt.Sprintf("kind %s (%s) is not supported: remove it, or list its file in .mainstayignore", name, version)
}

// textOf returns the text of v, or "" if v is nil or not text.
func textOf(v *value) string {
	if v == nil || v.form != formText {
		return ""
	}
	return v.text
}

// notManifest returns the message for an object that lacks apiVersion, kind or both.
func notManifest(version, kind string) string {
	const advice = "; if the file is not a manifest, list it in .mainstayignore"
	switch {
	case version == "" && kind == "":
		return "apiVersion and kind are missing" + advice
	case version == "":
		return "apiVersion is missing" + advice
	}
	return "kind is missing" + advice
}

// meantKind returns the declarable kind that name probably means: one with the same name in any case, or nearly the
// same name. It returns zero if there is none.
func meantKind(name string) object.Kind {
	best := ""
	if instead()[name] == "" {
		best = object.Closest(name, supportedKinds())
	}
	for _, k := range object.Kinds() {
		if k.Declarable && (strings.EqualFold(k.Kind, name) || k.Kind == best) {
			return k
		}
	}
	return object.Kind{}
}

// ranks returns the index of each kind in object.Kinds.
var ranks = sync.OnceValue(func() map[schema.GroupVersionKind]int {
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
