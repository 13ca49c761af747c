package library

import (
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/mainstay-cluster/mainstay/test/tier"
)

var seeds = flag.Int("seeds", tier.Size(30, 300), "how many random kustomizations to build in parts")

func filesOf(texts map[string]string) files {
	all := map[string][]byte{}
	for name, text := range texts {
		all[name] = []byte(text)
	}
	return newFiles(all)
}

// compareBuilds builds a directory whole and in the smallest possible parts, and returns the error of the latter.
func compareBuilds(t *testing.T, f files, dir string) error {
	t.Helper()
	g, err := newGraph(f, dir)
	if err != nil {
		return err
	}
	parts, _, err := g.divide(1, len(g.nodes)*len(g.objects)*len(g.objects)+1)
	if err != nil {
		t.Fatal(err)
	}
	lines := func(objects []built, err error) ([]string, error) {
		var all []string
		for _, o := range objects {
			all = append(all, string(o.json))
		}
		return all, err
	}
	want, wantErr := lines(run(f, dir))
	got, err := lines(g.buildParts(parts, dir))
	if diff := cmp.Diff(want, got); diff != "" || (err == nil) != (wantErr == nil) {
		t.Errorf("whole: %v\nin parts: %v\n-whole +in parts:\n%s", wantErr, err, diff)
		for name, text := range f.texts {
			t.Logf("%s:\n%s", name, text)
		}
	}
	return err
}

func manifest(kind, name, namespace, rest string) string {
	group := map[string]string{"Deployment": "apps/", "Ingress": "networking.k8s.io/"}[kind]
	if strings.Contains(kind, "Role") {
		group = "rbac.authorization.k8s.io/"
	}
	if namespace != "" {
		name += ", namespace: " + namespace
	}
	return fmt.Sprintf("apiVersion: %sv1\nkind: %s\nmetadata: {name: %s}\n%s\n---\n", group, kind, name, rest)
}

func podSpec(fields string) string { return "spec: {template: {spec: {" + fields + "}}}" }

// In each case, one object changes the result for another. The root is the directory "".
func TestPartsKeepWhatDependsOnEachOther(t *testing.T) {
	const k = "kustomization.yaml"
	user := manifest("Deployment", "web", "", podSpec("serviceAccountName: none"))
	account := manifest("ServiceAccount", "robot", "", "")
	renames := "resources: [a.yaml]\nnamePrefix: p-\n"
	binding := func(kind string) string {
		return manifest(kind, "binding", "", "subjects: [{kind: ServiceAccount, name: robot, namespace: shop}]")
	}
	for name, tc := range map[string]struct {
		files   map[string]string
		wantErr string
	}{
		"a reference from a JSON patch": {files: map[string]string{
			"a.yaml": user + account,
			k: renames + `patches: [{target: {kind: Deployment}, patch: '[{"op": "replace", ` +
				`"path": "/spec/template/spec/serviceAccountName", "value": "robot"}]'}]`,
		}},
		"a reference from a replacement": {files: map[string]string{
			"a.yaml": user + account + manifest("Secret", "source", "robot", ""),
			k:        "resources: [b]\nnamePrefix: p-\n",
			"b/" + k: "resources: [../a.yaml]\nreplacements: [{source: {name: source, fieldPath: metadata.namespace}," +
				" targets: [{select: {name: web}, fieldPaths: [spec.template.spec.serviceAccountName]}]}]",
		}},
		"a reference from commonAnnotations": {files: map[string]string{
			"a.yaml": manifest("Ingress", "web", "", "") + manifest("Secret", "users", "", ""),
			k:        renames + "commonAnnotations: {nginx.ingress.kubernetes.io/auth-secret: users}",
		}},
		"a reference that is rewritten twice": {files: map[string]string{
			k:        "resources: [r.yaml, b, c]\n",
			"r.yaml": manifest("ClusterRole", "reader", "", "rules: [{resourceNames: [x]}]"),
			"b/" + k: "resources: [a.yaml]\nnamePrefix: b-\n", "b/a.yaml": manifest("ConfigMap", "x", "one", ""),
			"c/" + k: "resources: [a.yaml]\nnamePrefix: c-\n", "c/a.yaml": manifest("Secret", "b-x", "two", ""),
		}},
		"a subject in another namespace": {files: map[string]string{
			k: "resources: [r.yaml, b]\n", "r.yaml": binding("RoleBinding"),
			"b/" + k: renames + "namespace: shop", "b/a.yaml": account,
		}},
		"a subject whose namespace an unrelated object had": {files: map[string]string{
			k:        "resources: [r.yaml, b]\npatches: [{path: p.yaml}]",
			"p.yaml": manifest("Secret", "deleted", "shop", "$patch: delete"),
			"r.yaml": binding("ClusterRoleBinding") + manifest("Secret", "deleted", "shop", "") +
				manifest("Secret", "unrelated", "shop", ""),
			"b/" + k: renames + "namespace: shop", "b/a.yaml": account,
		}},
		"a generator that merges with an object in another namespace": {files: map[string]string{
			k:        "resources: [b]\nconfigMapGenerator: [{name: x, behavior: merge, literals: [b=c]}]",
			"b/" + k: renames + "namespace: shop", "b/a.yaml": manifest("ConfigMap", "x", "", "data: {a: b}"),
		}},
		"a duplicate after a prefix": {wantErr: "already registered id", files: map[string]string{
			k: "resources: [r.yaml, b]\n", "r.yaml": manifest("ServiceAccount", "p-robot", "", ""),
			"b/" + k: renames, "b/a.yaml": account,
		}},
		"a duplicate that a namespace would separate": {wantErr: "already registered id", files: map[string]string{
			k: "resources: [a.yaml]\nnamespace: shop",
			"a.yaml": account + manifest("ServiceAccount",
				`robot, annotations: {`+ChartAnnotation+`: "true"}`, "", ""),
		}},
		"a patch for two objects": {wantErr: "multiple matches", files: map[string]string{
			k: "resources: [b, c]\npatches: [{path: a.yaml}]", "a.yaml": account,
			"b/" + k: "resources: [../a.yaml]\nnamespace: b", "c/" + k: "resources: [../a.yaml]\nnamespace: c",
		}},
		"a patch for no object": {wantErr: "no matches", files: map[string]string{
			k: renames + "patches: [{path: p.yaml}]", "a.yaml": account, "p.yaml": user,
		}},
		"a base of the wrong kind": {wantErr: "for path '/b'", files: map[string]string{
			k: "resources: [a.yaml, b]", "a.yaml": account, "b/" + k: "kind: Component\nnamePrefix: p-",
		}},
	} {
		t.Run(name, func(t *testing.T) {
			err := compareBuilds(t, filesOf(tc.files), "")
			if (err == nil) != (tc.wantErr == "") || !strings.Contains(fmt.Sprint(err), tc.wantErr) {
				t.Errorf("error %v, want %q", err, tc.wantErr)
			}
		})
	}
}

