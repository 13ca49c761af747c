package buildkit

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/encoding/protowire"
)

const (
	// frameHeaderSize is what precedes a gRPC message: one byte for compression, and four for its length.
	frameHeaderSize = 5
	// maxMessageSize is BuildKit's own limit.
	maxMessageSize = 16 << 20
)

// message is an encoded protobuf message. Its methods append a field, and omit one that has the zero value.
type message []byte

func (m message) bytes(field protowire.Number, value []byte) message {
	if len(value) == 0 {
		return m
	}
	return protowire.AppendBytes(protowire.AppendTag(m, field, protowire.BytesType), value)
}

func (m message) text(field protowire.Number, value string) message {
	return m.bytes(field, []byte(value))
}

// flag appends the value true, or the first value of an enum after zero.
func (m message) flag(field protowire.Number) message {
	return protowire.AppendVarint(protowire.AppendTag(m, field, protowire.VarintType), 1)
}

func (m message) textMap(field protowire.Number, values map[string]string) message {
	for _, key := range slices.Sorted(maps.Keys(values)) {
		m = m.bytes(field, message{}.text(1, key).text(2, values[key]))
	}
	return m
}

// fields is a decoded message. Decoding stops at invalid data, so that the fields behind it seem to be absent.
type fields struct {
	numbers map[protowire.Number]uint64
	values  map[protowire.Number][][]byte
}

func decode(data []byte) fields {
	f := fields{numbers: map[protowire.Number]uint64{}, values: map[protowire.Number][][]byte{}}
	for len(data) > 0 {
		field, kind, size := protowire.ConsumeField(data)
		if size < 0 {
			break
		}
		_, _, tagSize := protowire.ConsumeTag(data)
		switch kind {
		case protowire.VarintType:
			f.numbers[field], _ = protowire.ConsumeVarint(data[tagSize:])
		case protowire.BytesType:
			value, _ := protowire.ConsumeBytes(data[tagSize:])
			f.values[field] = append(f.values[field], value)
		}
		data = data[size:]
	}
	return f
}

func (f fields) bytes(field protowire.Number) []byte {
	if values := f.values[field]; len(values) > 0 {
		return values[len(values)-1]
	}
	return nil
}

func (f fields) text(field protowire.Number) string { return string(f.bytes(field)) }
func (f fields) flag(field protowire.Number) bool   { return f.numbers[field] != 0 }
func (f fields) has(field protowire.Number) bool    { return len(f.values[field]) > 0 }

// time returns a google.protobuf.Timestamp, or the zero time if it is absent.
func (f fields) time(field protowire.Number) time.Time {
	if !f.has(field) {
		return time.Time{}
	}
	stamp := decode(f.bytes(field))
	return time.Unix(int64(stamp.numbers[1]), int64(stamp.numbers[2]))
}

func (f fields) messages(field protowire.Number) (all []fields) {
	for _, value := range f.values[field] {
		all = append(all, decode(value))
	}
	return all
}

// frame returns a message as gRPC sends it.
func frame(m message) []byte {
	return append(binary.BigEndian.AppendUint32([]byte{0}, uint32(len(m))), m...)
}

// readFrame returns the next message of a gRPC stream. The error is io.EOF at the stream's end.
func readFrame(r io.Reader) (fields, error) {
	var header [frameHeaderSize]byte
	if _, err := io.ReadFull(r, header[:]); err != nil {
		return fields{}, err
	}
	size := binary.BigEndian.Uint32(header[1:])
	if header[0] != 0 || size > maxMessageSize {
		return fields{}, fmt.Errorf("a gRPC message of %d bytes is compressed or too large", size)
	}
	data := make([]byte, size)
	_, err := io.ReadFull(r, data)
	if errors.Is(err, io.EOF) {
		err = io.ErrUnexpectedEOF
	}
	return decode(data), err
}
