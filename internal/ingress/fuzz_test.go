package ingress

import (
	"regexp"
	"strings"
	"testing"
)

// FuzzDecodeRegex checks that a valid expression stays valid, and changes only if it has an escape.
func FuzzDecodeRegex(f *testing.F) {
	f.Add(`^/caf%C3%A9/[%20a-z]+\Q%2F\E\%2e`)
	f.Fuzz(func(t *testing.T, expression string) {
		decoded := DecodeRegex(expression)
		if decoded == expression {
			return
		}
		if _, err := regexp.Compile(decoded); err != nil || !strings.Contains(expression, "%") {
			t.Errorf("got %q, with the error %v", decoded, err)
		}
	})
}
