package kustomize_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/manifest/loadtest"
)

// overlayOf returns a tree in which app has a base with the Deployment web. Both kustomizations get more fields.
func overlayOf(base, app string, want ...string) loadtest.NoteCase {
	return loadtest.NoteCase{Files: map[string]string{
		"base/kustomization.yaml": "resources: [web.yaml]\n" + base + "\n",
		"base/web.yaml":           loadtest.Deployment("web"),
		"app/kustomization.yaml":  "resources: [../base]\n" + app + "\n",
	}, Want: want}
}

func patchFor(target string) string {
	return "patches:\n- target: {" + target + "}\n  patch: '- {op: add, path: /spec/paused, value: true}'\n"
}

func TestKustomizeTargetThatMatchesNothingIsNoted(t *testing.T) {
	const rename = "patches: [{target: {name: web}, patch: '- {op: replace, path: /metadata/name, value: shop}'}]"
	const remove = "patches:\n- target: {name: web}\n" +
		"  patch: '{$patch: delete, kind: Deployment, metadata: {name: x}}'\nconfigMapGenerator: [{name: c}]"
	const copyName = "replacements: [{source: {name: web}, targets: [{select: {name: wbe}, fieldPaths: [spec.x]}]}]"
	loadtest.CheckNotes(t, map[string]loadtest.NoteCase{
		"matches":    overlayOf("", patchFor("kind: Deployment, name: web, group: apps, namespace: default")),
		"expression": overlayOf("", patchFor("name: w.*")),
		"misspelt": overlayOf("", patchFor("kind: Deployment, name: wbe"),
			"app/kustomization.yaml:3:11: patches[0].target: matches no object … did you mean the name web?"),
		"kind":             overlayOf("", patchFor("kind: StatefulSet, name: web"), "the kind Deployment?"),
		"version":          overlayOf("", patchFor("group: extensions, name: web"), "has apiVersion apps/v1"),
		"labels":           overlayOf("", patchFor("labelSelector: a=b"), "no object has the labels"),
		"labels of a base": overlayOf("labels: [{pairs: {a: b}}]", patchFor("labelSelector: a=b")),
		"prefix of a base": overlayOf("namePrefix: my-", patchFor("name: my-web")),
		"own prefix":       overlayOf("", "namePrefix: my-\n"+patchFor("name: my-web"), "the name web?"),
		"base's namespace": overlayOf("namespace: kube-system", patchFor("namespace: kube-system")),
		"own namespace":    overlayOf("", "namespace: kube-system\n"+patchFor("namespace: kube-.*"), "its namespace"),
		"renamed":          overlayOf(rename, patchFor("name: shop")),
		"deleted":          overlayOf("", remove),
		"replacement":      overlayOf("", copyName, "replacements[0].targets[0].select … the name web?"),
	})
}

func TestKustomizeComponentThatOneOverlayNeedsIsNotNoted(t *testing.T) {
	tc := overlayOf("", "components: [../extra]")
	tc.Files["extra/kustomization.yaml"] = "kind: Component\n" + patchFor("name: web")
	tc.Files["other/kustomization.yaml"] = "configMapGenerator: [{name: c}]\ncomponents: [../extra]\n"
	tc.Check(t)
	tc.Files["app/kustomization.yaml"] = "resources: [../base]\n"
	tc.Want = []string{"extra/kustomization.yaml:3:11"}
	tc.Check(t)
}

func TestKustomizeImageThatMatchesNothingIsNoted(t *testing.T) {
	const moved = "images: [{name: nginx, newName: example.com/nginx}]"
	const patched = "patches:\n- target: {name: web}\n" +
		"  patch: '- {op: replace, path: /spec/template/spec/containers/0/image, value: caddy}'\n"
	loadtest.CheckNotes(t, map[string]loadtest.NoteCase{
		"matches": overlayOf("", "images: [{name: nginx, newTag: b}]"),
		"misspelt": overlayOf("", "images: [{name: ngnix, newTag: b}]",
			"app/kustomization.yaml:2:17: images[0].name: matches no image … did you mean nginx?"),
		"with a registry": overlayOf("", "images: [{name: example.com/nginx, newTag: b}]", "did you mean nginx?"),
		"new name":        overlayOf(moved, "images: [{name: example.com/nginx, newTag: b}]"),
		"old name":        overlayOf(moved, "images: [{name: nginx, newTag: b}]", "did you mean example.com/nginx?"),
		"from a patch":    overlayOf("", patched+"images: [{name: caddy, newName: other}]"),
		"unlike any":      overlayOf("", "images: [{name: postgres, newTag: b}]", "as the manifests do"),
	})
}

func TestKustomizeReplicasThatMatchNothingAreLocated(t *testing.T) {
	got := loadtest.ProblemsOf(t, overlayOf("", "replicas: [{name: wbe, count: 2}]").Files)
	const want = "app/kustomization.yaml:2:19: there is no workload wbe to set replicas for: " +
		"did you mean web?\n"
	if got != want {
		t.Errorf("got  %swant %s", got, want)
	}
}

func TestKustomizeEnvFileThatAShellReadsDifferentlyIsNoted(t *testing.T) {
	with := func(text string, want ...string) loadtest.NoteCase {
		return loadtest.NoteCase{Files: map[string]string{
			"kustomization.yaml": "secretGenerator: [{name: s, envs: [.env], files: [script]}]\n",
			".env":               text,
			"script":             "A=\"b\" # c\n",
		}, Want: want}
	}
	cases := map[string]loadtest.NoteCase{
		"plain":   with("# comment\r\n\r\nA=hunter2#b\r\nB={\"a\": 1}\nC=\nD=it's\n"),
		"quotes":  with("A=b\nB=\"hunter2\"\nC='hunter2' # c\n", ".env:2:1: kustomize keeps the quotes … (and 1 more)"),
		"comment": with("A=hunter2 # c\n", ".env:1:1: kustomize keeps the #"),
		"spaces":  with("A=hunter2 \n", "keeps the spaces"),
		"no sign": with("hunter2\n", "has no ="),
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			for _, note := range tc.Check(t).Notes {
				if strings.Contains(note.String(), "hunter2") {
					t.Errorf("the note repeats a value: %s", note)
				}
			}
		})
	}
}

func TestKustomizeWarningsBecomeOneNoteWithAFile(t *testing.T) {
	printed, err := os.Create(filepath.Join(t.TempDir(), "stderr"))
	if err != nil {
		t.Fatal(err)
	}
	defer func(stderr *os.File) { os.Stderr = stderr }(os.Stderr)
	os.Stderr = printed
	overlayOf("commonLabels: {a: b}", "commonLabels: {c: d}",
		"app/kustomization.yaml:2:1: commonLabels: works, but kustomize has deprecated it … (and 1 more)").Check(t)
	if text, err := os.ReadFile(printed.Name()); err != nil || len(text) > 0 {
		t.Errorf("printed %q, %v", text, err)
	}
}
