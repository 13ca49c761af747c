package helm_test

import (
	"fmt"
	"strings"
	"testing"
)

// largeChart returns a chart with as many values, helpers and templates as Bitnami's PostgreSQL.
func largeChart() map[string]string {
	const helper = `{{ define "app.part%[1]d" }}{{ tpl (toYaml .Values.part%[1]d) . }}{{ end }}` + "\n"
	var values, helpers strings.Builder
	for i := range 200 {
		comment := strings.Repeat("-", 300)
		fmt.Fprintf(&values, "# %s\npart%d:\n  name: '{{ .Release.Name }}'\n  size: s%d\n", comment, i, i)
		fmt.Fprintf(&helpers, helper, i)
	}
	files := map[string]string{
		"app/values.yaml":            values.String(),
		"app/templates/_helpers.tpl": helpers.String(),
		"app/templates/secret.yaml":  secret + "  password: {{ randAlphaNum 10 }}",
	}
	for i := range 20 {
		const text = "kind: ConfigMap\nmetadata: {name: c%[1]d}\ndata:\n{{ include \"app.part%[1]d\" . | indent 2 }}"
		files[fmt.Sprintf("app/templates/c%d.yaml", i)] = fmt.Sprintf(text, i)
	}
	return files
}

// BenchmarkRelease renders a changed release as a server does: without the key, and then with it.
func BenchmarkRelease(b *testing.B) {
	files, i := largeChart(), 0
	for b.Loop() {
		i++
		newFixture(files, fmt.Sprint("changed: ", i)).withKey("k").render(b)
	}
}
