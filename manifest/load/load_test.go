package load_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/loadtest"
)

func TestLoadOneDeployment(t *testing.T) {
	set, problems := loadtest.Load(t, map[string]string{"apps/web.yaml": loadtest.DeploymentYAML})
	if len(problems) > 0 {
		t.Fatal(problems)
	}
	if len(set.Objects) != 1 || set.Objects[0].Path != "apps/web.yaml" || set.Objects[0].Line != 1 {
		t.Errorf("objects = %+v", set.Objects)
	}
	want := `{"apiVersion":"apps/v1","kind":"Deployment",` +
		`"metadata":{"labels":{"app":"web"},"name":"web","namespace":"default"},` +
		`"spec":{"replicas":3,"selector":{"matchLabels":{"app":"web"}},` +
		`"template":{"metadata":{"labels":{"app":"web"}},` +
		`"spec":{"containers":[{"image":"hello:1","name":"web","ports":[{"containerPort":8080}]}]}}}}`
	if got := string(set.Objects[0].Declared); got != want {
		t.Errorf("declared = %s\nwant       %s", got, want)
	}
}

// P4: fields that have no effect change neither the object nor its recorded declaration, so no Pod is replaced.
func TestFieldsWithoutEffectChangeNothing(t *testing.T) {
	noisy := strings.Replace(loadtest.DeploymentYAML, "    metadata:\n",
		"    metadata:\n      name: web\n      namespace: default\n      creationTimestamp: null\n", 1)
	noisy = strings.Replace(noisy, "      containers:\n", `      serviceAccountName: default
      automountServiceAccountToken: true
      priority: 0
      topologySpreadConstraints: []
      containers:
`, 1) + "status: {replicas: 3}\n"
	want, _ := loadtest.Load(t, map[string]string{"web.yaml": loadtest.DeploymentYAML})
	got, problems := loadtest.Load(t, map[string]string{"web.yaml": noisy})
	if len(problems) > 0 {
		t.Fatal(problems)
	}
	if diff := cmp.Diff(want.Objects[0].Object, got.Objects[0].Object); diff != "" {
		t.Errorf("-want +got:\n%s", diff)
	}
	if diff := cmp.Diff(string(want.Objects[0].Declared), string(got.Objects[0].Declared)); diff != "" {
		t.Errorf("declared, -want +got:\n%s", diff)
	}
}

func TestPositionOfAField(t *testing.T) {
	set, _ := loadtest.Load(t, map[string]string{
		"x.yaml": `# two objects, one in a List
apiVersion: v1
kind: ConfigMap
metadata: {name: a}
---
apiVersion: v1
kind: List
items:
- apiVersion: v1
  kind: ConfigMap
  metadata:
    name: b
  data:
    k: v
`,
		"y.json": `{"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "c"}}`,
	})
	for _, tc := range []struct {
		name, field  string
		line, column int
	}{
		{"a", "metadata.name", 4, 12},
		{"a", "data", 2, 1}, // the manifest does not set it: the beginning of the object
		{"b", "metadata.name", 12, 5},
		{"b", "data[k]", 14, 5},
		{"c", "metadata.name", 1, 56},
	} {
		i := slices.IndexFunc(set.Objects, func(o load.Object) bool { return o.Object.GetName() == tc.name })
		if _, line, column := set.Objects[i].Position(tc.field); line != tc.line || column != tc.column {
			t.Errorf("%s of %s is at %d:%d, want %d:%d", tc.field, tc.name, line, column, tc.line, tc.column)
		}
	}
}

func TestLoadStopsWhenCanceled(t *testing.T) {
	r := loadtest.NewRepo(t)
	tree := r.At(r.Files(map[string]string{"a.yaml": loadtest.ConfigMap("a")}), "")
	ctx, cancel := context.WithCancelCause(t.Context())
	why := errors.New("no longer leader")
	cancel(why)
	if _, _, err := new(load.Loader).Load(ctx, tree); !errors.Is(err, why) {
		t.Errorf("err = %v", err)
	}
}
