package cli

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
)

func TestLintTableSaysWhyChartsDoNotRun(t *testing.T) {
	host := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, "apiVersion: v1\nentries: {}\n")
	}))
	defer host.Close()
	release := func(name, chart, source string) string {
		return "{apiVersion: helm.toolkit.fluxcd.io/v2, kind: HelmRelease, metadata: {name: " + name + "}, " +
			"spec: {chart: {spec: {chart: " + chart + ", sourceRef: {" + source + "}}}}}\n---\n"
	}
	const own = "kind: GitRepository, name: flux-system"
	inDirectory(t, map[string]string{
		"apps.yaml": release("a", "./db", own) + release("b", "./db", own),
		"remote.yaml": release("c", "wiki", "kind: HelmRepository, name: r") +
			"{apiVersion: source.toolkit.fluxcd.io/v1, kind: HelmRepository, metadata: {name: r}, " +
			"spec: {url: '" + host.URL + "'}}\n",
		"db/Chart.yaml": "{apiVersion: v2, name: db, version: 1.0.0}\n",
		"db/templates/secret.yaml": "apiVersion: v1\nkind: Secret\nmetadata:\n  name: {{ .Release.Name }}\n" +
			"stringData:\n  password: {{ randAlpha 16 }}\n",
	})
	wantParts(t, run(t, "lint").err, "there is no such chart\n3 applications: needs a Secret 2, cannot run 1")
}
