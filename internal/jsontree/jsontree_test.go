package jsontree_test

import (
	"encoding/json"
	"testing"

	"github.com/mainstay-cluster/mainstay/internal/jsontree"
)

func TestFieldsAreFoundAndNamed(t *testing.T) {
	tree := jsontree.Decode([]byte(`{"a": [{"b.c": 18446744073709551615, "": "empty"}]}`))
	for _, tc := range []struct {
		path  []string
		text  string
		value any
	}{
		{[]string{"a", "0", "b.c"}, "a[0][b.c]", json.Number("18446744073709551615")},
		{[]string{"a", "0", ""}, "a[0][]", "empty"},
		{[]string{"a", "1", "b"}, "a[1].b", nil},
		{[]string{"a", "b"}, "a.b", nil},
	} {
		text, value := jsontree.PathText(tc.path), jsontree.At(tree, tc.path...)
		if text != tc.text || value != tc.value {
			t.Errorf("%s is %v, want %s and %v", text, value, tc.text, tc.value)
		}
	}
}
