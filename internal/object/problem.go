package object

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/display"
)

// Problem is one reason to reject a commit, or one object that a Held commit would delete. It never contains a value
// from a Secret.
type Problem struct {
	Path    string `json:"path"`
	Line    int    `json:"line,omitempty"`   // 1-based; 0 if the problem is the whole file
	Column  int    `json:"column,omitempty"` // 1-based, in characters; 0 if unknown
	Object  string `json:"object,omitempty"` // Kind namespace/name; "" if unknown
	Field   string `json:"field,omitempty"`  // the path of the field; "" if the problem is not a field
	Message string `json:"message"`          // the cause, and optionally a colon and the details: see Cause

	// Code is "" if the problem comes from an older server, or was stored below ProblemCodesLevel.
	Code ProblemCode `json:"code,omitempty"`
	// Subject names what is missing or unsupported, such as "Secret shop/db". Only some codes have one.
	Subject string `json:"subject,omitempty"`
	// Template is the chart's template that InTemplate has named in Message. It is stored from ProblemTemplateLevel.
	Template string `json:"template,omitempty"`

	// Only the loader uses the remaining fields.

	// Unverified is set if the problem depends on another object, whose settings are encrypted.
	Unverified bool `json:"-"`
	// Prefixed is set if Message begins with a key or an address, and names the cause only after that.
	Prefixed bool `json:"-"`
	// NotLocked is set by `mainstay lock` if the problem is that an input could not be fetched.
	NotLocked bool `json:"-"`
}

// InTemplate returns the problem with the name of the template that has caused it, which may be "".
func (p Problem) InTemplate(template string) Problem {
	if template != "" {
		p.Template = template
		p.Message += templateSuffix(template)
	}
	return p
}

func templateSuffix(template string) string { return " (in " + template + ")" }

// CommonMessage returns the message without its template, because one cause may occur in many templates.
func (p Problem) CommonMessage() string {
	return strings.TrimSuffix(p.Message, templateSuffix(cmp.Or(p.Template, legacyTemplate(p.Message))))
}

// Cause returns the message without its details. It depends on no wording, only on the colon before them.
func (p Problem) Cause() string {
	cause, details, _ := strings.Cut(p.Message, ": ")
	if p.Prefixed && details != "" {
		return cause + ": " + Problem{Message: details}.Cause()
	}
	return cause
}

// String formats a problem as compilers do: path:line:column: object: field: message. Unknown parts are omitted, and
// there is no newline at the end.
func (p Problem) String() string {
	parts := []string{p.Path + p.position(), p.Object, p.Field, p.Message}
	return strings.Join(slices.DeleteFunc(parts, func(part string) bool { return part == "" }), ": ")
}

// position returns ":line:column", as far as they are known.
func (p Problem) position() string {
	switch {
	case p.Line <= 0:
		return ""
	case p.Column <= 0:
		return fmt.Sprintf(":%d", p.Line)
	}
	return fmt.Sprintf(":%d:%d", p.Line, p.Column)
}

// Text formats a problem as `mainstay lint` prints it: path:line:column: field: message (object). All characters are
// printable, even if the text is from a repository.
func (p Problem) Text() string {
	location := display.OneLine(p.Path) + p.position()
	message := display.OneLine(p.Message)
	if p.Field != "" {
		message = display.OneLine(p.Field) + ": " + message
	}
	if p.Object != "" {
		message += " (" + display.OneLine(p.Object) + ")"
	}
	if location == "" {
		return message
	}
	return location + ": " + message
}
