package load_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/loadtest"
)

// expectProblem loads files without a key. It expects one problem that contains want, or none if want is "".
func expectProblem(t *testing.T, files map[string]plainFile, want string) {
	t.Helper()
	_, encrypted := encryptAll(t, loadtest.NewKey(t), files)
	got := resultOf(t)(new(load.Loader).Load(t.Context(), treeOf(encrypted)))
	if len(got.problems) != min(1, len(want)) || want != "" && !strings.Contains(got.problems[0].String(), want) {
		t.Errorf("got %v, want %q", got.problems, want)
	}
}

func TestP9KustomizeDoesNotSkipEncryptedValues(t *testing.T) {
	const (
		images   = "images: [{name: nginx, newTag: '2'}]\n"
		patch    = `patch: '[{"op": "add", "path": "/spec/hostname", "value": "a"}]'`
		source   = "source: {kind: Pod, fieldPath: metadata.name}, "
		paths    = "fieldPaths: [spec.containers.0.name]"
		byImage  = "is encrypted, but kustomization.yaml changes images"
		byLabel  = "is encrypted, but kustomization.yaml selects objects by it"
		labelled = "metadata:\n  name: web\n  labels: {tier: a}\n  annotations: {team: b}"
	)
	pod := strings.Replace(podWithEnv, "metadata: {name: web}", labelled, 1)
	for name, tc := range map[string]struct{ regex, kustomization, want string }{
		"image":       {"^image$", images, "pod.yaml:12:14: " + byImage},
		"no images":   {"^image$", "namePrefix: a-\n", ""},
		"plain image": {"^value$", images, ""},
		"patch":       {"", images + "patches: [{path: image.yaml, target: {kind: Pod}}]\n", byImage},
		"transformer": {"^image$", "transformers: [tags.yaml]\n", byImage},
		"label":       {"^labels$", "patches: [{target: {labelSelector: tier=a}, " + patch + "}]\n", byLabel},
		"other label": {"^labels$", "patches: [{target: {labelSelector: frontier!=a}, " + patch + "}]\n", ""},
		"annotation": {"^annotations$",
			"replacements: [{" + source + "targets: [{select: {annotationSelector: team=b}, " + paths + "}]}]\n",
			byLabel},
		"reject in a file": {"^labels$", "replacements: [{path: copy.yaml}]\n", byLabel},
	} {
		t.Run(name, func(t *testing.T) {
			files := map[string]plainFile{
				"kustomization.yaml": {"", "resources: [pod.yaml]\n" + tc.kustomization},
				"pod.yaml":           {tc.regex, pod},
			}
			for file, content := range map[string]plainFile{
				"image.yaml": {"^image$", podWithEnv},
				"tags.yaml": {"",
					"{apiVersion: builtin, kind: ImageTagTransformer, metadata: {name: a}, imageTag: {name: nginx}}"},
				"copy.yaml": {"", "{" + source +
					"targets: [{select: {kind: Pod}, reject: [{labelSelector: tier=a}], " + paths + "}]}"},
			} {
				if strings.Contains(tc.kustomization, file) {
					files[file] = content
				}
			}
			expectProblem(t, files, tc.want)
		})
	}
}

func TestEncryptedValueHidesNoUnrelatedProblem(t *testing.T) {
	annotated := func(key string) string {
		return strings.Replace(podWithEnv, "web}", "web, annotations: {"+key+": 'true'}}", 1)
	}
	for name, tc := range map[string]struct{ regex, text, want string }{
		"invalid value": {"^annotations$", annotated("example.com/a") + "  hostname: A_\n", "spec.hostname"},
		"missing Secret": {
			"^annotations$", annotated("a") + "    envFrom: [{secretRef: {name: db}}]\n", "envFrom[0].secretRef"},
		"unknown field":     {"^image$", podWithEnv + "  hostnam: a\n", "hostnam"},
		"unsupported field": {"^image$", podWithEnv + "  resourceClaims: [{name: a}]\n", "spec.resourceClaims"},
		"unsupported value": {"^image$", podWithEnv + "  os: {name: windows}\n", "spec.os"},
		"encrypted choice":  {"^os$", podWithEnv + "  os: {name: linux}\n", ""},
	} {
		t.Run(name, func(t *testing.T) {
			expectProblem(t, map[string]plainFile{"a.yaml": {tc.regex, tc.text}}, tc.want)
		})
	}
}

func TestNewRecipientKeepsGeneratedName(t *testing.T) {
	before := loadtest.Encrypt(t, loadtest.NewKey(t), "a.yaml", "", "a: b\n---\nc: d\n")
	var after strings.Builder
	for rest := before; rest != ""; { // list each document's recipient twice
		head, tail, _ := strings.Cut(rest, "    age:\n")
		entry, _, _ := strings.Cut(tail, "    lastmodified:")
		if after.WriteString(head); tail != "" {
			after.WriteString("    age:\n" + entry)
		}
		rest = tail
	}
	var names []string
	for _, text := range []string{before, after.String()} {
		got := resultOf(t)(new(load.Loader).Load(t.Context(), treeOf(map[string]string{
			"kustomization.yaml": "secretGenerator: [{name: a, files: [a.yaml]}]\n", "a.yaml": text,
		})))
		if len(got.problems) > 0 {
			t.Fatal(got.problems)
		}
		names = append(names, got.Objects[0].ID.Name)
	}
	if after.String() == before || len(slices.Compact(slices.Clone(names))) != 1 {
		t.Errorf("names %q for:\n%s", names, &after)
	}
}
