package project

import (
	"errors"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/limits"
	"github.com/mainstay-cluster/mainstay/manifest/source"
)

// maxValueBytes limits a value after interpolation. No Secret holds more.
const maxValueBytes = 1 << 20

var (
	errTemplate = errors.New("has a ${ that is not a variable: write ${NAME} or ${NAME:-default}, and $$ for a $")
	errTooLong  = errors.New("is more than 1 MiB long with its variables, or they are nested too deeply: shorten it")
)

// variable is a line of .env or of an env file.
type variable struct {
	value  string
	places []source.Place   // its own line, and those of the variables that it uses; nil if it is not secret
	unset  []object.Problem // the variables that it lacks. They count only if it is used.
}

// expansion is a text with its variables filled in. Unlike compose-go, it tells which variables it has used and which
// it lacks.
type expansion struct {
	lookup  func(name string) (variable, bool)
	text    strings.Builder
	used    []variable
	missing []missing

	keepsMissing bool // a missing variable stays in the text
}

// missing is a variable that has neither a value nor a default.
type missing struct {
	name     string
	isBraced bool
	isEmpty  bool // it is set, but ${NAME:?} requires text
}

// expand appends a template to e.text.
func (e *expansion) expand(template string, depth int) (err error) {
	for err == nil {
		before, after, found := strings.Cut(template, "$")
		e.text.WriteString(before)
		name := leadingName(after)
		switch {
		case e.text.Len() > maxValueBytes || depth > limits.Nesting:
			return errTooLong
		case !found:
			return nil
		case name != "":
			e.substitute(missing{name: name})
			template = after[len(name):]
		case strings.HasPrefix(after, "{"):
			template, err = e.expandBraced(after[1:], depth)
		default:
			e.text.WriteByte('$')
			template = strings.TrimPrefix(after, "$")
		}
	}
	return err
}

// expandBraced expands what follows ${, and returns the text after the closing brace.
func (e *expansion) expandBraced(text string, depth int) (rest string, err error) {
	name, end := leadingName(text), closingBrace(text)
	if name == "" || end < 0 {
		return "", errTemplate
	}
	operation, needsText := strings.CutPrefix(text[len(name):end], ":")
	v, isSet := e.lookup(name)
	hasValue := isSet && (v.value != "" || !needsText)
	switch {
	case operation == "" && !needsText:
		e.substitute(missing{name: name, isBraced: true})
	case operation == "" || !strings.Contains("-+?", operation[:1]):
		err = errTemplate
	case operation[0] == '+' && hasValue, operation[0] == '-' && !hasValue:
		err = e.expand(operation[1:], depth+1)
	case operation[0] == '+':
	case hasValue:
		e.substitute(missing{name: name})
	default:
		e.addMissing(missing{name: name, isBraced: true, isEmpty: isSet})
	}
	return text[end+1:], err
}

// substitute appends the value of a variable, or records that it is missing.
func (e *expansion) substitute(m missing) {
	if v, ok := e.lookup(m.name); ok {
		e.text.WriteString(v.value)
		e.used = append(e.used, v)
	} else {
		e.addMissing(m)
	}
}

func (e *expansion) addMissing(m missing) {
	e.missing = append(e.missing, m)
	if e.keepsMissing {
		e.text.WriteString("${" + m.name + "}")
	}
}

// result returns the text, with the places and the problems of the variables that it uses.
func (e *expansion) result() variable {
	result := variable{value: e.text.String()}
	for _, v := range e.used {
		result.places, result.unset = appendNew(result.places, v.places), appendNew(result.unset, v.unset)
	}
	return result
}

// appendNew appends the items that a list lacks. Variables that double each other must not double the list.
func appendNew[T comparable](list, more []T) []T {
	const maxItems = 32
	for _, item := range more {
		if len(list) < maxItems && !slices.Contains(list, item) {
			list = append(list, item)
		}
	}
	return list
}

// leadingName returns the name of a variable at the start of text, or "".
func leadingName(text string) string {
	for i, c := range text {
		isLetter := c == '_' || 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z'
		if !isLetter && (i == 0 || c < '0' || c > '9') {
			return text[:i]
		}
	}
	return text
}

// closingBrace returns the index of the brace that closes one before text, or -1. If the braces are not balanced, it is
// the last one.
func closingBrace(text string) int {
	open := 1
	for i := range len(text) {
		switch text[i] {
		case '{':
			open++
		case '}':
			open--
			if open == 0 {
				return i
			}
		}
	}
	return strings.LastIndexByte(text, '}')
}