func TestPartsAreNotUsedIfIDsOrReferencesAreUncertain(t *testing.T) {
	patch := func(text string) string { return "patches: [{target: {kind: Secret}, patch: '" + text + "'}]" }
	replace := func(from, to string) string {
		return "replacements: [{source: {name: a, fieldPath: " + from + "}, " +
			"targets: [{select: {}, fieldPaths: [" + to + "]}]}]"
	}
	for _, field := range []string{
		"configurations: [c.yaml]",
		"transformers: [t.yaml]",
		"vars: [{name: A}]",
		"sortOptions: {order: fifo}",
		"labels: [{pairs: {name: b}, fields: [{path: spec/ref}]}]",
		"commonAnnotations: {internal.config.kubernetes.io/previousNames: b}",
		"patches: [{path: a.yaml, options: {allowNameChange: true}}]",
		patch(`[{"op": "replace", "path": "/metadata/name", "value": "b"}]`),
		patch(`[{"op": "copy", "from": "/data/a", "path": "/spec/secretName"}]`),
		patch(`{kind: Secret, metadata: {name: a, annotations: null}}`),
		patch(`{kind: Secret, metadata: {name: a}, $patch: replace}`),
		replace("data.a", "metadata.namespace"),
		replace("data.a", "spec.secretName"),
		replace("data", "spec.scaleTargetRef"),
	} {
		f := filesOf(map[string]string{
			"kustomization.yaml": "resources: [a.yaml]\n" + field,
			"a.yaml":             manifest("Secret", "a", "", ""),
		})
		if _, err := newGraph(f, ""); !errors.Is(err, errUncertain) {
			t.Errorf("%s: error %v", field, err)
		}
	}
}

// Counting pairs shows how the time grows, on any machine.
func TestPartsCostGrowsLinearly(t *testing.T) {
	app := func(name string) string {
		return manifest("Deployment", name, "", podSpec("volumes: [{configMap: {name: shared}}]")) +
			manifest("Service", name, "", "")
	}
	const generator = "configMapGenerator: [{name: shared}]\n"
	for name, add := range map[string]func(files map[string]string, name string){
		"applications with one ConfigMap": func(files map[string]string, name string) {
			files["kustomization.yaml"] = "resources: [a.yaml]\nnamespace: shop\n" + generator
			files["a.yaml"] += app(name)
		},
		"overlays of one base": func(files map[string]string, name string) {
			files["base/kustomization.yaml"], files["base/a.yaml"] = "resources: [a.yaml]\n"+generator, app("web")
			files[name+"/kustomization.yaml"] = "resources: [../base]\nnamespace: " + name
			files["kustomization.yaml"] += "- " + name + "\n"
		},
	} {
		cost := func(n int) time.Duration {
			files := map[string]string{"kustomization.yaml": "resources:\n"}
			for i := range n {
				add(files, fmt.Sprint("n", i))
			}
			task := Task{Files: filesOf(files).texts, Cost: time.Duration(n*n) * time.Millisecond}
			_, cost := task.prepare()
			return cost
		}
		if small, large := cost(100), cost(500); large > 6*small {
			t.Errorf("%s: five times the objects cost %s instead of %s", name, large, small)
		}
	}
}

// The graph describes what this version of kustomize does. For another one, compare its kusttarget.go, its built-in
// transformers and its nameReference configuration, and run the test below with -seeds 5000. Version 0.21.2 would
// also need a deferral (P17): includeTemplates no longer labels the claim templates of a StatefulSet.
func TestPartsWereReviewedForThisKustomize(t *testing.T) {
	text, err := os.ReadFile("../../../../go.mod")
	if err != nil || !strings.Contains(string(text), "sigs.k8s.io/kustomize/api v0.21.1\n") {
		t.Errorf("go.mod has another version of kustomize: %v", err)
	}
}

func TestPartsBuildLikeTheWholeForRandomKustomizations(t *testing.T) {
	succeeded := 0
	for seed := range *seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			r := randomTree{Rand: rand.New(rand.NewPCG(uint64(seed), 0)), files: map[string]string{}}
			dir, _ := r.layer(2, "Kustomization", nil)
			err := compareBuilds(t, filesOf(r.files), dir)
			if errors.Is(err, errUncertain) {
				t.Errorf("it was not divided: %v", r.files)
			}
			if err == nil {
				succeeded++
			}
		})
	}
	if t.Logf("%d of %d built", succeeded, *seeds); succeeded < *seeds/3 {
		t.Error("too few random kustomizations are valid")
	}
}
