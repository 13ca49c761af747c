package composeview

import (
	"cmp"
	"encoding/json"
	"regexp"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

var (
	dataField = regexp.MustCompile(`^(?:data|binaryData)(?:\.(.+)|\[(.+)\])$`)
	// derivedField matches the fields of a workload that change only because a mounted file or a secret value does.
	derivedField = regexp.MustCompile(`^spec\.template\.(` +
		`metadata\.annotations\[(checksum/files|mainstay\.dev/config-change|.*\.mainstay\.dev/files)\]|` +
		`spec\.volumes\[.*\]\.(configMap|secret|projected)\b)`)
)

// IsDerived reports whether a field only follows the files and secret values that services use.
func IsDerived(field string) bool {
	return derivedField.MatchString(field) || field == "metadata.annotations["+object.ComposeFilesAnnotation+"]"
}

// DataKeyOf names a field with data of a ConfigMap or Secret: by the path of the mounted file, or as a variable. It
// returns "" for any other field.
func DataKeyOf(obj object.Object, field string) string {
	m := dataField.FindStringSubmatch(field)
	if m == nil {
		return ""
	}
	key := m[1] + m[2]
	if path := object.MountedFiles(obj.GetAnnotations())[key]; path != "" {
		return path
	}
	if strings.HasSuffix(obj.GetName(), ".env") {
		return "environment." + key
	}
	return key
}

// OptionValue returns the JSON of a Docker option, given the JSON of the annotation that holds it. It returns the value
// of any other field unchanged.
func OptionValue(field, value string) string {
	var text string
	if optionField.MatchString(field) && json.Unmarshal([]byte(value), &text) == nil && json.Valid([]byte(text)) {
		return text
	}
	return value
}

// Purpose says what an object does for the part that it supports, such as "name web".
func Purpose(kind, name string) string {
	purpose := map[string]string{
		"Service":       "name",
		"NetworkPolicy": "firewall rule",
		"IngressRoute":  "route",
		"Middleware":    "middleware",
		"RuntimeClass":  "runtime",
	}[kind]
	return cmp.Or(purpose, kind) + " " + name
}
