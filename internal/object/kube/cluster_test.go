package kube

import (
	"strings"
	"testing"

	"sigs.k8s.io/yaml"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

func TestClusterAcceptsBothNamesOfRollbackOnFailure(t *testing.T) {
	const conflict = "spec.takeBackFailures: Forbidden: conflicts with spec.rollbackOnFailure"
	for spec, want := range map[string]string{
		"rollbackOnFailure: true":                           "",
		"takeBackFailures: true":                            "",
		"rollbackOnFailure: true, takeBackFailures: true":   "",
		"rollbackOnFailure: false, takeBackFailures: false": "",
		"rollbackOnFailure: false, takeBackFailures: true":  conflict,
		"rollbackOnFailure: true, takeBackFailures: false":  conflict,
	} {
		var c object.Cluster
		var raw map[string]any
		for _, into := range []any{&c, &raw} {
			if err := yaml.UnmarshalStrict([]byte("{metadata: {name: home}, spec: {"+spec+"}}"), into); err != nil {
				t.Fatal(err)
			}
		}
		errs, _ := Review(object.KindOf(&c), raw)
		if len(errs) == 0 {
			errs = reviewFormerNames(object.KindOf(&c), raw)
		}
		Default(&c)
		wantOneError(t, spec, append(errs, Validate(&c)...), want)
	}
}

func TestKindsDocOmitsFormerNames(t *testing.T) {
	if page := kindsMarkdown(); strings.Contains(page, "takeBack") || !strings.Contains(page, "rollbackOnFailure") {
		t.Error("the page must list spec.rollbackOnFailure, and not its former name")
	}
}

func TestClusterValidatesLoadFields(t *testing.T) {
	for spec, want := range map[string]string{
		"repositoryURLs: ['ssh://git@example.com/ops/deploy', 'git@example.com:ops/deploy.git']":  "",
		"charts: ['apps/*'], namespaces: [shop], ingressClasses: [internal]":                      "",
		"skip: [{kind: Ingress, name: '*-preview'}, {url: 'https://*'}], deployAnyway: [traefik]": "",

		"repositoryURLs: ['https://ada:hunter2@example.com/x']": "spec.repositoryURLs[0]: Invalid value: must not",
		"repositoryURLs: [deploy]":                              "spec.repositoryURLs[0]",
		"charts: ['../apps']":                                   "spec.charts[0]",
		"charts: ['apps/[']":                                    "spec.charts[0]",
		"compose: [{name: shop, files: [a.yml, b/c.yml]}]":      "",
		"compose: [{name: shop}]":                               "must list files",
		"compose: [{files: [../a.yml]}]":                        "must list files",
		"compose: [{name: Shop, files: [a.yml]}]":               "must have a name",
		"compose: [{files: [a.yml]}, {files: [./b.yml]}]":       "give it a name of its own",
		"namespaces: [shop, Shop]":                              "spec.namespaces[1]",
		"ingressClasses: ['']":                                  "spec.ingressClasses[0]",
		"restarts: {Job/shop/a: '2030-01-01T00:00:00Z'}":        "",
		"restarts: {Pod/shop/a: '2030-01-01T00:00:00Z'}":        "",
		"restarts: {CronJob/shop/a: '2030-01-01T00:00:00Z'}":    "must name a workload",
		"restarts: {Job/a: '2030-01-01T00:00:00Z'}":             "must name a workload",
		"restarts: {Job/shop/a: now}":                           "must be a time",
		"skip: [{}]":                                            "spec.skip[0]",
		"skip: [{kind: Ingress, url: x}]":                       "spec.skip[0]",
	} {
		var c object.Cluster
		if err := yaml.UnmarshalStrict([]byte("{metadata: {name: home}, spec: {"+spec+"}}"), &c); err != nil {
			t.Fatal(err)
		}
		Default(&c)
		wantOneError(t, spec, Validate(&c), want)
	}
}
