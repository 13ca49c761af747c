package load

import (
	"encoding/json"
	"fmt"
	"reflect"
	"regexp"
	"strings"
	"sync"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/object/kube"
)

// Missing quotes, a missing space or a wrong indentation can turn a password into a key, an alias, a tag or a field. So
// messages only repeat text of a manifest that cannot be a secret. Otherwise they just give its place.

// vocabulary holds all words in manifests that come from Kubernetes: the names of fields, and the keys that Secrets of
// Kubernetes' own types have.
var vocabulary = sync.OnceValue(func() map[string]bool {
	words := make(map[string]bool)
	for _, key := range []string{
		corev1.BasicAuthPasswordKey,
		corev1.BasicAuthUsernameKey,
		corev1.DockerConfigJsonKey,
		corev1.DockerConfigKey,
		corev1.SSHAuthPrivateKey,
		corev1.ServiceAccountNameKey,
		corev1.TLSCertKey,
		corev1.TLSPrivateKeyKey,
	} {
		words[key] = true
	}
	seen := make(map[reflect.Type]bool)
	for _, k := range object.Kinds() {
		if k.Declarable {
			addFields(words, seen, reflect.TypeOf(k.New()))
		}
	}
	return words
})

var unmarshaler = reflect.TypeFor[json.Unmarshaler]()

// addFields adds the names of all JSON fields in t and in the types of its fields.
func addFields(words map[string]bool, seen map[reflect.Type]bool, t reflect.Type) {
	switch t.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Map:
		addFields(words, seen, t.Elem())
	case reflect.Struct:
		if seen[t] || reflect.PointerTo(t).Implements(unmarshaler) { // a quantity or a time has no fields in JSON
			return
		}
		seen[t] = true
		fields := fieldsOf(t)
		for name, index := range fields.index {
			words[name] = true
			addFields(words, seen, t.FieldByIndex(index).Type)
		}
	}
}

// named returns how a message refers to a key. It includes the name only if Kubernetes defines that name.
func named(key string) string {
	if vocabulary()[key] {
		return fmt.Sprintf("key %q", key)
	}
	return "this key"
}

// shownField returns the path of a field as messages may show it. Names that the manifest chose are left out if they
// may be secrets: data[…] instead of data[hunter2].
func shownField(kind, path string) string {
	if !kube.Conceals(kind, path) {
		return path
	}
	var shown strings.Builder
	for path != "" {
		entry := path[0] == '['
		var step string
		step, path = cutStep(path)
		switch {
		case entry && (vocabulary()[step] || kind != "Secret" && listIndex.MatchString(step)):
			shown.WriteString("[" + step + "]")
		case entry:
			shown.WriteString("[…]")
		case !vocabulary()[step]:
			return shown.String()
		case shown.Len() > 0:
			shown.WriteString("." + step)
		default:
			shown.WriteString(step)
		}
	}
	return shown.String()
}

var (
	listIndex  = regexp.MustCompile(`^[0-9]+$`)
	kindName   = regexp.MustCompile(`^[A-Z][A-Za-z0-9]{1,62}$`)
	apiVersion = regexp.MustCompile(`^([a-z0-9.-]{1,253}/)?v[0-9]{1,3}((alpha|beta)[0-9]{1,3})?$`)
)
