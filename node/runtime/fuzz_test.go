package runtime

import (
	"strings"
	"testing"
)

// FuzzExpand checks that doubling each $ protects any text, and that a value is never expanded again.
func FuzzExpand(f *testing.F) {
	f.Add("$(A) $$(A) $(unknown) $( $")
	f.Fuzz(func(t *testing.T, text string) {
		lookup := func(name string) (string, bool) { return text, name == "A" }
		Expand(text, lookup)
		if got := Expand(strings.ReplaceAll(text, "$", "$$")+"$(A)", lookup); got != text+text {
			t.Errorf("got %q", got)
		}
	})
}
