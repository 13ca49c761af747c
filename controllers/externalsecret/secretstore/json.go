package secretstore

import (
	"bytes"
	"encoding/json"
	"errors"
	"strconv"
	"strings"
)

var (
	errNotJSON    = errors.New("the response is not the expected JSON")
	errNotObject  = errors.New("the value is not a JSON object")
	errNoProperty = errors.New("the secret has no such property")
)

// decodeJSON keeps numbers as they are written.
func decodeJSON(text []byte, into any) error {
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	if decoder.Decode(into) != nil || decoder.More() {
		return errNotJSON
	}
	return nil
}

// bytesOf returns a string as it is, null as nothing, and any other value as JSON.
func bytesOf(value any) []byte {
	if text, ok := value.(string); ok || value == nil {
		return []byte(text)
	}
	text, _ := json.Marshal(value) // it was decoded from JSON
	return text
}

// propertiesOf returns the properties of a JSON object, or of a string that holds one.
func propertiesOf(value any) (map[string][]byte, error) {
	if text, ok := value.(string); ok && decodeJSON([]byte(text), &value) != nil {
		return nil, errNotObject
	}
	fields, ok := value.(map[string]any)
	if !ok {
		return nil, errNotObject
	}
	properties := make(map[string][]byte, len(fields))
	for name, field := range fields {
		properties[name] = bytesOf(field)
	}
	return properties, nil
}

// property returns the property of that name, or else follows the name as a path such as db.hosts.0. The empty name
// stands for the whole secret.
func property(secret map[string]any, name string) (any, error) {
	if name == "" {
		return secret, nil
	}
	if value, ok := secret[name]; ok {
		return value, nil
	}
	const escapedDot = "\x00"
	var value any = secret
	for step := range strings.SplitSeq(strings.ReplaceAll(name, `\.`, escapedDot), ".") {
		var ok bool
		if value, ok = childOf(value, strings.ReplaceAll(step, escapedDot, ".")); !ok {
			return nil, errNoProperty
		}
	}
	return value, nil
}

// childOf returns a field of an object, or an item of a list.
func childOf(value any, step string) (child any, ok bool) {
	switch value := value.(type) {
	case map[string]any:
		child, ok = value[step]
	case []any:
		if i, err := strconv.Atoi(step); err == nil && i >= 0 && i < len(value) {
			return value[i], true
		}
	}
	return child, ok
}
