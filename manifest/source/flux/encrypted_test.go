package flux_test

import (
	"encoding/base64"
	"fmt"
	"maps"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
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

// secretWith returns a Secret with one entry. It is in data, which postBuild does not change.
func secretWith(key, value string) string {
	return fmt.Sprintf("apiVersion: v1\nkind: Secret\nmetadata: {name: s}\ndata: {%s: %s}\n",
		key, base64.StdEncoding.EncodeToString([]byte(value)))
}

// expectValueOrRemedy adds a Secret to a tree, both plain and encrypted. The entry v of its ConfigMap or Secret must be
// want. If want is "", the commit must be rejected with a remedy instead, and an upgrade must be able to waive that.
func expectValueOrRemedy(t *testing.T, tree files, name, secret, want, remedy string) {
	t.Helper()
	key := loadtest.NewKey(t)
	for _, text := range []string{secret, loadtest.Encrypt(t, key, "s.yaml", loadtest.SecretValues, secret)} {
		tree[name] = text
		l := &load.Loader{Server: &load.Server{Key: key}}
		set, problems, err := l.LoadDecrypted(t.Context(), treeOf(t, tree))
		if err != nil {
			t.Fatal(err)
		}
		if want != "" {
			if got := entryOf(set); got != want || len(problems) > 0 {
				t.Errorf("got %q and %v, want %q", got, problems, want)
			}
			continue
		}
		got := fmt.Sprint(problems)
		if len(problems) != 1 || !strings.Contains(got, remedy) || strings.Contains(got, "hunter") {
			t.Errorf("got %s, want one problem with %q, and no value (P11)", got, remedy)
		}
		waiveAll := func(object.Problem) bool { return true }
		options := load.Options{Decrypt: true, Accepted: &load.Accepted{Level: object.Level, MayWaive: waiveAll}}
		if _, problems, err = l.LoadWith(t.Context(), treeOf(t, tree), options); err != nil || len(problems) > 0 {
			t.Errorf("P17: an upgrade is left with %v, %v", problems, err)
		}
	}
}

func entryOf(set load.Set) (value string) {
	for _, o := range set.Objects {
		switch o := o.Object.(type) {
		case *corev1.ConfigMap:
			value += o.Data["v"]
		case *corev1.Secret:
			value += string(o.Data["v"])
		}
	}
	return value
}

func TestTargetPathKeepsSecretValueOrIsRefused(t *testing.T) {
	for value, isKept := range map[string]bool{
		"hunter=2 #$$": true, "0123": true, "123": true, "true": true,
		"hunter,b=c": false, `hunter\2`: false, "'hunter'": false, "{hunter}": false,
		"Null": false, "True": false, "+1": false,
	} {
		for _, isLiteral := range []bool{false, true} {
			t.Run(fmt.Sprint(value, isLiteral), func(t *testing.T) {
				tree := withChart(helmRelease("web", fmt.Sprintf(`chart: {spec: {chart: charts/web}},
					valuesFrom: [{kind: Secret, name: s, valuesKey: p, targetPath: p, literal: %t}]`, isLiteral)))
				tree["charts/web/templates/map.yaml"] = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: c}\n" +
					"data: {v: {{ quote .Values.p }} }\n"
				want := ""
				if isKept || isLiteral {
					want = value
				}
				expectValueOrRemedy(t, tree, "cluster/s.yaml", secretWith("p", value), want, "add literal: true")
			})
		}
	}
}

func substituting(manifest string) files {
	return files{
		"cluster/all.yaml": kustomization("app", `path: app, targetNamespace: default,
			postBuild: {substitute: {A: a}, substituteFrom: [{kind: Secret, name: s, optional: true}]}`),
		"app/a.yaml": manifest,
	}
}

func TestPostBuildKeepsSecretVariableOrIsRefused(t *testing.T) {
	for _, c := range []struct{ text, value, want string }{
		{"${P}", "hunter$$2,#", "hunter$$2,#"},
		{"${P}", "hunter\n", "hunter"},
		{"${P}", "'hunter #2''s'", "hunter #2's"},
		{"db://${P/./-}@${A}", "!hunter.2", "db://!hunter-2@a"},
		{"${P}", "hunter #2", ""},
		{"${P}", "!hunter", ""},
		{"${P}", "&a hunter", ""},
		{"${P}", "hunter\n2", ""},
		{"db://${P}@db", "hunter #2", ""},
	} {
		t.Run(c.value, func(t *testing.T) {
			tree := substituting(configMap("c", fmt.Sprintf("v: %q", c.text)))
			expectValueOrRemedy(t, tree, "cluster/s.yaml", secretWith("P", c.value), c.want, "single quotes")
		})
	}
}

func TestPostBuildKeepsDollarsOfSecretOrIsRefused(t *testing.T) {
	const disabled = "annotations: {kustomize.toolkit.fluxcd.io/substitute: disabled}"
	for _, c := range []struct{ metadata, value, want string }{
		{"", "hunter$$2", ""},
		{"", "hunter$2 ${A} $${A}", "hunter$2 a ${A}"},
		{disabled, "hunter$$2", "hunter$$2"},
	} {
		secret := fmt.Sprintf("apiVersion: v1\nkind: Secret\nmetadata: {name: db, %s}\nstringData: {v: %q}\n",
			c.metadata, c.value)
		expectValueOrRemedy(t, substituting(""), "app/a.yaml", secret, c.want, "substitute: disabled")
	}
}

func TestNameFromEncryptedVariableNamesItsSecret(t *testing.T) {
	tree := substituting(configMap(`"${DOMAIN:=x}"`, ""))
	tree["cluster/s.yaml"] = loadtest.Encrypt(t, loadtest.NewKey(t), "s.yaml", loadtest.SecretValues,
		secretWith("DOMAIN", "example.com"))
	want := []string{"app/a.yaml:1:", "variable DOMAIN of the encrypted Secret default/s", "!decrypt"}
	scenario{files: tree, problems: 1, want: want}.check(t, &load.Loader{})
}

func TestPlainPasswordInReleaseGetsAdviceThatWorks(t *testing.T) {
	tree := withChart(helmRelease("web", "chart: {spec: {chart: charts/web}},\n values: {password: hunter2}"))
	tree["charts/web/templates/map.yaml"] = "apiVersion: v1\nkind: Secret\nmetadata: {name: s}\n" +
		"stringData:\n  p: {{ .Values.password }}\n"
	want := []string{"has a plain-text value", "refer to that in valuesFrom", "!secret encrypt"}
	scenario{files: tree, want: want}.check(t, &load.Loader{})
}
