package cli

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/manifest/loadtest"
)

// P11
func TestCommitCommandsShowNoPlaceholders(t *testing.T) {
	const pod = `apiVersion: v1
kind: Pod
metadata:
  name: web
spec:
  containers:
  - name: app
    image: registry.example.com/app:%[1]d
    tty: %[2]t
    env:
    - name: URL
      value: db://hunter%[1]d
`
	key, repo := loadtest.NewKey(t), emptyRepository(t)
	for i := range 2 {
		text := loadtest.Encrypt(t, key, "web.yaml", "^(image|tty|value)$", fmt.Sprintf(pod, i, i == 0))
		commitAs(t, repo, i, "Ada", map[string]string{"web.yaml": text})
	}
	placeholder := regexp.MustCompile(`[0-9a-f]{39}\b|false`)
	for command, want := range map[string]string{
		"diff HEAD~ HEAD":                 "changes (encrypted)",
		"history pod/web --at HEAD":       "spec.containers[name=app].tty changes (encrypted)",
		"blame pod/web --at HEAD":         "spec.containers[0].env[0].value",
		"get pod/web --at HEAD -o yaml":   "value: redacted",
		"get pods --at HEAD -o wide":      "web",
		"get pod/web --at HEAD~1 -o json": `"image": "redacted"`,
	} {
		got := run(t, append(strings.Fields(command), "--path", ".")...)
		if !strings.Contains(got.out, want) || placeholder.MatchString(got.out) {
			t.Errorf("%s: %+v, want %q", command, got, want)
		}
	}
}
