// Package unmarshal fills Go values from a document. It knows the types in Kubernetes' fields, but no kinds. Start at
// Decoder.
package unmarshal

import (
	"fmt"
	"math"
	"reflect"
	"regexp"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/internal/redact"
	"github.com/mainstay-cluster/mainstay/manifest/apifield"
	"github.com/mainstay-cluster/mainstay/manifest/limits"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// Decoder fills Go values from a document. It follows the rules of strict JSON decoding: names are case-sensitive,
// unknown fields are errors, and types are not converted. Unlike a JSON decoder, it reports all errors in one pass,
// with their positions. sigs.k8s.io/json decodes any input accepted here to the same result; a test compares the two.
type Decoder struct {
	Kind       string                               // of the object; it decides which values are redacted
	Report     func(field string, p object.Problem) // receives each problem; p.Field is the redacted field
	Note       func(object.Problem)                 // receives each note; may be nil
	Ignored    map[string]bool                      // fields to skip, because they have no effect
	IgnoreCase bool                                 // ignore case, and correct the names in the document

	path          []pathStep // the path to the value being decoded
	unknownFields int        // how many unknown fields were found so far
}

// Decode fills the struct that dst points to from v.
func (d *Decoder) Decode(v *yamltree.Value, dst any) { d.decode(v, reflect.ValueOf(dst).Elem()) }

// pathStep is a field, a map key or, if name is "", a list index.
type pathStep struct {
	name  string
	index int
	isKey bool
}

func (d *Decoder) field() string {
	var b strings.Builder
	for _, s := range d.path {
		switch {
		case s.isKey:
			fmt.Fprintf(&b, "[%s]", s.name)
		case s.name == "":
			fmt.Fprintf(&b, "[%d]", s.index)
		default:
			if b.Len() > 0 {
				b.WriteByte('.')
			}
			b.WriteString(s.name)
		}
	}
	return b.String()
}

func (d *Decoder) push(s pathStep) { d.path = append(d.path, s) }
func (d *Decoder) pop()            { d.path = d.path[:len(d.path)-1] }

func (d *Decoder) reportf(v *yamltree.Value, format string, args ...any) {
	field := d.field()
	p := v.Problem(object.CodeInvalidValue, format, args...)
	p.Field = apifield.Redact(d.Kind, field)
	d.Report(field, p)
}

// decode fills dst from v. It reports mistakes and leaves their values zero. Null leaves dst as it is.
func (d *Decoder) decode(v *yamltree.Value, dst reflect.Value) {
	if v.Type == yamltree.Null {
		return
	}
	if special := specialTypes[dst.Type()]; special != nil {
		fitPlaceholder(v, dst.Type())
		special(d, v, dst)
		return
	}
	switch dst.Kind() {
	case reflect.Pointer:
		dst.Set(reflect.New(dst.Type().Elem()))
		d.decode(v, dst.Elem())
	case reflect.Struct:
		if !d.decodeSchemaPart(v, dst) {
			d.decodeStruct(v, dst)
		}
	case reflect.Map:
		d.decodeMap(v, dst)
	case reflect.Slice:
		d.decodeSlice(v, dst)
	case reflect.String:
		if d.acceptString(v) {
			dst.SetString(v.Text)
		}
	case reflect.Bool:
		d.decodeBool(v, dst)
	case reflect.Int32, reflect.Int64, reflect.Int:
		d.decodeInt(v, dst)
	default:
		d.decodeWithUnmarshaler(v, dst)
	}
}

func (d *Decoder) decodeStruct(v *yamltree.Value, dst reflect.Value) {
	if v.Type != yamltree.Object {
		d.reportf(v, "must be an object, not %s", v.Type)
		return
	}
	fields := apifield.Of(dst.Type())
	for i, k := range v.Keys {
		d.push(pathStep{name: k.Name})
		index, known := fields.Index[k.Name]
		if !known && d.IgnoreCase {
			index, known = correctCase(fields, v, i)
		}
		switch {
		case !known:
			d.reportUnknownField(k, fields.Names)
		case !d.skipsField():
			d.decode(v.Items[i], dst.FieldByIndex(index))
		}
		d.pop()
	}
}

// skipsField reports whether to skip the field that is being decoded.
func (d *Decoder) skipsField() bool { return len(d.Ignored) > 0 && d.Ignored[d.field()] }

// reportUnknownField reports a field that does not exist. An unindented line of a private key or a password also parses
// as a field. So the message includes the name only if Kubernetes defines that name or a similar one.
func (d *Decoder) reportUnknownField(k yamltree.Key, known []string) {
	d.unknownFields++
	if d.unknownFields > limits.FileProblems {
		known = nil // the problem will not be shown, so skip the search for a suggestion
	}
	field := d.field()
	best := display.Closest(k.Name, known)
	shown := !redact.IsSensitiveField(d.Kind, field) && (best != "" || apifield.IsKnown(k.Name))
	redacted := apifield.Redact(d.Kind, field)
	if !shown {
		redacted = strings.TrimSuffix(strings.TrimSuffix(redacted, k.Name), ".")
	}
	p := k.Problem(object.CodeUnknownField, "%s", apifield.UnknownMessage(k.Name, best, shown))
	p.Field = redacted
	d.Report(field, p)
}

// quoteValue formats the offending value for a message. It returns "" if the value may be a secret.
func (d *Decoder) quoteValue(format, text string) string {
	if redact.IsSensitiveField(d.Kind, d.field()) {
		return ""
	}
	return fmt.Sprintf(format, display.Shorten(text))
}

func (d *Decoder) decodeMap(v *yamltree.Value, dst reflect.Value) {
	if v.Type != yamltree.Object {
		d.reportf(v, "must be an object, not %s", v.Type)
		return
	}
	out := reflect.MakeMapWithSize(dst.Type(), len(v.Keys))
	for i, k := range v.Keys {
		d.push(pathStep{name: k.Name, isKey: true})
		if v.Items[i].Type == yamltree.Null && !d.skipsField() {
			v.Items[i] = d.emptyEntry(k, dst.Type().Elem())
		}
		if !d.skipsField() && d.acceptKey(k, dst.Type().Key()) {
			item := reflect.New(dst.Type().Elem()).Elem()
			d.decode(v.Items[i], item)
			out.SetMapIndex(reflect.ValueOf(k.Name).Convert(dst.Type().Key()), item)
		}
		d.pop()
	}
	dst.Set(out)
}

// emptyEntry returns the value to use for a null map entry. As in Kubernetes, a null string or []byte becomes empty.
// For other types it reports a problem, since a quantity, for example, would become zero.
func (d *Decoder) emptyEntry(k yamltree.Key, elemType reflect.Type) *yamltree.Value {
	if elemType.Kind() != reflect.String && elemType != reflect.TypeFor[[]byte]() {
		d.reportf(&yamltree.Value{Position: k.Position}, "has no value: give it one, or remove it")
		return &yamltree.Value{Type: yamltree.Null, Position: k.Position}
	}
	if d.Note != nil {
		note := k.Problem(object.CodeSuspiciousValue, `has no value, so it is empty: write "" if that is intended`)
		note.Field = apifield.Redact(d.Kind, d.field())
		d.Note(note)
	}
	return &yamltree.Value{Type: yamltree.String, Position: k.Position}
}

// acceptKey reports whether k is a valid key for a map. It rejects hugepages- keys without a valid page size, because
// Kubernetes' validation would parse any size there.
func (d *Decoder) acceptKey(k yamltree.Key, keyType reflect.Type) bool {
	isHugePages := keyType == reflect.TypeFor[corev1.ResourceName]() &&
		strings.HasPrefix(k.Name, corev1.ResourceHugePagesPrefix)
	if isHugePages && podspec.HugePageSize(corev1.ResourceName(k.Name)) == 0 {
		d.reportf(&yamltree.Value{Position: k.Position}, "must name a page size, as in hugepages-2Mi")
		return false
	}
	return true
}

func (d *Decoder) decodeSlice(v *yamltree.Value, dst reflect.Value) {
	if v.Type == yamltree.Object && dst.Type() == reflect.TypeFor[object.PreviewsSpecs]() { // its only item
		dst.Set(reflect.MakeSlice(dst.Type(), 1, 1))
		d.decode(v, dst.Index(0))
		return
	}
	if v.Type != yamltree.List {
		d.reportf(v, "must be a list, not %s: begin each item with \"- \"", v.Type)
		return
	}
	out := reflect.MakeSlice(dst.Type(), len(v.Items), len(v.Items))
	for i, item := range v.Items {
		d.push(pathStep{index: i})
		if item.Type == yamltree.Null {
			d.reportf(item, "is an empty list item: remove it")
		}
		d.decode(item, out.Index(i))
		d.pop()
	}
	dst.Set(out)
}

// acceptString reports whether v is text. Other values are reported, not converted, because there is no way to tell
// whether `no` or 1.10 was meant as a string.
func (d *Decoder) acceptString(v *yamltree.Value) bool {
	switch {
	case v.Type == yamltree.String:
	case v.Type == yamltree.Bool && v.IsBoolWord:
		d.reportf(v, "must be text, but YAML reads this word as true or false: quote it")
	case v.Type == yamltree.Bool || v.Type == yamltree.Number:
		d.reportf(v, "must be text, not %s: quote it", v.Type)
	default:
		d.reportf(v, "must be text, not %s", v.Type)
	}
	return v.Type == yamltree.String
}

func (d *Decoder) decodeBool(v *yamltree.Value, dst reflect.Value) {
	if v.Type != yamltree.Bool {
		hint := ""
		if v.Type == yamltree.String && (v.Text == "true" || v.Text == "false") {
			hint = ": remove the quotes"
		}
		d.reportf(v, "must be true or false, not %s%s", v.Type, hint)
		return
	}
	dst.SetBool(v.Text == "true")
}

func (d *Decoder) decodeInt(v *yamltree.Value, dst reflect.Value) {
	if v.Type != yamltree.Number {
		hint := ""
		if v.Type == yamltree.String && wholeNumber.MatchString(v.Text) {
			hint = ": remove the quotes"
		}
		d.reportf(v, "must be a whole number, not %s%s", v.Type, hint)
		return
	}
	name := d.path[len(d.path)-1].name
	if isMode := name == "mode" || name == "defaultMode"; isMode && octalNumber.MatchString(v.Text) {
		n, _ := strconv.ParseInt(v.Text, 0, 64) // file modes are conventionally octal
		v.Text = strconv.FormatInt(n, 10)
	}
	if !wholeNumber.MatchString(v.Text) {
		d.reportf(v, "must be a whole number in plain decimal digits%s", d.explainNumber(v.Text))
		return
	}
	n, err := strconv.ParseInt(v.Text, 10, dst.Type().Bits())
	if err != nil {
		largest := int64(math.MaxInt64) >> (64 - dst.Type().Bits())
		d.reportf(v, "is out of range: the field accepts %d to %d", -largest-1, largest)
		return
	}
	dst.SetInt(n)
}

var (
	octalNumber = regexp.MustCompile(`^0o?[0-7]+$`)
	wholeNumber = regexp.MustCompile(`^(0|-?[1-9][0-9]*)$`)
	jsonNumber  = regexp.MustCompile(`^(0|-?[1-9][0-9]*|-?(0|[1-9][0-9]*)\.[0-9]+)([eE][+-]?[0-9]+)?$`)
)

// explainNumber returns a message suffix that says how YAML reads an unusually written number, or "" if it cannot tell.
func (d *Decoder) explainNumber(text string) string {
	if n, err := strconv.ParseInt(strings.ReplaceAll(text, "_", ""), 0, 64); err == nil {
		return d.quoteValue(": YAML reads %s as "+strconv.FormatInt(n, 10), text)
	}
	if f, err := strconv.ParseFloat(text, 64); err == nil && f == math.Trunc(f) && math.Abs(f) < 1<<53 {
		return d.quoteValue(": YAML reads %s as "+strconv.FormatInt(int64(f), 10), text)
	}
	return ""
}

// correctCase corrects the case of key i to match a field's name, unless another key already has that name.
func correctCase(f apifield.Fields, v *yamltree.Value, i int) (index []int, known bool) {
	for _, name := range f.Names {
		if strings.EqualFold(name, v.Keys[i].Name) && v.Get(name) == nil {
			v.Keys[i].Name = name
			return f.Index[name], true
		}
	}
	return nil, false
}
