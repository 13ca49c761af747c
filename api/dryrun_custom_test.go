package api_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

const (
	declaredKites = `apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: kites.example.com}
spec:
  group: example.com
  scope: Namespaced
  names: {kind: Kite, plural: kites}
  versions:
  - name: v1
    served: true
    storage: true
    schema: &schema
      openAPIV3Schema:
        type: object
        properties:
          spec:
            type: object
            properties:
              size: {type: integer, maximum: 9}
              tail: {type: string, x-kubernetes-validations: [{rule: "self != ''", message: is empty}]}
              colour: {type: string, default: red}
  - {name: v2, served: true, storage: false, schema: *schema}
`
	declaredKite = "apiVersion: example.com/v1\nkind: Kite\nmetadata: {name: a}\nspec: {size: 2, tail: long}\n"
	kitesPath    = "/apis/example.com/v1/namespaces/default/kites"
	kindPath     = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions/kites.example.com"
)

// committedKites serves a cluster with Kites and Toys. The user bob may read Kites and nothing else.
func committedKites(t *testing.T) *server {
	longest := strings.Replace(declaredKite, "name: a", "name: "+strings.Repeat("b", 253), 1)
	return serveCommit(t, map[string][]byte{
		"kites.yaml": []byte(declaredKites),
		"a.yaml":     []byte(declaredKite + "---\n" + longest),
		"toys.yaml":  []byte(declaredCustom),
	}, readerOf("example.com", "kites"))
}

// The parts share a server for the same reason as those of TestKubectlTriesChanges.
func TestKubectlTriesCustomResources(t *testing.T) {
	t.Parallel()
	s := committedKites(t)
	t.Run("diff", func(t *testing.T) { checkCustomDiff(t, s) })
	t.Run("dry run", func(t *testing.T) { checkCustomDryRuns(t, s) })
}

func checkCustomDiff(t *testing.T, s *server) {
	t.Parallel()
	const inForce = declaredKites + "---\n" + declaredKite
	if stdout, stderr, err := s.run("diff", "-f", manifestFile(t, inForce)); err != nil || stdout+stderr != "" {
		t.Errorf("the manifests in force differ: %v\n%s%s", err, stdout, stderr)
	}
	edit := strings.NewReplacer("maximum: 9", "maximum: 8", "size: 2, tail: long", "size: 3")
	want := []string{
		"-maximum: 9", "+maximum: 8", "-maximum: 9", "+maximum: 8", // once for each version
		"-size: 2", "-tail: long", "+size: 3",
	}
	for _, mode := range []string{"--server-side=false", "--server-side"} {
		stdout, stderr, _ := s.run("diff", mode, "-f", manifestFile(t, edit.Replace(inForce)))
		if diff := cmp.Diff(want, changedLines(stdout)); diff != "" || stderr != "" {
			t.Errorf("kubectl diff %s (-want +got):\n%s%s", mode, diff, stderr)
		}
	}
}

func checkCustomDryRuns(t *testing.T, s *server) {
	t.Parallel()
	edit := strings.NewReplacer("size: 2", "size: 5", "plural: kites", "plural: kites, shortNames: [k]")
	changed := manifestFile(t, edit.Replace(declaredKites+"---\n"+declaredKite))
	added := manifestFile(t, strings.Replace(declaredKite, "name: a", "name: c", 1)+"---\n"+
		strings.NewReplacer("Kite", "Boat", "kite", "boat").Replace(declaredKites))
	for command, want := range map[string][]string{
		"apply -f " + changed:               {"- k\n", "size: 5", "colour: red"},
		"apply --server-side -f " + changed: {"- k\n", "size: 5", "colour: red"},
		"replace -f " + changed:             {"- k\n", "size: 5", "colour: red"},
		"create -f " + added:                {"singular: boat", "name: c", "colour: red"},

		`patch kites.v2.example.com a --type=merge -p {"spec":{"size":7}}`: {"example.com/v2", "size: 7", "tail: long"},
		`patch crd kites.example.com -p {"metadata":{"labels":{"a":"b"}}}`: {"a: b"},
	} {
		stdout, stderr, err := s.run(strings.Fields(command + " --dry-run=server -o=yaml")...)
		for _, text := range want {
			if err != nil || !strings.Contains(stdout, text) {
				t.Errorf("kubectl %s: %v\n%s%s\nwant %q", command, err, stdout, stderr, text)
			}
		}
	}
	stdout, stderr, err := s.run("delete", "--dry-run=server", "kite/a", "crd/toys.example.com")
	if err != nil || strings.Count(stdout, "deleted") != 2 || strings.Count(stderr, "would be rejected") != 1 {
		t.Errorf("kubectl delete: %v\n%s%s\nwant a warning that a Toy is left", err, stdout, stderr)
	}
}

func TestDryRunsOfCustomResourcesAreCheckedLikeCommits(t *testing.T) {
	s := committedKites(t)
	const merge, toyPath = "application/merge-patch+json", "/apis/example.com/v1/namespaces/default/toys/"
	kite := func(old, new string) string { return strings.Replace(declaredKite, old, new, 1) }
	kites := func(old, new string) string { return strings.Replace(declaredKites, old, new, 1) }
	for name, tc := range map[string]struct {
		user, path, media, patch string
		code                     int
		has                      string
	}{
		"valid":          {"bob", kitesPath + "/a", merge, `{"spec":{"colour":null}}`, 200, `"colour":"red"`},
		"new":            {"bob", kitesPath + "/c", applyPatch, kite("name: a", "name: c"), 201, `"colour":"red"`},
		"JSON patch":     {"bob", kitesPath + "/a", "application/json-patch+json", `[]`, 200, `"tail":"long"`},
		"too large":      {"bob", kitesPath + "/a", merge, `{"spec":{"size":10}}`, 422, "spec.size: must be at most 9"},
		"breaks a rule":  {"bob", kitesPath + "/a", merge, `{"spec":{"tail":""}}`, 422, "spec.tail: is empty"},
		"unknown field":  {"bob", kitesPath + "/a", applyPatch, kite("tail", "tale"), 422, "unknown field"},
		"another name":   {"bob", kitesPath + "/c", applyPatch, declaredKite, 422, "the URL names"},
		"another kind":   {"bob", kitesPath + "/a", applyPatch, kite("Kite", "Toy"), 400, "the URL names"},
		"strategic":      {"bob", kitesPath + "/a", "application/strategic-merge-patch+json", "{}", 415, "--type"},
		"status":         {"bob", kitesPath + "/a/status", merge, "{}", 405, "through Git"},
		"no right":       {"bob", toyPath + "ball", merge, "{}", 403, "cannot get"},
		"nor an object":  {"bob", toyPath + "none", merge, "{}", 403, "cannot get"},
		"no right to it": {"bob", kindPath, merge, "{}", 403, "cannot get"},
		"invalid schema": {"viewer", kindPath, applyPatch, kites("type: integer", "type: int"), 422, "[size].type"},
		"objects misfit": {"viewer", kindPath, applyPatch, kites("maximum: 9", "maximum: 1"), 200, "must be at most 1"},
	} {
		got := s.answerTo(tc.user, tc.path, tc.media, tc.patch)
		if !strings.HasPrefix(got, fmt.Sprint(tc.code)) || !strings.Contains(got, tc.has) {
			t.Errorf("%s: %s, want %d with %q", name, got, tc.code, tc.has)
		}
	}
}
