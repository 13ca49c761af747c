//go:build integration

package e2e

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
)

func listGenerator(key string, length int) string {
	var elements strings.Builder
	for i := range length {
		fmt.Fprintf(&elements, "{%s: n%d},", key, i)
	}
	return "{list: {elements: [" + elements.String() + "]}}"
}

func applicationSetWith(generator, name, padding string) string {
	return fmt.Sprintf(`apiVersion: argoproj.io/v1alpha1
kind: ApplicationSet
metadata: {name: many}
spec:
  generators: [%s]
  template:
    metadata: {name: '%s', annotations: {padding: '%[2]s%s'}}
    spec: {source: {repoURL: 'https://git.example.com/ops.git', path: app}, destination: {namespace: '%[2]s'}}
`, generator, name, padding)
}

func TestP16ServerWithLittleMemoryRefusesHugeCommits(t *testing.T) {
	t.Parallel()
	const configMap = "---\napiVersion: v1\nkind: ConfigMap\nmetadata: {name: a}\n"
	c := newCluster(t, map[string]string{
		"app/a.yaml": configMap,
		"mainstay.yaml": "apiVersion: mainstay.dev/v1alpha1\nkind: Cluster\nmetadata: {name: small}\n" +
			"spec: {repositoryURLs: ['https://git.example.com/ops.git']}\n",
	})
	script := "#!/bin/sh\nulimit -d 500000 && exec '" + c.bin + "' \"$@\"\n"
	c.bin = filepath.Join(c.host.Dir, "limited")
	writeProgram(t, c.bin, []byte(script))
	c.up(t)
	c.converge(t, c.head(t))

	matrix := "{matrix: {generators: [" + listGenerator("a", 3000) + ", " + listGenerator("b", 3000) + "]}}"
	aliases := configMap + "data:\n  a: &a " + strings.Repeat("x", 5000) + "\n"
	for i := range 200 {
		aliases += fmt.Sprintf("  a%d: *a\n", i)
	}
	for _, tc := range []struct{ name, manifest string }{
		{"matrix", applicationSetWith(matrix, "{{a}}-{{b}}", "")},
		{"large template", applicationSetWith(listGenerator("a", 4000), "{{a}}", strings.Repeat("x", 200_000))},
		{"aliases", strings.Repeat(aliases, 1000)},
	} {
		commit := c.commit(t, tc.name, map[string]string{"huge.yaml": tc.manifest})
		_, err := c.try("wait", "--commit", commit, "--timeout", patience.String())
		if !strings.Contains(oneLine(fmt.Sprint(err)), "exceeds its budget") {
			t.Fatalf("%s: got %v, want a refusal", tc.name, err)
		}
	}
	c.converge(t, c.commit(t, "remove it", map[string]string{"huge.yaml": ""}))
}
