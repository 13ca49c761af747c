package kube

import (
	"fmt"
	"reflect"
	"regexp"
	"strconv"
	"strings"

	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/mainstay-cluster/mainstay/object"
)

// Message explains a validation error in one line: the rule and, in brackets, the offending value. It names neither the
// field nor any value that Conceals covers.
func Message(kind string, err *field.Error) string {
	hidden, found := Conceals(kind, err.Field), ""
	if !hidden {
		found = got(err.BadValue)
	}
	detail := plain(err.Detail)
	if strings.HasPrefix(detail, "error converting fieldPath: ") { // followed by the value
		detail = "is no field of a Pod that can be taken here: " +
			"want metadata.name, metadata.labels['KEY'], spec.nodeName, status.podIP or the like"
	}
	switch err.Type {
	case field.ErrorTypeRequired:
		if err.Field == "metadata.name" {
			return "is required" // Kubernetes offers generateName instead, which Git cannot use
		}
		return join("is required", detail)
	case field.ErrorTypeNotFound:
		return "names nothing that is declared here" + found
	case field.ErrorTypeDuplicate:
		return "is given twice" + found
	case field.ErrorTypeForbidden:
		return detail
	case field.ErrorTypeNotSupported:
		return join("is not one of the known values", strings.TrimPrefix(detail, "supported values: ")) + found
	case field.ErrorTypeTooLong, field.ErrorTypeTooMany:
		return detail
	case field.ErrorTypeInternal:
		return join("cannot be checked", detail)
	}
	if hidden && err.BadValue == redacted {
		return "is not JSON, which this type of Secret needs here"
	}
	return detail + found
}

// redacted is what Kubernetes reports instead of a Secret's value. The rest of that error may still quote the value.
const redacted = "<secret contents redacted>"

const bothEnds = ", with a letter or a digit at both ends"

// shorter rewords Kubernetes' most frequent messages. Each key is the prefix of such a message.
var shorter = map[string]string{
	"a lowercase RFC 1123 subdomain": "must be lower-case letters, digits, '-' and '.'" + bothEnds,
	"a lowercase RFC 1123 label":     "must be lower-case letters, digits and '-'" + bothEnds,
	"a DNS-1035 label":               "must be lower-case letters, digits and '-', with a letter first and no '-' last",
	"a valid config key":             "must be letters, digits, '-', '_' and '.'",
}

// plain shortens Kubernetes' text. It drops the regular expression that repeats the rule, and everything after the
// first line, which may be a whole Pod with its environment.
func plain(detail string) string {
	detail, _, _ = strings.Cut(detail, "\n")
	for long, short := range shorter {
		if strings.HasPrefix(detail, long) {
			return short
		}
	}
	if i := strings.Index(detail, ", regex used for validation is '"); i >= 0 {
		if end := strings.Index(detail[i:], "')"); end >= 0 {
			detail = detail[:i] + detail[i+end+1:]
		}
	}
	return object.Printable(detail)
}

// Conceals reports whether a field may be secret, so that neither its value nor unknown keys in it may be repeated.
// That is everything in a Secret except its name, and all environment variables and HTTP headers.
func Conceals(kind, path string) bool {
	if kind == "Secret" {
		return path != "metadata.name" && path != "metadata.namespace"
	}
	return secretive.MatchString(path)
}

var secretive = regexp.MustCompile(`\.(env|envFrom|httpHeaders|requestHeaderModifier)(\[|\.|$)`)

func join(what, detail string) string {
	if detail == "" {
		return what
	}
	return what + ": " + detail
}

// got formats a simple value, in quotes if it is text. It returns "" for anything else.
func got(value any) string {
	v := reflect.ValueOf(value)
	for v.Kind() == reflect.Pointer && !v.IsNil() {
		v = v.Elem()
	}
	switch v.Kind() {
	case reflect.String:
		if v.Len() == 0 {
			return ""
		}
		if _, address, ok := strings.Cut(v.String(), "@"); ok && !digest.MatchString(address) {
			return "" // there may be a password before the @, as in https://user:password@host
		}
		return fmt.Sprintf(" (got %s)", strconv.Quote(object.Shorten(v.String())))
	case reflect.Int, reflect.Int8, reflect.Int16, reflect.Int32, reflect.Int64,
		reflect.Uint16, reflect.Uint32, reflect.Uint64, reflect.Bool:
		return fmt.Sprintf(" (got %v)", v.Interface())
	}
	return ""
}

var digest = regexp.MustCompile(`^sha(256|512):[0-9a-fA-F]*$`)

// authorName returns the name in "name <address>".
func authorName(author string) string {
	name, _, _ := strings.Cut(author, " <")
	return object.Shorten(name)
}

func orNone(s string) string {
	if s == "" {
		return "<none>"
	}
	return s
}
