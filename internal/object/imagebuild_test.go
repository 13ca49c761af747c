package object

import "testing"

func TestParseBuiltImage(t *testing.T) {
	const hash = "0123456789abcdef01234567"
	if namespace, got, ok := ParseBuiltImage(BuiltImage("shop", hash)); namespace != "shop" || got != hash || !ok {
		t.Errorf("ParseBuiltImage = %q, %q, %t", namespace, got, ok)
	}
	for ref, isBuilt := range map[string]bool{
		"nginx":                                    false,
		"example.com/shop:" + hash:                 false,
		BuiltImageHost + ".example.com/shop:1":     false,
		BuiltImageHost + "/shop:latest":            true,
		BuiltImageHost + "/a/shop:" + hash:         true,
		"BUILD.mainstay.invalid/shop:" + hash:      true,
		BuiltImage("shop", hash) + "@sha256:01234": true,
	} {
		if _, _, ok := ParseBuiltImage(ref); ok {
			t.Errorf("ParseBuiltImage accepts %s", ref)
		}
		if IsBuiltImage(ref) != isBuilt {
			t.Errorf("IsBuiltImage(%s) = %t", ref, !isBuilt)
		}
	}
}
