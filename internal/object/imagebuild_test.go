package object_test

import (
	"testing"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

func TestParseBuiltImage(t *testing.T) {
	const hash = "0123456789abcdef01234567"
	namespace, got, ok := object.ParseBuiltImage(object.BuiltImage("shop", hash))
	if namespace != "shop" || got != hash || !ok {
		t.Errorf("ParseBuiltImage = %q, %q, %t", namespace, got, ok)
	}
	for ref, isBuilt := range map[string]bool{
		"nginx":                    false,
		"example.com/shop:" + hash: false,
		object.BuiltImageHost + ".example.com/shop:1":     false,
		object.BuiltImageHost + "/shop:latest":            true,
		object.BuiltImageHost + "/a/shop:" + hash:         true,
		"BUILD.mainstay.invalid/shop:" + hash:             true,
		object.BuiltImage("shop", hash) + "@sha256:01234": true,
	} {
		if _, _, ok := object.ParseBuiltImage(ref); ok {
			t.Errorf("ParseBuiltImage accepts %s", ref)
		}
		if object.IsBuiltImage(ref) != isBuilt {
			t.Errorf("IsBuiltImage(%s) = %t", ref, !isBuilt)
		}
	}
}
