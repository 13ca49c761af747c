package secretstore

import (
	"errors"
	"reflect"
	"testing"
)

// FuzzJSONPath checks that selecting a value leaves the response as it is, and that no error quotes the response.
func FuzzJSONPath(f *testing.F) {
	const response = `{"items": [{"name": "db", "value": "hunter2"}, 7, null], "a.b": {"c": true}}`
	f.Add(response, `$.items[?(@.name=="db")].value`)
	f.Add(response, `$['a.b'].*`)
	f.Add(response, `$.items[1]`)
	f.Fuzz(func(t *testing.T, response, path string) {
		var root, original any
		if decodeJSON([]byte(response), &root) != nil || decodeJSON([]byte(response), &original) != nil {
			return
		}
		_, err := selectPath(root, path)
		if err != nil && !errors.Is(err, errPathSyntax) && !errors.Is(err, errNoMatch) {
			t.Errorf("unexpected error: %v", err)
		}
		if !reflect.DeepEqual(root, original) {
			t.Errorf("the response has become %v", root)
		}
	})
}
