package kustomize_test

import (
	"context"
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/mainstay-cluster/mainstay/manifest/encrypted"
	"github.com/mainstay-cluster/mainstay/manifest/filetree"
	"github.com/mainstay-cluster/mainstay/manifest/loadtest"
	"github.com/mainstay-cluster/mainstay/manifest/remote"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/source/kustomize"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

const web = `apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  replicas: ${REPLICAS}
  paused: null
  port: http
  template:
    spec:
      containers:
      - {name: web, image: "web:1"}
`

func bytesOf(files map[string]string) map[string][]byte {
	all := map[string][]byte{}
	for name, text := range files {
		all[name] = []byte(text)
	}
	return all
}

func scopeOf(files map[string]string) *source.Scope {
	dirs := new(filetree.DirCache)
	return &source.Scope{
		Repository: source.NewRepository(filetree.Files(bytesOf(files), ""), dirs),
		Dirs:       dirs,
		Remotes:    resolverOf(nil),
	}
}

func resolverOf(inputs remote.Memory) *remote.Resolver {
	tree := filetree.Files(nil, "")
	return remote.NewResolver(tree, tree, inputs, new(remote.Cache))
}

// overlayWith returns an overlay for the directory app. Its fields are the text of the file owner.yaml.
func overlayWith(scope *source.Scope, fields string) kustomize.Overlay {
	locate := func(pos yamltree.Position) source.Place { return source.Place{Path: "owner.yaml", Position: pos} }
	overlay := kustomize.Overlay{At: locate(yamltree.Start()), Repository: scope.Repository, Dir: "app"}
	for _, v := range yamltree.ParseYAML([]byte(fields), new(yamltree.Problems)) {
		overlay.Fields = source.Fragment{Value: v, Locate: locate}
	}
	return overlay
}

type result struct {
	source.Output
	documents []source.Document
	key       string
}

func build(t *testing.T, s *kustomize.Source, scope *source.Scope, overlay kustomize.Overlay) (r result) {
	t.Helper()
	unit, err := s.Overlay(t.Context(), scope, overlay)
	if problems, ok := err.(source.Problems); ok {
		return result{Output: source.Output{Problems: problems}}
	}
	if err == nil {
		err = unit.Read(t.Context())
	}
	if err == nil {
		r.key = unit.CacheKey()
		emit := func(doc source.Document) { r.documents = append(r.documents, doc) }
		r.Output, err = unit.Render(t.Context(), new(yamltree.Problems), emit)
	}
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// check compares fields, given as "NAME FIELD", with their JSON and their place.
func (r result) check(t *testing.T, want map[string]string) {
	t.Helper()
	if len(r.Problems) > 0 {
		t.Fatal(r.Problems)
	}
	runtime.GC() // positions must not depend on the parsed files
	got := map[string]string{}
	for _, doc := range r.documents {
		v := doc.File.Documents()[0]
		for key := range want {
			field, ok := strings.CutPrefix(key, v.Get("metadata").Get("name").Text+" ")
			if value, _, found := v.Lookup(field); ok && found {
				at := doc.File.Renderer.Locate(value.Position)
				path, pos := at.Path, at.Position
				got[key] = fmt.Sprintf("%s %s:%d:%d", value.AppendJSON(nil), path, pos.Line, pos.Column)
			}
		}
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("-want +got:\n%s", diff)
	}
}

func TestOverlayEditsTheKustomization(t *testing.T) {
	scope := scopeOf(map[string]string{
		"app/kustomization.yaml": "resources: [../shared/web.yaml]\nnamespace: old\n" +
			"images: [{name: web, newName: mirror, newTag: '2'}]\n" +
			"patches:\n- target: {name: web}\n  patch: |\n    - {op: add, path: /spec/a, value: 1}\n",
		"shared/web.yaml":          web,
		"extra/kustomization.yaml": "kind: Component\nresources: [e.yaml]\n",
		"extra/e.yaml":             loadtest.ConfigMap("e"),
		"unused.yaml":              "",
	})
	overlay := overlayWith(scope, `namespace: shop
components: [../extra]
images: [{name: web, newTag: "3"}]
patches:
- target: {name: web}
  patch: |
    - {op: copy, from: /spec/a, path: /spec/b}
    - {op: add, path: /spec/c, value: x}
`)
	const image = "web spec.template.spec.containers[0].image"
	build(t, new(kustomize.Source), scope, overlay).check(t, map[string]string{image: `"web:3" owner.yaml:3:30`})
	overlay.MergeImages = true
	r := build(t, new(kustomize.Source), scope, overlay)
	r.check(t, map[string]string{
		image:                  `"mirror:3" owner.yaml:3:30`,
		"web spec.replicas":    `"${REPLICAS}" shared/web.yaml:5:13`,
		"web spec.a":           "1 app/kustomization.yaml:7:39",
		"web spec.c":           `"x" owner.yaml:8:39`,
		"e metadata.namespace": `"shop" owner.yaml:1:12`,
	})
	if used := scope.Repository.Used(); len(used) != 4 || len(r.Inputs) != 4 {
		t.Errorf("used %v with sizes %v, want all files but unused.yaml", used, r.Inputs)
	}
}

func TestOverlayWithoutKustomizationBuildsItsResources(t *testing.T) {
	scope := scopeOf(map[string]string{
		"git@a.yaml":             loadtest.ConfigMap("a"),
		"sub/kustomization.yaml": "resources: [web.yaml]\n",
		"sub/web.yaml":           web,
		"mainstay.yaml":          loadtest.ConfigMap("settings"),
	})
	overlay := overlayWith(scope, "namePrefix: x-\ncommonAnnotations: {a: b}\n")
	overlay.Dir = ""
	if r := build(t, new(kustomize.Source), scope, overlay); len(r.documents)+len(r.Problems) > 0 {
		t.Errorf("without resources: %v", r)
	}
	overlay.Resources = []string{"git@a.yaml", "mainstay.yaml", "sub"}
	r := build(t, new(kustomize.Source), scope, overlay)
	r.check(t, map[string]string{
		"x-a kind":                     `"ConfigMap" git@a.yaml:2:7`,
		"x-web metadata.annotations.a": `"b" owner.yaml:2:24`,
	})
	if len(r.documents) != 2 {
		t.Errorf("%d documents, want 2", len(r.documents))
	}
}

func TestOverlayProblemsNameTheDeclaringLine(t *testing.T) {
	const patch = "patches:\n- target: {name: web}\n  patch: |\n    "
	for fields, want := range map[string]string{
		"\ncomponents: [../none]":                          "owner.yaml:2:14: components: ../none: there is no such",
		"\nreplicas: [{name: web, count: x}]":              "owner.yaml:2:31: replicas: ",
		"\ncomponents: [../.mainstay-mounts/a]":            "owner.yaml:2:14: components: ../.mainstay-mounts/a: is in",
		patch + "- {op: add, path: /spec/x/y, value: 1}\n": "owner.yaml:4:23: the patch cannot be applied at /spec/x/y",
		patch + "text\n":                                   "owner.yaml:2:3: is neither a strategic merge patch",
	} {
		scope := scopeOf(map[string]string{"app/kustomization.yaml": "resources: [web.yaml]\n", "app/web.yaml": web})
		r := build(t, new(kustomize.Source), scope, overlayWith(scope, fields))
		if len(r.Problems) != 1 || !strings.HasPrefix(r.Problems[0].String(), want) {
			t.Errorf("%s: problems = %v, want %s", fields, r.Problems, want)
		}
	}
}

func TestOverlayCacheKeyCoversValuesAndLines(t *testing.T) {
	keys := map[string]bool{}
	for _, fields := range []string{"namespace: a", "namespace: a", "namespace: b", "\nnamespace: a"} {
		scope := scopeOf(map[string]string{"app/kustomization.yaml": "kind: Component\n"})
		keys[build(t, new(kustomize.Source), scope, overlayWith(scope, fields)).key] = true
	}
	if len(keys) != 3 || keys[""] {
		t.Errorf("keys = %v, want three", keys)
	}
}

// textUnit renders a text, as if it were the file template.yaml.
type textUnit struct {
	text     string
	document source.Document
	output   source.Output
}

func (u *textUnit) Root() string               { return "template.yaml" }
func (u *textUnit) IsEncrypted(string) bool    { return false }
func (u *textUnit) CacheKey() string           { return u.text }
func (u *textUnit) Read(context.Context) error { return nil }

func (u *textUnit) Locate(pos yamltree.Position) source.Place {
	return source.Place{Path: u.Root(), Position: pos}
}

func (u *textUnit) Render(_ context.Context, p *yamltree.Problems, emit func(source.Document)) (source.Output, error) {
	for _, v := range yamltree.ParseYAML([]byte(u.text), p) {
		doc := u.document
		doc.Value, doc.File = v, &source.File{Renderer: u}
		emit(doc)
	}
	return u.output, nil
}

func TestOverlayPatchesTheOutputOfAnotherUnit(t *testing.T) {
	inner, outer := encrypted.PlaceholderFor("inner"), encrypted.PlaceholderFor("outer")
	input := &textUnit{
		text: web + "---\n" + loadtest.ConfigMap("a"),
		document: source.Document{
			Namespace:    "shop",
			Release:      "shop/web",
			Generated:    map[string]string{"password": "digest"},
			MadeOf:       []string{"values.yaml"},
			Placeholders: encrypted.Placeholders{inner: {}},
		},
		output: source.Output{Releases: []source.Release{{Name: "web"}}, NeedsKey: &source.Place{}, Hidden: "h"},
	}
	var s kustomize.Source
	scope := scopeOf(nil)
	patched := func(fields string) result {
		overlay := overlayWith(scope, fields)
		overlay.Repository, overlay.Dir, overlay.Input = nil, "", input
		overlay.Fields.Placeholders = encrypted.Placeholders{outer: {}}
		return build(t, &s, scope, overlay)
	}
	r := patched(`patches:
- patch: |
    {apiVersion: apps/v1, kind: Deployment, metadata: {name: web},
     spec: {port: 80, secret: ` + outer + `}}
- patch: ` + outer + `
- target: {name: a}
  patch: '- {op: replace, path: /metadata/name, value: other}'
`)
	r.check(t, map[string]string{
		"web spec.port":     "80 owner.yaml:4:19",
		"web spec.replicas": `"${REPLICAS}" template.yaml:5:13`,
		"other kind":        `"ConfigMap" template.yaml:14:7`,
	})
	want := input.document
	want.MadeOf, want.Placeholders = []string{"owner.yaml", "values.yaml"}, encrypted.Placeholders{inner: {}, outer: {}}
	for _, doc := range r.documents {
		doc.Value, doc.File = nil, nil
		if diff := cmp.Diff(want, doc); diff != "" {
			t.Errorf("-want +got:\n%s", diff)
		}
	}
	if len(r.Releases) != 1 || r.NeedsKey == nil || r.Hidden != "h" {
		t.Errorf("output = %+v, want that of the input", r.Output)
	}

	const other = "patches: [{target: {name: web}, patch: '- {op: replace, path: /spec/paused, value: true}'}]"
	if r := patched(other); len(r.Problems) > 0 {
		t.Errorf("a null field is lost: %v", r.Problems)
	}
	input.text = "a: [\n"
	if r := patched(other); len(r.Problems) != 1 || r.Problems[0].Path != "template.yaml" || r.Hidden != "h" {
		t.Errorf("broken input: output = %+v", r.Output)
	}
}

func TestRemoteReferencesAreBuiltFromFetchedFiles(t *testing.T) {
	const repo, file, own = "https://example.com/org/base", "https://example.com/a.yaml", "https://example.com/org/own"
	scope := scopeOf(map[string]string{
		"app/kustomization.yaml": "resources: ['" + repo + "//web?ref=v1.0', '" + file + "']\n" +
			"components: ['" + repo + "/part?ref=v1.0']\nnamespace: shop\n" +
			"configMapGenerator: [{name: c, files: ['" + file + "']}]\n" +
			"generatorOptions: {disableNameSuffixHash: true}\n",
		"lib/kustomization.yaml": "resources: [b.yaml]\n",
		"lib/b.yaml":             loadtest.ConfigMap("b"),
	})
	scope.OwnURLs = []string{own}
	base := remote.Pack(bytesOf(map[string]string{
		"web/kustomization.yaml":    "resources: [web.yaml, '" + own + ".git/lib?ref=main']\n",
		"web/web.yaml":              web,
		"part/kustomization.yaml":   "kind: Component\nreplicas: [{name: web, count: 3}]\n",
		"escape/kustomization.yaml": "resources: [../../../lib]\n",
		"loop/kustomization.yaml":   "resources: ['" + repo + "/loop?ref=v1.0']\n",
	}))
	scope.Remotes = resolverOf(remote.Memory{
		{Type: remote.File, URL: file}:                  remote.NewDownload("", "", []byte(loadtest.ConfigMap("a"))),
		{Type: remote.Git, URL: repo, Revision: "v1.0"}: remote.NewDownload("v1.0", "", base),
	})
	r := build(t, new(kustomize.Source), scope, overlayWith(scope, ""))
	r.check(t, map[string]string{
		"web kind":             `"Deployment" example.com/org/base/web/web.yaml:2:7`,
		"web spec.replicas":    "3 example.com/org/base/part/kustomization.yaml:2:31",
		"a kind":               `"ConfigMap" example.com/a.yaml:2:7`,
		"c data[a.yaml]":       fmt.Sprintf("%q app/kustomization.yaml:4:40", loadtest.ConfigMap("a")),
		"b kind":               `"ConfigMap" lib/b.yaml:2:7`,
		"b metadata.namespace": `"shop" app/kustomization.yaml:3:12`,
	})
	if len(r.Inputs) != 3 {
		t.Errorf("inputs = %v, want the three files of this repository", r.Inputs)
	}
	for dir, want := range map[string]string{"escape": "outside the repo", "loop": "refers back", "none": "no such"} {
		r := build(t, new(kustomize.Source), scope, overlayWith(scope, "resources: ['"+repo+"/"+dir+"?ref=v1.0']"))
		if len(r.Problems) != 1 || !strings.Contains(r.Problems[0].Message, want) {
			t.Errorf("%s: problems = %v, want %q", dir, r.Problems, want)
		}
	}
}
