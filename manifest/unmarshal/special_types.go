package unmarshal

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"reflect"
	"regexp"
	"strconv"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// leadingDays matches a duration that begins with days, such as 30d or 1d12h. The number of digits is limited so that
// the duration cannot overflow.
var leadingDays = regexp.MustCompile(`^(\d{1,5}(?:\.\d+)?)d(.*)$`)

// decodeDuration reads a duration in Go's syntax, which may begin with days. It rewrites days in v as hours, because
// the declaration is stored, and read again as plain JSON.
func (d *Decoder) decodeDuration(v *yamltree.Value, dst reflect.Value) {
	text := v.Text
	if match := leadingDays.FindStringSubmatch(text); match != nil {
		days, _ := strconv.ParseFloat(match[1], 64) // the pattern admits only numbers
		text = strconv.FormatFloat(days*24, 'f', -1, 64) + "h" + match[2]
	}
	parsed, err := time.ParseDuration(text)
	if v.Type != yamltree.String || err != nil {
		d.reportf(v, "must be a duration such as 90s, 5m, 12h or 30d")
		return
	}
	v.Text = text
	dst.Set(reflect.ValueOf(metav1.Duration{Duration: parsed}))
}

var specialTypes = map[reflect.Type]func(d *Decoder, v *yamltree.Value, dst reflect.Value){
	reflect.TypeFor[resource.Quantity]():  (*Decoder).decodeQuantity,
	reflect.TypeFor[intstr.IntOrString](): (*Decoder).decodeIntOrString,
	reflect.TypeFor[metav1.Time]():        (*Decoder).decodeTime,
	reflect.TypeFor[metav1.MicroTime]():   (*Decoder).decodeWithUnmarshaler,
	reflect.TypeFor[metav1.Duration]():    (*Decoder).decodeDuration,
	reflect.TypeFor[metav1.FieldsV1]():    (*Decoder).decodeWithUnmarshaler,
	reflect.TypeFor[[]byte]():             (*Decoder).decodeBytes,
}

func (d *Decoder) decodeQuantity(v *yamltree.Value, dst reflect.Value) {
	switch {
	case v.Type != yamltree.String && v.Type != yamltree.Number:
		d.reportf(v, "must be a quantity such as 500m or 128Mi, not %s", v.Type)
	case v.Type == yamltree.Number && !jsonNumber.MatchString(v.Text):
		d.reportf(v, "must be a quantity such as 500m or 128Mi%s", d.explainNumber(v.Text))
	default:
		q, err := podspec.ParseQuantity(strings.TrimSpace(v.Text))
		if errors.Is(err, podspec.ErrQuantityRange) {
			d.reportf(v, "is out of range: %v", err)
			return
		}
		if err != nil {
			d.reportf(v, "must be a quantity such as 500m or 128Mi%s", d.quoteValue(" (got %q)", v.Text))
			return
		}
		dst.Set(reflect.ValueOf(q))
	}
}

func (d *Decoder) decodeIntOrString(v *yamltree.Value, dst reflect.Value) {
	switch v.Type {
	case yamltree.String:
		dst.Set(reflect.ValueOf(intstr.FromString(v.Text)))
	case yamltree.Number:
		var n int32
		d.decodeInt(v, reflect.ValueOf(&n).Elem())
		dst.Set(reflect.ValueOf(intstr.FromInt32(n)))
	default:
		d.reportf(v, "must be a whole number or text, not %s", v.Type)
	}
}

func (d *Decoder) decodeTime(v *yamltree.Value, dst reflect.Value) {
	t, err := time.Parse(time.RFC3339, v.Text)
	if v.Type != yamltree.String || err != nil {
		d.reportf(v, "must be a time such as 2026-11-21T12:00:00Z")
		return
	}
	dst.Set(reflect.ValueOf(metav1.NewTime(t.Local())))
}

func (d *Decoder) decodeBytes(v *yamltree.Value, dst reflect.Value) {
	if v.Type != yamltree.String {
		d.reportf(v, "must be base64 text, not %s", v.Type)
		return
	}
	data, err := base64.StdEncoding.DecodeString(v.Text)
	if err != nil {
		d.reportf(v, "must be base64 text (plain text goes into stringData)")
		return
	}
	dst.SetBytes(data)
}

// decodeWithUnmarshaler decodes a type that has its own UnmarshalJSON.
func (d *Decoder) decodeWithUnmarshaler(v *yamltree.Value, dst reflect.Value) {
	if v.Type == yamltree.Number && !jsonNumber.MatchString(v.Text) {
		d.reportf(v, "is not a plain number")
		return
	}
	if err := json.Unmarshal(v.AppendJSON(nil), dst.Addr().Interface()); err != nil {
		d.reportf(v, "cannot be read as %s", dst.Type())
	}
}

// decodeSchemaPart decodes the parts of a definition's schema that have their own UnmarshalJSON. It returns false for
// all other types. Unlike UnmarshalJSON, it reports unknown keywords.
func (d *Decoder) decodeSchemaPart(v *yamltree.Value, dst reflect.Value) bool {
	if dst.Type().PkgPath() != reflect.TypeFor[object.Definition]().PkgPath() {
		return false
	}
	switch dst.Type().Name() {
	case "JSON":
		if text := v.AppendJSON(nil); json.Valid(text) {
			dst.FieldByName("Raw").SetBytes(text)
		} else {
			d.reportf(v, "has a number that is not written in plain decimal digits")
		}
	case "JSONSchemaPropsOrBool":
		dst.FieldByName("Allows").SetBool(v.Type != yamltree.Bool || v.Text == "true")
		if v.Type != yamltree.Bool {
			d.decode(v, dst.FieldByName("Schema"))
		}
	case "JSONSchemaPropsOrArray", "JSONSchemaPropsOrStringArray": // Kubernetes rejects the arrays
		d.decode(v, dst.FieldByName("Schema"))
	default:
		return false
	}
	return true
}

// samples holds a valid value for each type that cannot parse a placeholder.
var samples = map[reflect.Type]string{
	reflect.TypeFor[resource.Quantity](): "1",
	reflect.TypeFor[metav1.Time]():       "2000-01-01T00:00:00Z",
	reflect.TypeFor[metav1.MicroTime]():  "2000-01-01T00:00:00.000000Z",
	reflect.TypeFor[metav1.Duration]():   "1m",
}

// fitPlaceholder rewrites a placeholder so that it is valid for the field's type.
func fitPlaceholder(v *yamltree.Value, t reflect.Type) {
	switch {
	case v.Encrypted == nil || v.Type != yamltree.String:
	case t == reflect.TypeFor[[]byte]():
		v.Text = *v.Encrypted // 40 hex digits are valid base64
	case samples[t] != "":
		v.Text = samples[t]
	}
}
