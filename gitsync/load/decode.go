package load

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"reflect"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/object/kube"
)

// decoder fills Go values from a document. It follows the rules of strict JSON decoding: names are case-sensitive,
// unknown fields are errors, and types are not converted. Unlike a JSON decoder, it reports all mistakes at once, with
// their positions. sigs.k8s.io/json decodes any input accepted here to the same result; a test compares the two.
type decoder struct {
	kind    string                                          // the kind of the object being decoded
	report  func(at position, field, shown, message string) // shown is the field as messages may show it
	idle    map[string]bool                                 // fields to skip, because they have no effect
	path    []step                                          // the path to the value being decoded
	unknown int                                             // how many unknown fields were found so far
	anyCase bool                                            // ignore case, and correct the names in the document
}

// step is a field, a map key or, if name is "", a list index.
type step struct {
	name  string
	index int
	key   bool
}

func (d *decoder) field() string {
	var b strings.Builder
	for _, s := range d.path {
		switch {
		case s.key:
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

func (d *decoder) push(s step) { d.path = append(d.path, s) }
func (d *decoder) pop()        { d.path = d.path[:len(d.path)-1] }

func (d *decoder) wrong(v *value, format string, args ...any) {
	field := d.field()
	d.report(v.position, field, shownField(d.kind, field), fmt.Sprintf(format, args...))
}

// decode fills dst from v. It reports mistakes and leaves their values zero. Null leaves dst as it is.
func (d *decoder) decode(v *value, dst reflect.Value) {
	if v.form == formNull {
		return
	}
	if special := specialTypes[dst.Type()]; special != nil {
		special(d, v, dst)
		return
	}
	switch dst.Kind() {
	case reflect.Pointer:
		dst.Set(reflect.New(dst.Type().Elem()))
		d.decode(v, dst.Elem())
	case reflect.Struct:
		if !d.schemaPart(v, dst) {
			d.object(v, dst)
		}
	case reflect.Map:
		d.mapping(v, dst)
	case reflect.Slice:
		d.list(v, dst)
	case reflect.String:
		if d.isText(v) {
			dst.SetString(v.text)
		}
	case reflect.Bool:
		d.truth(v, dst)
	case reflect.Int32, reflect.Int64, reflect.Int:
		d.integer(v, dst)
	default:
		d.viaUnmarshaler(v, dst)
	}
}

func (d *decoder) object(v *value, dst reflect.Value) {
	if v.form != formObject {
		d.wrong(v, "must be an object, not %s", v.form)
		return
	}
	fields := fieldsOf(dst.Type())
	for i, k := range v.keys {
		d.push(step{name: k.name})
		index, known := fields.index[k.name]
		if !known && d.anyCase {
			index, known = fields.rename(v, i)
		}
		switch {
		case !known:
			d.unknownField(k, fields.names)
		case !d.leavesOut():
			d.decode(v.items[i], dst.FieldByIndex(index))
		}
		d.pop()
	}
}

// leavesOut reports whether to skip the field that is being decoded.
func (d *decoder) leavesOut() bool { return len(d.idle) > 0 && d.idle[d.field()] }

// unknownField reports a field that does not exist. The message includes the name only if Kubernetes defines it or a
// similar one, because an unindented line of a private key or a password also parses as a field.
func (d *decoder) unknownField(k key, known []string) {
	if d.unknown++; d.unknown > maxFileProblems {
		known = nil // the problem will not be shown, so skip the search for a suggestion
	}
	field := d.field()
	best := object.Closest(k.name, known)
	shown := !kube.Conceals(d.kind, field) && (best != "" || vocabulary()[k.name])
	called := shownField(d.kind, field)
	if !shown {
		called = strings.TrimSuffix(strings.TrimSuffix(called, k.name), ".")
	}
	d.report(k.position, field, called, unknownFieldText(k.name, best, shown))
}

// got formats the offending value for a message. It returns "" if the value may be a secret.
func (d *decoder) got(format, text string) string {
	if kube.Conceals(d.kind, d.field()) {
		return ""
	}
	return fmt.Sprintf(format, object.Shorten(text))
}

func (d *decoder) mapping(v *value, dst reflect.Value) {
	if v.form != formObject {
		d.wrong(v, "must be an object, not %s", v.form)
		return
	}
	out := reflect.MakeMapWithSize(dst.Type(), len(v.keys))
	for i, k := range v.keys {
		d.push(step{name: k.name, key: true})
		if v.items[i].form == formNull {
			d.wrong(&value{position: k.position}, `has no value: write "" if it is meant to be empty`)
		}
		if !d.leavesOut() && d.isKey(k, dst.Type().Key()) {
			item := reflect.New(dst.Type().Elem()).Elem()
			d.decode(v.items[i], item)
			out.SetMapIndex(reflect.ValueOf(k.name).Convert(dst.Type().Key()), item)
		}
		d.pop()
	}
	dst.Set(out)
}

// isKey reports whether a map may have a key. Kubernetes' validation would parse any size after hugepages-.
func (d *decoder) isKey(k key, keys reflect.Type) bool {
	huge := keys == reflect.TypeFor[corev1.ResourceName]() && strings.HasPrefix(k.name, corev1.ResourceHugePagesPrefix)
	if huge && object.HugePageSize(corev1.ResourceName(k.name)) == 0 {
		d.wrong(&value{position: k.position}, "must name a page size, as in hugepages-2Mi")
		return false
	}
	return true
}

func (d *decoder) list(v *value, dst reflect.Value) {
	if v.form != formList {
		d.wrong(v, "must be a list, not %s: begin each item with \"- \"", v.form)
		return
	}
	out := reflect.MakeSlice(dst.Type(), len(v.items), len(v.items))
	for i, item := range v.items {
		d.push(step{index: i})
		if item.form == formNull {
			d.wrong(item, "is an empty list item: remove it")
		}
		d.decode(item, out.Index(i))
		d.pop()
	}
	dst.Set(out)
}

// isText reports whether v is text. It does not convert other values: nobody can tell whether `no` or 1.10 was meant as
// it is written.
func (d *decoder) isText(v *value) bool {
	switch v.form {
	case formText:
		return true
	case formBool:
		if v.word {
			d.wrong(v, "must be text, but YAML takes this word for true or false: quote it")
			return false
		}
		fallthrough
	case formNumber:
		d.wrong(v, "must be text, not %s: quote it", v.form)
	default:
		d.wrong(v, "must be text, not %s", v.form)
	}
	return false
}

func (d *decoder) truth(v *value, dst reflect.Value) {
	if v.form != formBool {
		hint := ""
		if v.form == formText && (v.text == "true" || v.text == "false") {
			hint = ": remove the quotes"
		}
		d.wrong(v, "must be true or false, not %s%s", v.form, hint)
		return
	}
	dst.SetBool(v.text == "true")
}

func (d *decoder) integer(v *value, dst reflect.Value) {
	if v.form != formNumber {
		hint := ""
		if v.form == formText && wholeNumber.MatchString(v.text) {
			hint = ": remove the quotes"
		}
		d.wrong(v, "must be a whole number, not %s%s", v.form, hint)
		return
	}
	name := d.path[len(d.path)-1].name
	if isMode := name == "mode" || name == "defaultMode"; isMode && octalNumber.MatchString(v.text) {
		n, _ := strconv.ParseInt(v.text, 0, 64) // file permissions are meant in octal
		v.text = strconv.FormatInt(n, 10)
	}
	if !wholeNumber.MatchString(v.text) {
		d.wrong(v, "must be a whole number in plain decimal digits%s", d.meaning(v.text))
		return
	}
	n, err := strconv.ParseInt(v.text, 10, dst.Type().Bits())
	if err != nil {
		d.wrong(v, "is out of range: the field holds %s", bounds(dst.Type().Bits()))
		return
	}
	dst.SetInt(n)
}

var (
	octalNumber = regexp.MustCompile(`^0o?[0-7]+$`)
	wholeNumber = regexp.MustCompile(`^(0|-?[1-9][0-9]*)$`)
	jsonNumber  = regexp.MustCompile(`^(0|-?[1-9][0-9]*|-?(0|[1-9][0-9]*)\.[0-9]+)([eE][+-]?[0-9]+)?$`)
)

// meaning returns a message suffix that says how YAML reads an unusually written number, or "" if it cannot tell.
func (d *decoder) meaning(text string) string {
	if n, err := strconv.ParseInt(strings.ReplaceAll(text, "_", ""), 0, 64); err == nil {
		return d.got(": YAML reads %s as "+strconv.FormatInt(n, 10), text)
	}
	if f, err := strconv.ParseFloat(text, 64); err == nil && f == math.Trunc(f) && math.Abs(f) < 1<<53 {
		return d.got(": YAML reads %s as "+strconv.FormatInt(int64(f), 10), text)
	}
	return ""
}

func bounds(bits int) string {
	if bits == 32 {
		return fmt.Sprintf("%d to %d", math.MinInt32, math.MaxInt32)
	}
	return fmt.Sprintf("%d to %d", math.MinInt64, math.MaxInt64)
}

// viaUnmarshaler decodes a type that has its own UnmarshalJSON.
func (d *decoder) viaUnmarshaler(v *value, dst reflect.Value) {
	if v.form == formNumber && !jsonNumber.MatchString(v.text) {
		d.wrong(v, "is not a plain number")
		return
	}
	if err := json.Unmarshal(v.appendJSON(nil), dst.Addr().Interface()); err != nil {
		d.wrong(v, "cannot be read as %s", dst.Type())
	}
}

var specialTypes = map[reflect.Type]func(d *decoder, v *value, dst reflect.Value){
	reflect.TypeFor[resource.Quantity]():  (*decoder).quantity,
	reflect.TypeFor[intstr.IntOrString](): (*decoder).intOrString,
	reflect.TypeFor[metav1.Time]():        (*decoder).timestamp,
	reflect.TypeFor[metav1.MicroTime]():   (*decoder).viaUnmarshaler,
	reflect.TypeFor[metav1.Duration]():    (*decoder).viaUnmarshaler,
	reflect.TypeFor[metav1.FieldsV1]():    (*decoder).viaUnmarshaler,
	reflect.TypeFor[[]byte]():             (*decoder).bytes,
}

func (d *decoder) quantity(v *value, dst reflect.Value) {
	switch {
	case v.form != formText && v.form != formNumber:
		d.wrong(v, "must be a quantity such as 500m or 128Mi, not %s", v.form)
	case v.form == formNumber && !jsonNumber.MatchString(v.text):
		d.wrong(v, "must be a quantity such as 500m or 128Mi%s", d.meaning(v.text))
	default:
		q, err := object.ParseQuantity(strings.TrimSpace(v.text))
		if errors.Is(err, object.ErrQuantityRange) {
			d.wrong(v, "is out of range: %v", err)
			return
		}
		if err != nil {
			d.wrong(v, "must be a quantity such as 500m or 128Mi%s", d.got(" (got %q)", v.text))
			return
		}
		dst.Set(reflect.ValueOf(q))
	}
}

func (d *decoder) intOrString(v *value, dst reflect.Value) {
	switch v.form {
	case formText:
		dst.Set(reflect.ValueOf(intstr.FromString(v.text)))
	case formNumber:
		var n int32
		d.integer(v, reflect.ValueOf(&n).Elem())
		dst.Set(reflect.ValueOf(intstr.FromInt32(n)))
	default:
		d.wrong(v, "must be a whole number or text, not %s", v.form)
	}
}

func (d *decoder) timestamp(v *value, dst reflect.Value) {
	t, err := time.Parse(time.RFC3339, v.text)
	if v.form != formText || err != nil {
		d.wrong(v, "must be a time such as 2026-11-21T12:00:00Z")
		return
	}
	dst.Set(reflect.ValueOf(metav1.NewTime(t.Local())))
}

func (d *decoder) bytes(v *value, dst reflect.Value) {
	if v.form != formText {
		d.wrong(v, "must be base64 text, not %s", v.form)
		return
	}
	data, err := base64.StdEncoding.DecodeString(v.text)
	if err != nil {
		d.wrong(v, "must be base64 text (plain text goes into stringData)")
		return
	}
	dst.SetBytes(data)
}

// structFields are the JSON fields of a struct.
type structFields struct {
	index map[string][]int
	names []string
}

var structCache sync.Map // maps reflect.Type to structFields

// fieldsOf returns the JSON fields of a struct type, including those of embedded structs.
func fieldsOf(t reflect.Type) structFields {
	if cached, ok := structCache.Load(t); ok {
		return cached.(structFields)
	}
	f := structFields{index: map[string][]int{}}
	f.collect(t, nil)
	structCache.Store(t, f)
	return f
}

// rename corrects the case of key i to match a field's name, unless another key already has that name.
func (f *structFields) rename(v *value, i int) (index []int, known bool) {
	for _, name := range f.names {
		if strings.EqualFold(name, v.keys[i].name) && v.get(name) == nil {
			v.keys[i].name = name
			return f.index[name], true
		}
	}
	return nil, false
}

func (f *structFields) collect(t reflect.Type, under []int) {
	for i := range t.NumField() {
		field := t.Field(i)
		index := append(append([]int{}, under...), i)
		name, options, _ := strings.Cut(field.Tag.Get("json"), ",")
		switch {
		case name == "-" || !field.IsExported():
		case name == "" && (field.Anonymous || strings.Contains(options, "inline")):
			f.collect(field.Type, index)
		case name != "":
			f.index[name] = index
			f.names = append(f.names, name)
		}
	}
}
