package router

import (
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/internal/ingress"
)

// FuzzPath checks that a backend gets the path that rules have matched, and that each offset in the cleaned path has
// one in the raw path.
func FuzzPath(f *testing.F) {
	f.Add("/a//b/../c%2Fd/%2e%2e;x/caf%C3%A9/.")
	f.Add(`/a|b\c/`)
	f.Fuzz(func(t *testing.T, target string) {
		u, err := url.ParseRequestURI(target)
		if err != nil {
			return
		}
		raw := rawPath(u)
		clean := cleanPath(ingress.Decode(raw))
		if cleanPath(clean) != clean || strings.Contains(clean+"/", "/../") {
			t.Errorf("the cleaned path is %q", clean)
		}
		offsets := rawOffsets(raw)
		if len(offsets) <= len(clean) || !slices.IsSorted(offsets) || offsets[len(offsets)-1] > len(raw) {
			t.Errorf("%q has the offsets %v in %q", clean, offsets, raw)
		}
		if all, _ := interpretations(raw); len(all) > maxInterpretations {
			t.Errorf("%d interpretations", len(all))
		}
		escapesPrefix("/app/", raw)
		var sent url.URL
		setRawPath(&sent, raw)
		if got := cleanPath(ingress.Decode(sent.RequestURI())); got != clean {
			t.Errorf("the backend gets %q, but rules match %q", got, clean)
		}
	})
}

// FuzzHop checks that an entry of X-Forwarded-For yields an address in its canonical form.
func FuzzHop(f *testing.F) {
	for _, text := range []string{"192.0.2.1:443", "[2001:db8::1]", "::ffff:192.0.2.1", "fe80::1%eth0"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		address, err := parseHop(text)
		if err != nil {
			return
		}
		if again, err := parseHop(address.String()); err != nil || again != address || address.Is4In6() {
			t.Errorf("%v becomes %v, with the error %v", address, again, err)
		}
	})
}
