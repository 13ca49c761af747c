package kustomize_test

import (
	"fmt"
	"testing"

	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/loadtest"
)

// overlays returns a base of 20 objects and n overlays of it, each with a namespace, an image, labels and patches.
func overlays(n int) map[string]string {
	files := map[string]string{}
	resources := "resources:\n"
	for i := range 5 {
		files[fmt.Sprintf("base/app-%d.yaml", i)] = loadtest.FourObjects(i)
		resources += fmt.Sprintf("- app-%d.yaml\n", i)
	}
	files["base/kustomization.yaml"] = resources
	for i := range n {
		name := fmt.Sprintf("customer-%d", i)
		files["namespaces/"+name+".yaml"] = "apiVersion: v1\nkind: Namespace\nmetadata: {name: " + name + "}\n"
		files["customers/"+name+"/kustomization.yaml"] = fmt.Sprintf(`resources: [../../base]
namespace: %s
labels:
- pairs: {customer: %s}
patches:
- path: replicas.yaml
- target: {kind: ConfigMap}
  patch: |-
    - {op: replace, path: /data/greeting, value: hello %d}
`, name, name, i)
		files["customers/"+name+"/replicas.yaml"] =
			"apiVersion: apps/v1\nkind: Deployment\nmetadata: {name: web-0}\nspec: {replicas: 3}\n"
	}
	return files
}

func BenchmarkKustomize(b *testing.B) {
	const count, objects = 200, 200 * 21
	r := loadtest.NewRepo(b)
	files := overlays(count)
	first := r.Commit(r.Files(files))
	b.Run("200 overlays of 20 objects/cold", func(b *testing.B) {
		for b.Loop() {
			loadtest.LoadCommit(b, new(load.Loader), r, first, objects)
		}
	})
	b.Run("200 overlays of 20 objects/one changed", func(b *testing.B) {
		var l load.Loader
		loadtest.LoadCommit(b, &l, r, first, objects)
		n := 0
		for b.Loop() {
			b.StopTimer()
			n++
			files["customers/customer-7/replicas.yaml"] += fmt.Sprintf("# %d\n", n)
			next := r.Commit(r.Files(files))
			b.StartTimer()
			loadtest.LoadCommit(b, &l, r, next, objects)
		}
	})
}

// BenchmarkLargeKustomization loads one kustomization of 1 000 objects, and one of 10 000. ratio compares their CPU
// times.
func BenchmarkLargeKustomization(b *testing.B) {
	b.Run("files", func(b *testing.B) { benchmarkGrowth(b, applications) })
	b.Run("overlays", func(b *testing.B) { benchmarkGrowth(b, allOverlays) })
}

func benchmarkGrowth(b *testing.B, tree func(objects int) (files map[string]string, count int)) {
	r := loadtest.NewRepo(b)
	cpuSeconds := func(objects int) float64 {
		files, count := tree(objects)
		commit := r.Commit(r.Files(files))
		start := loadtest.CPUTime(b)
		loadtest.LoadCommit(b, new(load.Loader), r, commit, count)
		return (loadtest.CPUTime(b) - start).Seconds()
	}
	cpuSeconds(100) // the first build also parses the OpenAPI schema
	var small, large float64
	for b.Loop() {
		small += cpuSeconds(1000)
		large += cpuSeconds(10_000)
	}
	b.ReportMetric(small/float64(b.N), "small-cpu-s")
	b.ReportMetric(large/float64(b.N), "large-cpu-s")
	b.ReportMetric(large/small, "ratio")
	b.ReportMetric(0, "ns/op")
}

// applications returns a kustomization with a file for each four objects. All Deployments use one generated ConfigMap.
func applications(objects int) (files map[string]string, count int) {
	files = map[string]string{}
	text := `namePrefix: shop-
labels: [{pairs: {team: shop}}]
images: [{name: hello, newTag: "2"}]
configMapGenerator: [{name: shared, literals: [a=b]}]
patches:
- target: {kind: Deployment}
  patch: |-
    - {op: add, path: /spec/template/spec/containers/0/envFrom, value: [{configMapRef: {name: shared}}]}
resources:
`
	for i := range objects / 4 {
		files[fmt.Sprintf("app-%d.yaml", i)] = loadtest.FourObjects(i)
		text += fmt.Sprintf("- app-%d.yaml\n", i)
	}
	files["kustomization.yaml"] = text
	return files, objects + 1
}

// allOverlays returns a kustomization that includes overlays of one base.
func allOverlays(objects int) (files map[string]string, count int) {
	n := objects / 20
	files = overlays(n)
	text := "resources:\n"
	for i := range n {
		text += fmt.Sprintf("- customer-%d\n", i)
	}
	files["customers/kustomization.yaml"] = text
	return files, n * 21
}
