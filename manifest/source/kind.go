package source

import (
	"regexp"
	"strings"
	"sync"

	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// KindOf returns the kind that a document names.
func KindOf(v *yamltree.Value) schema.GroupVersionKind {
	return schema.FromAPIVersionAndKind(yamltree.StringOf(v.Get("apiVersion")), yamltree.StringOf(v.Get("kind")))
}

// MayBeCustom reports whether a definition could define the kind of an object.
func MayBeCustom(version, kind string) bool {
	group, _, ok := strings.Cut(version, "/")
	return ok && strings.Contains(group, ".") && !object.IsBuiltInGroup(group) &&
		apiVersionPattern().MatchString(version) && kind != ""
}

// IsKindName reports whether a text has the form of a kind. Some CustomResourceDefinitions use lowercase kinds.
func IsKindName(version, name string) bool {
	return kindPattern().MatchString(name) ||
		MayBeCustom(version, name) && kindPattern().MatchString(strings.ToUpper(name[:1])+name[1:])
}

var (
	kindPattern = sync.OnceValue(func() *regexp.Regexp {
		return regexp.MustCompile(`^[A-Z][A-Za-z0-9]{1,62}$`)
	})
	// A group with a dot may name its versions freely, as in v1api20230131. The long repetitions are slow to compile.
	apiVersionPattern = sync.OnceValue(func() *regexp.Regexp {
		return regexp.MustCompile(`^([a-z0-9.-]{1,253}/)?v[0-9]{1,3}((alpha|beta)[0-9]{1,3})?$|` +
			`^[a-z0-9-]{1,63}\.[a-z0-9.-]{1,189}/v[0-9][a-z0-9-]{0,61}$`)
	})
)

// IsAPIVersion reports whether a text has the form group/version, or that of a version.
func IsAPIVersion(text string) bool { return apiVersionPattern().MatchString(text) }

// IsUsualKind reports whether a text has the form of Kubernetes' own kinds.
func IsUsualKind(text string) bool { return kindPattern().MatchString(text) }
