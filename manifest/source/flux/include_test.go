package flux_test

import "testing"

func TestIncludeAndSparseCheckout(t *testing.T) {
	own := func(name, spec string) string {
		return fluxSource("GitRepository", name, "url: 'https://example.com/own', "+spec)
	}
	with := func(spec, path, lib string) files {
		return files{
			"cluster/all.yaml": own("flux-system/flux-system", "") + own("main", spec) + own("lib", lib) +
				kustomization("app", "sourceRef: {kind: GitRepository, name: main}, path: "+path),
			"apps/web/a.yaml":             configMap("web", ""),
			"apps/db/a.yaml":              configMap("db", ""),
			"apps/[old]/a.yaml":           configMap("old", ""),
			"shared/a.yaml":               configMap("shared", ""),
			"shared/more/b.yaml":          configMap("more", ""),
			"overlay/kustomization.yaml":  "resources: [../lib/a.yaml]\n",
			"charts/web/Chart.yaml":       "{apiVersion: v2, name: web, version: 1.0.0}",
			"charts/web/templates/a.yaml": configMap("chart", ""),
		}
	}
	const include = "include: [{repository: {name: lib}, "
	const toWeb = include + "fromPath: shared, toPath: apps/web/lib}]"
	chart := with(include+"fromPath: charts/web, toPath: vendor/web}]", "apps/db", "")
	chart["cluster/chart.yaml"] = helmRelease("web",
		"chart: {spec: {chart: vendor/web, sourceRef: {kind: GitRepository, name: main}}}")
	run(t, map[string]scenario{
		"sparse": {
			files: with("sparseCheckout: [./apps/web/]", "apps", ""),
			want:  []string{"apps/web/a.yaml: default/web", "!default/db"},
		},
		"sparse, several": {
			files: with("sparseCheckout: [apps/db, shared]", ".", ""),
			want:  []string{"default/db", "default/more", "!default/web"},
		},
		"sparse, not a pattern": {
			files: with("sparseCheckout: ['apps/[old]']", "apps", ""),
			want:  []string{"default/old", "!default/web"},
		},
		"sparse, missing":      {with("sparseCheckout: [none]", "apps", ""), 1, []string{"spec.sparseCheckout"}},
		"sparse, path outside": {with("sparseCheckout: [apps]", "shared", ""), 1, []string{"spec.path"}},
		"include": {
			files: with(toWeb, "apps/web", ""),
			want:  []string{"default/web", "default/shared", "default/more", "!default/db"},
		},
		"include, default target": {
			files: with(include+"fromPath: shared}]", "overlay", ""),
			want:  []string{"default/shared"},
		},
		"include, not a pattern": {
			files: with(include+"fromPath: 'apps/[old]'}]", "lib", ""),
			want:  []string{"default/old"},
		},
		"include, one file": {
			files: with(include+"fromPath: shared/a.yaml, toPath: apps/web/c.yaml}]", "apps/web", ""),
			want:  []string{"default/web", "default/shared", "!default/more"},
		},
		"include, ignored": {
			files: with(toWeb, "apps/web", "ignore: more/"),
			want:  []string{"default/shared", "!default/more"},
		},
		"include, sparse": {
			files: with(toWeb, "apps/web", "sparseCheckout: [shared/more]"),
			want:  []string{"default/more", "!default/shared"},
		},
		"include, chart":   {files: chart, want: []string{"default/chart"}},
		"include, missing": {with(include+"fromPath: none}]", "apps", ""), 1, []string{"spec.include[0]"}},
		"include, outside": {with(include+"toPath: ../x}]", "apps", ""), 1, []string{"spec.include[0]"}},
		"include, undeclared": {
			with("include: [{repository: {name: none}}]", "apps", ""), 1, []string{"GitRepository default/none"},
		},
		"include, cycle": {
			with(toWeb, "apps", "include: [{repository: {name: main}}]"), 1, []string{"remove the cycle"},
		},
	})
}
