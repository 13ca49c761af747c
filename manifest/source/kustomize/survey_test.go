package kustomize_test

import (
	"fmt"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/mainstay-cluster/mainstay/manifest/load"
)

func TestEachChartHasAVerdict(t *testing.T) {
	const pod = "apiVersion: v1\nkind: Pod\nmetadata: {name: {{ .Release.Name }}}\n" +
		"spec: {containers: [{name: c, image: 'c:1'}], {{ .Values.more }}}\n"
	const home = "helmGlobals: {chartHome: ../charts}\nhelmCharts:\n"
	const repo = "repo: 'https://example.com', version: 1.0.0}\n"
	release := func(name, more string) string {
		return fmt.Sprintf("- {name: app, releaseName: %s, valuesInline: {more: %q}}\n", name, more)
	}
	files := map[string][]byte{
		"charts/app/Chart.yaml":       []byte("{apiVersion: v2, name: app, version: 1.0.0}"),
		"charts/app/templates/a.yaml": []byte(pod),
		"a/kustomization.yaml": []byte(home + release("good", "") + release("invalid", "hostUsers: false") +
			release("needy", "initContainers: [{name: i, image: i, envFrom: [secretRef: {name: db}]}]") +
			"- {name: old, releaseName: old}\n- {name: cert-manager, " + repo),
		"charts/old/Chart.yaml":       []byte("{apiVersion: v2, name: old, version: 1.0.0}"),
		"charts/old/templates/a.yaml": []byte("{apiVersion: batch/v1beta1, kind: CronJob, metadata: {name: a}}"),
		"b/kustomization.yaml": []byte("namespace: kube-system\n" + home +
			"- {name: far, " + repo + "- {name: near, " + repo),
	}
	loader := load.Loader{Survey: true}
	set, _, err := loader.Load(t.Context(), load.Files(files, ""))
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, v := range set.Survey.Applications {
		got = append(got, fmt.Sprint(v.ID, " ", v.Status, " ", v.Objects, " ", len(v.Reasons), v.Secrets))
	}
	want := []string{
		"HelmChart default/cert-manager BuiltIn 0 1 []",
		"HelmChart default/good Runs 1 0 []",
		"HelmChart default/invalid CannotRun 1 1 []",
		"HelmChart default/needy NeedsSecret 1 1 [default/db]",
		"HelmChart default/old CannotRun 0 1 []",
		"HelmChart kube-system/far NotFetched 0 1 []",
		"HelmChart kube-system/near NotFetched 0 1 []",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}
