package apifield

import (
	"encoding/json"
	"fmt"
	"reflect"
	"regexp"
	"strings"
	"sync"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/redact"
)

// Missing quotes, a missing space or a wrong indentation can turn a password into a key, an alias, a tag or a field.
// Messages therefore quote manifest text only if it cannot be a secret, and otherwise give only its position.

// knownNames holds the names that Kubernetes defines: field names, and the keys of the built-in Secret types.
var knownNames = sync.OnceValue(func() map[string]bool {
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
		fields := Of(t)
		for name, index := range fields.Index {
			words[name] = true
			addFields(words, seen, t.FieldByIndex(index).Type)
		}
	}
}

// DescribeKey returns how a message refers to a key. It includes the name only if Kubernetes defines that name.
func DescribeKey(key string) string {
	if knownNames()[key] {
		return fmt.Sprintf("key %q", key)
	}
	return "this key"
}

// Redact returns the path of a field as messages may show it. User-defined names are omitted if they
// may be secrets: data[…] instead of data[hunter2].
func Redact(kind, path string) string {
	if !redact.IsSensitiveField(kind, path) {
		return path
	}
	var shown strings.Builder
	for path != "" {
		isBracketed := path[0] == '['
		var step string
		step, path = CutStep(path)
		switch {
		case isBracketed && (knownNames()[step] || kind != "Secret" && listIndex.MatchString(step)):
			shown.WriteString("[" + step + "]")
		case isBracketed:
			shown.WriteString("[…]")
		case !knownNames()[step]:
			return shown.String()
		case shown.Len() > 0:
			shown.WriteString("." + step)
		default:
			shown.WriteString(step)
		}
	}
	return shown.String()
}

var listIndex = regexp.MustCompile(`^[0-9]+$`)

// IsKnown reports whether Kubernetes defines a name, in which case a message may quote it.
func IsKnown(name string) bool { return knownNames()[name] }

// UnknownMessage returns the message about an unknown field. It quotes the name only if shown is true. best is
// the field that was probably meant, "" if that is not known.
func UnknownMessage(name, best string, shown bool) string {
	text := "unknown field"
	if shown {
		text = fmt.Sprintf("unknown field %q", display.Shorten(name))
	}
	if best != "" {
		return fmt.Sprintf("%s (did you mean %q?)", text, best)
	}
	return text + ": check its spelling and indentation"
}
