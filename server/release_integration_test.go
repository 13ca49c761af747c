//go:build integration

package server

import (
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"reflect"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/yaml"

	"github.com/mainstay-cluster/mainstay/internal/jsontree"
	"github.com/mainstay-cluster/mainstay/test/servertest"
)

var recordHelm = flag.Bool("record-helm", false, "write "+helmResults)

func TestRecordedHelmResultsAreCurrent(t *testing.T) {
	t.Parallel()
	var results []stepResult
	templates, passwords := map[any]any{}, map[any]int{}
	for _, applied := range runHelm(t) {
		var started []string
		for _, o := range applied {
			name, template := jsontree.At(o, "metadata", "name"), jsontree.At(o, "spec", "template")
			if o["kind"] == "Job" || template != nil && !reflect.DeepEqual(templates[name], template) {
				started = append(started, argsOf(template))
			}
			if template != nil {
				templates[name] = runtime.DeepCopyJSONValue(template)
			}
		}
		results = append(results, stepResult{servertest.SortServers(started), comparableObjects(applied, passwords)})
	}
	got, err := json.MarshalIndent(results, "", " ")
	must(t, err)
	if *recordHelm {
		must(t, os.WriteFile(helmResults, got, 0o644))
	}
	want, err := os.ReadFile(helmResults)
	must(t, err)
	if diff := cmp.Diff(string(want), string(got)); diff != "" {
		t.Errorf("run this test with -record-helm (-recorded +Helm):\n%s", diff)
	}
}

func argsOf(template any) string {
	container := jsontree.At(template, "spec", "containers").([]any)[0]
	return strings.Trim(fmt.Sprint(jsontree.At(container, "args")), "[]")
}

// runHelm returns the objects that Helm applies in each step, in order.
func runHelm(t *testing.T) (applied [][]map[string]any) {
	text, err := os.ReadFile("../test/servertest/testdata/existing.yaml")
	must(t, err)
	var existing []any
	for document := range bytes.SplitSeq(text, []byte("---\n")) {
		var o any
		must(t, yaml.Unmarshal(document, &o))
		existing = append(existing, o)
	}
	request, err := json.Marshal(map[string]any{"Existing": existing, "Steps": releaseSteps(t)})
	must(t, err)
	var errors bytes.Buffer
	helm := exec.CommandContext(t.Context(), "go", "run", "-C", "../hack/tools/helm", ".")
	helm.Stdin, helm.Stderr = bytes.NewReader(request), &errors
	out, err := helm.Output()
	if err != nil {
		t.Fatalf("%v: %s", err, &errors)
	}
	must(t, json.Unmarshal(out, &applied))
	return applied
}
