package writes

import (
	"errors"
	"reflect"
	"strconv"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
)

const (
	// protobufMagic starts every body in Kubernetes' protobuf.
	protobufMagic = "k8s\x00"
	// maxProtobufDepth is well above the nesting of any manifest. The generated decoders have no limit.
	maxProtobufDepth = 200
)

// decodeProtobuf decodes a body that starts with protobufMagic.
func decodeProtobuf(body []byte, into any) error {
	message, ok := into.(interface{ Unmarshal([]byte) error })
	var envelope runtime.Unknown
	if !ok || envelope.Unmarshal(body[len(protobufMagic):]) != nil {
		return malformedBodyError()
	}
	if err := (messageLayouts{}).check(envelope.Raw, reflect.TypeOf(into).Elem(), 0); err != nil {
		return err
	}
	if message.Unmarshal(envelope.Raw) != nil {
		return malformedBodyError()
	}
	return nil
}

// messageLayouts caches, for each type of message, the fields that the check method must inspect, keyed by field
// number.
type messageLayouts map[reflect.Type]map[protowire.Number]reflect.Type

// quantityText stands for the only field of a Quantity.
type quantityText string

// check rejects a message that is unsafe to decode. The generated decoders would parse any quantity, even one with a
// huge exponent.
func (l messageLayouts) check(data []byte, t reflect.Type, depth int) error {
	if t == reflect.TypeFor[quantityText]() {
		if _, err := podspec.ParseQuantity(string(data)); errors.Is(err, podspec.ErrQuantityRange) {
			return apierrors.NewBadRequest(err.Error())
		}
		return nil
	}
	for fields := l.of(t); len(data) > 0; {
		number, wire, size := protowire.ConsumeField(data)
		fieldType := fields[number]
		if size < 0 || depth > maxProtobufDepth || fieldType != nil && wire != protowire.BytesType {
			return malformedBodyError()
		}
		if fieldType != nil && fieldType != reflect.TypeFor[string]() {
			_, _, tag := protowire.ConsumeTag(data)
			value, _ := protowire.ConsumeBytes(data[tag:])
			if err := l.check(value, fieldType, depth+1); err != nil {
				return err
			}
		}
		data = data[size:]
	}
	return nil
}

func (l messageLayouts) of(t reflect.Type) map[protowire.Number]reflect.Type {
	if l[t] == nil {
		l[t] = layoutOf(t)
	}
	return l[t]
}

func layoutOf(t reflect.Type) map[protowire.Number]reflect.Type {
	fields := map[protowire.Number]reflect.Type{}
	switch {
	case t == reflect.TypeFor[resource.Quantity]():
		fields[1] = reflect.TypeFor[quantityText]()
	case t.Kind() == reflect.Map: // the decoders ignore the wire types in an entry, so the key must be checked, too
		fields[1], fields[2] = reflect.TypeFor[string](), messageIn(t.Elem())
	default:
		for field := range t.Fields() {
			_, rest, _ := strings.Cut(field.Tag.Get("protobuf"), ",") // as in "bytes,2,opt,name=spec"
			digits, _, _ := strings.Cut(rest, ",")
			if number, err := strconv.Atoi(digits); err == nil {
				fields[protowire.Number(number)] = messageIn(field.Type)
			}
		}
	}
	return fields
}

// messageIn returns the struct or map that a field holds, or nil if it holds plain values.
func messageIn(t reflect.Type) reflect.Type {
	switch t.Kind() {
	case reflect.Pointer, reflect.Slice:
		return messageIn(t.Elem())
	case reflect.Struct, reflect.Map:
		return t
	}
	return nil
}
