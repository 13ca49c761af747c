package argo_test

import (
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/filetree"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/loadtest"
)

// The clusters generator depends on Argo CD's Secrets, including the one that its own chart renders.
func TestChartThatIsInvalidWithRealValuesIsRenderedOnce(t *testing.T) {
	key := loadtest.NewKey(t)
	set := strings.Replace(applicationSet("generators: [clusters: {}]", "shop"),
		url+", path: base", "path: chart, helm: {valueFiles: [secret.yaml]}", 1)
	files := map[string][]byte{
		"cluster/set.yaml":  []byte(set),
		"chart/Chart.yaml":  []byte("apiVersion: v2\nname: web\nversion: 1.0.0\n"),
		"chart/secret.yaml": []byte(loadtest.Encrypt(t, key, "secret.yaml", "^password$", "password: real\n")),
		"chart/templates/a.yaml": []byte("apiVersion: v1\nkind: Secret\n" +
			"metadata: {name: a, labels: {argocd.argoproj.io/secret-type: cluster}}\n---\n" +
			configMap("b", "") + `{{ if eq .Values.password "real" }}unknown: field{{ end }}`),
	}
	loader := &load.Loader{Server: &load.Server{Key: key}}
	_, problems, err := loader.LoadDecrypted(t.Context(), filetree.FilesBelow(files, "cluster", "cluster"))
	if err != nil || len(problems) != 1 || problems[0].Code != object.CodeUnknownField {
		t.Errorf("got %v and %v, want one unknown field", problems, err)
	}
}

func TestEncryptedLimitsAreRefused(t *testing.T) {
	project := strings.TrimPrefix(projectWith("p", "argocd", allowAll), "---\n")
	got := loadPath(t, map[string]string{
		"app.yaml":     inProject("p", "base"),
		"project.yaml": loadtest.Encrypt(t, loadtest.NewKey(t), "project.yaml", "^destinations$", project),
	}, nil)
	if !strings.Contains(strings.Join(got, "\n"), "has encrypted limits") {
		t.Errorf("got %q", got)
	}
}

func TestEncryptedParameterThatWouldChangeIsRefused(t *testing.T) {
	key := loadtest.NewKey(t)
	for value, isRefused := range map[string]bool{"hunter,2": false, "hunter$$2": true, `hunter\2`: true} {
		app := application("source: {path: chart, helm: {parameters: [{name: a, value: '" + value + "'}]}}")
		files := map[string][]byte{
			"cluster/app.yaml":       []byte(loadtest.Encrypt(t, key, "app.yaml", "^value$", app)),
			"chart/Chart.yaml":       []byte("apiVersion: v2\nname: web\nversion: 1.0.0\n"),
			"chart/templates/a.yaml": []byte(configMap("a", "v: {{ quote .Values.a }} ")),
		}
		loader := &load.Loader{Server: &load.Server{Key: key}}
		_, problems, err := loader.LoadDecrypted(t.Context(), filetree.FilesBelow(files, "cluster", "cluster"))
		hasRemedy := len(problems) == 1 && strings.Contains(problems[0].Message, "move it to valuesObject")
		if err != nil || hasRemedy != isRefused || !isRefused && len(problems) > 0 {
			t.Errorf("%s: got %v and %v", value, problems, err)
		}
	}
}
