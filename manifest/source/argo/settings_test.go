package argo_test

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/filetree"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/loadtest"
)

func TestHelmSettings(t *testing.T) {
	for settings, want := range map[string]string{
		`values: "a: text"`:                                      "shop/shop text chart",
		`values: "a: text", valuesObject: {b: object}`:           "shop/shop chart object",
		`values: "a: [text"`:                                     "cluster/app.yaml:6: ",
		"parameters: [{name: a, value: 'x,y'}]":                  "shop/shop x,y chart",
		"parameters: [{name: a, value: '{x,y}'}]":                "shop/shop [x y] chart",
		"parameters: [{name: a, value: $ARGOCD_APP_NAMESPACE}]":  "shop/shop shop chart",
		"parameters: [{name: a, value: $ARGOCD_APP_REVISION}]":   "ARGOCD_APP_REVISION is not set",
		"parameters: [{name: a, value: $$2y$$05$$abc}]":          "shop/shop $2y$05$abc chart",
		"parameters: [{name: a, value: $KUBE_VERSION}]":          "shop/shop 1." + object.KubernetesMinor + ".0 chart",
		"valueFiles: ['/env/*.yaml']":                            "shop/shop z z chart",
		"valueFiles: ['../env/**/*.yaml']":                       "shop/shop nested z chart",
		"valueFiles: [/env/z.yaml, '/env/?.yaml']":               "shop/shop a z chart",
		"valueFiles: ['/env/**/*.yaml', '/env/[z].yaml']":        "shop/shop nested z chart",
		"valueFiles: ['*.yml']":                                  "matches no file",
		"valueFiles: ['*.yml'], ignoreMissingValueFiles: true":   "shop/shop chart chart",
		"fileParameters: [{name: a, path: ../word}]":             "shop/shop x,y=z chart",
		"fileParameters: [{name: a, path: templates}]":           "is a directory",
		"valueFiles: [/prod.yaml]":                               "shop/shop chart file",
		"valueFiles: [none.yaml], ignoreMissingValueFiles: true": "shop/shop chart chart",
		"valueFiles: [none.yaml]":                                "app.yaml:5: values file",
		"valueFiles: [$none/a.yaml]":                             "no Git source has ref: none",
		"valueFiles: ['https://example.com/a.yaml']":             "is an address",
	} {
		cluster := map[string]string{"app.yaml": from("chart", "helm: {"+settings+"}")}
		got := strings.Join(loadPath(t, cluster, map[string]string{
			"word":              "x,y=z",
			"env/a.yaml":        "a: a",
			"env/z.yaml":        "{a: z, b: z}",
			"env/nested/c.yaml": "a: nested",
		}), "\n")
		if !strings.Contains(got, want) {
			t.Errorf("%s: got %q, want %q", settings, got, want)
		}
	}
}

// describe returns the problems and objects of a repository whose --path has one file.
func describe(t *testing.T, manifest string, more map[string]string) string {
	t.Helper()
	files := map[string][]byte{"cluster/app.yaml": []byte(strings.ReplaceAll(manifest, url+", ", ""))}
	for name, text := range more {
		files[name] = []byte(text)
	}
	return loadtest.Describe(t, &load.Loader{}, filetree.FilesBelow(files, "cluster", "cluster"))
}

func TestKustomizeSettings(t *testing.T) {
	more := map[string]string{
		"web/kustomization.yaml": "resources: [a.yaml]\n",
		"web/a.yaml": "{apiVersion: apps/v1, kind: Deployment, metadata: {name: web}, spec: {" +
			"selector: {matchLabels: {a: b}}, " +
			"template: {metadata: {labels: {a: b}}, spec: {containers: [{name: c, image: 'host:5000/c:1'}]}}}}",
	}
	digest := "@sha256:" + strings.Repeat("a", 64)
	for settings, want := range map[string]string{
		"images: ['host:5000/c:2']":               `"image":"host:5000/c:2"`,
		"images: ['host:5000/c=other']":           `"image":"other:1"`,
		"images: ['host:5000/c=*:3']":             `"image":"host:5000/c:3"`,
		"images: ['host:5000/c=d" + digest + "']": `"image":"d` + digest,
		"replicas: [{name: web, count: '3'}]":     `"replicas":3`,
		"commonLabels: {c: $ARGOCD_APP_NAME}":     `"matchLabels":{"a":"b","c":"shop"}`,

		"commonLabels: {c: d}, labelWithoutSelector: true":                          `"matchLabels":{"a":"b"}`,
		"commonAnnotations: {c: $ARGOCD_APP_NAME}, commonAnnotationsEnvsubst: true": `"annotations":{"c":"shop"}`,
	} {
		if got := describe(t, from("web", "kustomize: {"+settings+"}"), more); !strings.Contains(got, want) {
			t.Errorf("%s: want %s in:\n%s", settings, want, got)
		}
	}
}

