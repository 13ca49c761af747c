package kube

import (
	"fmt"
	"reflect"
	"regexp"
	"strconv"
	"strings"

	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/redact"
)

// Message explains a validation error in one line: the rule and, in parentheses, the offending value. It does not name
// the field, and omits the value if the field is sensitive.
func Message(kind string, err *field.Error) string {
	sensitive, got := redact.IsSensitiveField(kind, err.Field), ""
	if !sensitive {
		got = gotSuffix(err.BadValue)
	}
	detail := shortenDetail(err.Detail)
	if strings.HasPrefix(detail, "error converting fieldPath: ") { // the rest of this text quotes the value
		detail = "is not a supported Pod field: " +
			"use one such as metadata.name, metadata.labels['KEY'], spec.nodeName or status.podIP"
	}
	switch err.Type {
	case field.ErrorTypeRequired:
		if err.Field == "metadata.name" {
			return "is required" // Kubernetes' text suggests generateName, but objects in Git need fixed names
		}
		return joinDetail("is required", detail)
	case field.ErrorTypeNotFound:
		return "was not found" + got
	case field.ErrorTypeDuplicate:
		return "is a duplicate" + got
	case field.ErrorTypeForbidden:
		return detail
	case field.ErrorTypeNotSupported:
		supported := strings.TrimPrefix(detail, "supported values: ")
		return joinDetail("must be one of the supported values", supported) + got
	case field.ErrorTypeTooLong, field.ErrorTypeTooMany:
		return detail
	case field.ErrorTypeInternal:
		return joinDetail("cannot be checked", detail)
	}
	if sensitive && err.BadValue == redacted {
		return "must be valid JSON for this type of Secret"
	}
	return detail + got
}

// redacted is what Kubernetes reports instead of a Secret's value. The rest of that error may still quote the value.
const redacted = "<secret contents redacted>"

const alphanumericEnds = ", with a letter or a digit at both ends"

// shortMessages rewords Kubernetes' most frequent messages. Each key is the prefix of such a message.
var shortMessages = map[string]string{
	"a lowercase RFC 1123 subdomain": "must be lower-case letters, digits, '-' and '.'" + alphanumericEnds,
	"a lowercase RFC 1123 label":     "must be lower-case letters, digits and '-'" + alphanumericEnds,
	"a DNS-1035 label": "must be lower-case letters, digits and '-', start with a letter, " +
		"and end with a letter or a digit",
	"a valid config key": "must be letters, digits, '-', '_' and '.'",
}

// shortenDetail shortens Kubernetes' text. It drops the regular expression that repeats the rule, and everything after
// the first line. Later lines may hold a whole Pod with its environment variables.
func shortenDetail(detail string) string {
	detail, _, _ = strings.Cut(detail, "\n")
	for long, short := range shortMessages {
		if strings.HasPrefix(detail, long) {
			return short
		}
	}
	if i := strings.Index(detail, ", regex used for validation is '"); i >= 0 {
		if end := strings.Index(detail[i:], "')"); end >= 0 {
			detail = detail[:i] + detail[i+end+1:]
		}
	}
	return display.Printable(detail)
}

func joinDetail(what, detail string) string {
	if detail == "" {
		return what
	}
	return what + ": " + detail
}

// gotSuffix formats a simple value, in quotes if it is text. It returns "" for anything else.
func gotSuffix(value any) string {
	v := reflect.ValueOf(value)
	for v.Kind() == reflect.Pointer && !v.IsNil() {
		v = v.Elem()
	}
	switch v.Kind() {
	case reflect.String:
		if v.Len() == 0 {
			return ""
		}
		if _, address, ok := strings.Cut(v.String(), "@"); ok && !imageDigest.MatchString(address) {
			return "" // there may be a password before the @, as in https://user:password@host
		}
		return fmt.Sprintf(" (got %s)", strconv.Quote(display.Shorten(v.String())))
	case reflect.Int, reflect.Int8, reflect.Int16, reflect.Int32, reflect.Int64,
		reflect.Uint16, reflect.Uint32, reflect.Uint64, reflect.Bool:
		return fmt.Sprintf(" (got %v)", v.Interface())
	}
	return ""
}

var imageDigest = regexp.MustCompile(`^sha(256|512):[0-9a-fA-F]*$`)
