package flux_test

import (
	"maps"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/loadtest"
)

// decryptedData returns the entries of all ConfigMaps, as a server would activate them.
func decryptedData(t *testing.T, l *load.Loader, tree files) map[string]string {
	t.Helper()
	set, problems, err := l.LoadDecrypted(t.Context(), treeOf(t, tree))
	if err != nil || len(problems) > 0 {
		t.Fatal(err, problems)
	}
	data := map[string]string{}
	for _, o := range set.Objects {
		if c, ok := o.Object.(*corev1.ConfigMap); ok {
			maps.Copy(data, c.Data)
		}
	}
	return data
}

// P11: only activation sees the values of a SOPS file.
func TestEncryptedValuesFile(t *testing.T) {
	key := loadtest.NewKey(t)
	l := &load.Loader{Server: &load.Server{Key: key}}
	tree := withChart(widgets + releaseOf("other", "web") + helmRelease("web",
		"chart: {spec: {chart: charts/web, valuesFiles: [shared.yaml, secret.yaml]}}"))
	tree["charts/web/templates/map.yaml"] = "{{ if .Values.word }}\n" + seesWidgets +
		"  values: {{ upper .Values.word }} {{ add1 .Values.port }} {{ not .Values.debug }} {{ .Values.c }}\n{{ end }}"
	for word, want := range map[string]string{"hunter2": "HUNTER2", "swordfish": "SWORDFISH"} {
		tree["secret.yaml"] = loadtest.Encrypt(t, key, "secret.yaml", "", "word: "+word+"\nport: 5431\ndebug: true\n")
		got := decryptedData(t, l, tree)
		if got["values"] != want+" 5432 false shared" || got["sees"] != "web v1 v1/Widget" {
			t.Errorf("the chart has rendered %q", got)
		}
		scenario{files: tree, want: []string{"default/web", "!" + word, "!" + want, "!5432"}}.check(t, l)
	}
	tree["secret.yaml"] = loadtest.Encrypt(t, loadtest.NewKey(t), "secret.yaml", "", "word: a\n")
	scenario{files: tree, problems: 1, want: []string{"secret.yaml:"}}.check(t, l)
}