func TestManagedNamespaceGetsItsLabels(t *testing.T) {
	manifest := strings.Replace(from("base", ""), "syncPolicy: {",
		"syncPolicy: {managedNamespaceMetadata: {labels: {team: a}}, ", 1)
	more := map[string]string{"base/a.yaml": configMap("a", "")}
	if got := describe(t, manifest, more); !strings.Contains(got, `{"labels":{"team":"a"},"name":"shop"}`) {
		t.Errorf("got:\n%s", got)
	}
	got := describe(t, strings.Replace(manifest, "CreateNamespace=true", "", 1), more)
	if !strings.Contains(got, "needs spec.destination.namespace and the sync option") {
		t.Errorf("without CreateNamespace:\n%s", got)
	}
}

func TestTemplateOverrides(t *testing.T) {
	const list = "goTemplate: true\n  generators: [list: {elements: [e: a]%s}]\n  "
	plain := strings.Replace(list, "%s", "", 1)
	const own = ", template: {metadata: {}, spec: {project: '', destination: {namespace: own}}}"
	for settings, want := range map[string]string{
		strings.Replace(list, "%s", own, 1):                                     "own/a",
		plain + "templatePatch: 'spec: {destination: {namespace: x-{{.e}}}}'":   "x-a/a",
		plain + "templatePatch: 'spec: {project: undeclared}'":                  "a/a",
		plain + "templatePatch: '{{ if eq .e `b` }}spec: {source: 1}{{ end }}'": "a/a",
		plain + "templatePatch: 'spec: ['":                                      "cluster/app.yaml:7: does not yield",
	} {
		got := loadPath(t, map[string]string{"app.yaml": applicationSet(settings, "{{.e}}")}, nil)
		if len(got) != 1 || !strings.HasPrefix(got[0], want) {
			t.Errorf("%s: got %q, want %q", settings, got, want)
		}
	}
}

// P11: only activation sees the values of a SOPS file.
func TestEncryptedValuesFileIsMergedInOrder(t *testing.T) {
	key := loadtest.NewKey(t)
	const settings = "path: chart, helm: {valueFiles: ['secrets://secret.yaml'], valuesObject: {b: inline}}"
	tree := filetree.FilesBelow(map[string][]byte{
		"cluster/app.yaml":       []byte(application("source: {" + settings + "}")),
		"chart/Chart.yaml":       []byte("apiVersion: v2\nname: web\nversion: 1.0.0\n"),
		"chart/secret.yaml":      []byte(loadtest.Encrypt(t, key, "secret.yaml", "", "a: hunter2\nb: file\n")),
		"chart/templates/a.yaml": []byte(configMap("a", "v: '{{ .Values.a }} {{ .Values.b }}'")),
	}, "cluster", "cluster")
	loader := &load.Loader{Server: &load.Server{Key: key}}
	set, problems, err := loader.LoadDecrypted(t.Context(), tree)
	if err != nil || len(problems) > 0 {
		t.Fatal(err, problems)
	}
	var value string
	for _, o := range set.Objects {
		if c, ok := o.Object.(*corev1.ConfigMap); ok {
			value = c.Data["v"]
		}
	}
	if value != "hunter2 inline" {
		t.Errorf("the value is %q", value)
	}
	got := loadtest.Describe(t, loader, tree)
	if strings.Contains(got, "hunter2") || !strings.Contains(got, " inline") {
		t.Errorf("without decrypting:\n%s", got)
	}
}
