package podproxy

import (
	"net/url"
	"testing"
)

// FuzzSplitPath checks that the Pod gets exactly what follows the prefix that was authorized.
func FuzzSplitPath(f *testing.F) {
	f.Add("/api/v1/namespaces/shop/pods/web:80/proxy/a%2Fb")
	f.Add("/api/v1/namespaces/shop/pods/web%2Fproxy/proxy/")
	f.Fuzz(func(t *testing.T, target string) {
		u, err := url.ParseRequestURI(target)
		if err != nil {
			return
		}
		prefix, rest, ok := SplitPath(u)
		if ok && (prefix+rest != u.EscapedPath() || rest != "" && rest[0] != '/') {
			t.Errorf("the prefix is %q, and the rest %q", prefix, rest)
		}
	})
}
