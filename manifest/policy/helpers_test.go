package policy_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/policy"
)

func TestMain(m *testing.M) {
	load.ServeChild()
	os.Exit(m.Run())
}

func manifest(apiVersion, kind, metadata, rest string) string {
	return fmt.Sprintf("---\n{apiVersion: %s, kind: %s, metadata: {%s}, %s}\n", apiVersion, kind, metadata, rest)
}

func namespace(name, labels string) string {
	return manifest("v1", "Namespace", "name: "+name+", labels: {"+labels+"}", "")
}

func configMap(metadata, data string) string {
	return manifest("v1", "ConfigMap", metadata, "data: {"+data+"}")
}

func pod(metadata, spec string) string {
	return manifest("v1", "Pod", metadata, "spec: {containers: [{name: app, image: app}], "+spec+"}")
}

func deployment(metadata, container string) string {
	return manifest("apps/v1", "Deployment", metadata, "spec: {selector: {matchLabels: {a: b}}, "+
		"template: {metadata: {labels: {a: b}}, spec: {containers: [{name: app, "+container+"}]}}}")
}

// rule returns a rule for creating resources of any group.
func rule(resources, rest string) string {
	return `{apiGroups: ["*"], apiVersions: ["*"], operations: [CREATE], resources: [` + resources + "], " + rest + "}"
}

// policyFor returns the policy p with one validation.
func policyFor(resources, expression, rest string) string {
	const spec = `spec: {matchConstraints: {resourceRules: [%s]}, validations: [{expression: %q, message: bad}], %s}`
	return manifest("admissionregistration.k8s.io/v1", "ValidatingAdmissionPolicy", "name: p",
		fmt.Sprintf(spec, rule(resources, ""), expression, rest))
}

// binding returns a binding of the policy p.
func binding(action, rest string) string {
	return manifest("admissionregistration.k8s.io/v1", "ValidatingAdmissionPolicyBinding", "name: b",
		"spec: {policyName: p, validationActions: ["+action+"], "+rest+"}")
}

func treeOf(manifests ...string) load.Tree {
	return load.Files(map[string][]byte{"a.yaml": []byte(strings.Join(manifests, ""))}, "")
}

// lint returns the problems of a tree and the notes that policies can cause, without their positions.
func lint(t *testing.T, l *load.Loader, manifests ...string) (lines []string) {
	t.Helper()
	set, problems, err := l.Load(t.Context(), treeOf(manifests...))
	if err != nil {
		t.Fatal(err)
	}
	text := func(p object.Problem) string {
		p.Path, p.Line = "", 0
		return strings.TrimPrefix(p.String(), ": ")
	}
	for _, p := range problems {
		lines = append(lines, text(p))
	}
	for _, note := range set.Notes {
		if policy.IsViolation(note) || note.Code == object.CodeNoEffect {
			lines = append(lines, "note: "+text(note))
		}
	}
	return lines
}

func expect(t *testing.T, got []string, want ...string) {
	t.Helper()
	if diff := cmp.Diff(strings.Join(want, "\n"), strings.Join(got, "\n")); diff != "" {
		t.Errorf("-want +got:\n%s\ngot:\n%s", diff, strings.Join(got, "\n"))
	}
}

// directory returns a directory for --policies.
func directory(t *testing.T, manifests ...string) string {
	t.Helper()
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "p.yaml"), []byte(strings.Join(manifests, "")), 0o600); err != nil {
		t.Fatal(err)
	}
	return dir
}

func loaderWith(t *testing.T, flags load.MinimumFlags) *load.Loader {
	t.Helper()
	minimum, _, err := flags.Read(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return &load.Loader{Minimum: minimum}
}
