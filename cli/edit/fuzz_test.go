package edit

import (
	"bytes"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// FuzzEdits applies each kind of edit to each object of any file. A result may be wrong, because callers verify it, but
// adding a field must keep every byte of the file.
func FuzzEdits(f *testing.F) {
	f.Add("# web\r\nimage: &i 'nginx:1' # old\r\nlist:\r\n- a: *i\r\n  image: |\r\n    x\r\nempty:\r\n", false)
	f.Add("\ufeffspec: {image: nginx, list: [a, {b: c},\n  ]}\n---\nimage: ~", false)
	f.Add(`{"image": "nginx", "list": [], "é": {}}`, true)
	f.Fuzz(func(t *testing.T, text string, isJSON bool) {
		original := file{name: "app.yaml", text: []byte(text)}
		if isJSON {
			original.name = "app.json"
		}
		var problems yamltree.Problems
		if _, ok := yamltree.CheckText(original.text, &problems); !ok { // the loader refuses it before any edit
			return
		}
		for _, document := range original.documents() {
			for _, v := range document.All {
				if v.Type == yamltree.Object {
					tryEdits(t, original, v)
				}
			}
		}
	})
}

func tryEdits(t *testing.T, f file, object *yamltree.Value) {
	f.set(object, fieldPath{"image"}, "nginx:2")
	f.setOrRemove(object, "image", "")
	f.appendText(object, "list", "item")
	f.appendBelow(object, fieldPath{"spec", "list"}, fields{{"name", "item"}})
	f.removeBlockField(object, "list")
	for _, key := range object.Keys {
		if from, to := f.valueAt(key.Position); from > to || to > len(f.text) {
			t.Errorf("the value of %q is at %d to %d", key.Name, from, to)
		}
	}
	if object.Get("added") != nil {
		return
	}
	if added, ok := f.add(object, field{"added", "value"}); ok && !isSubsequence(f.text, added.text) {
		t.Errorf("adding a field yields %q", added.text)
	}
}

// isSubsequence reports whether whole is part with more bytes inserted.
func isSubsequence(part, whole []byte) bool {
	for _, b := range whole {
		part = bytes.TrimPrefix(part, []byte{b})
	}
	return len(part) == 0
}

// FuzzImage checks that the parts of an image reference stay the same when they are joined and split again.
func FuzzImage(f *testing.F) {
	f.Add("registry.example.com:5000/shop/web:1.2@sha256:abc")
	f.Fuzz(func(t *testing.T, image string) {
		ref := parseImage(image)
		if strings.Contains(ref.digest, "@") { // no valid reference has two
			return
		}
		if again := parseImage(ref.name + ":" + ref.version()); again != ref {
			t.Errorf("%+v becomes %+v", ref, again)
		}
	})
}
