package policy_test

import (
	"fmt"
	"testing"

	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/loadtest"
)

// BenchmarkOneChange loads 3,000 Deployments, of which one has changed since the last load.
func BenchmarkOneChange(b *testing.B) {
	const count = 3000
	policies := namespace("default", "pod-security.kubernetes.io/enforce: baseline") +
		policyFor("pods", "object.spec.containers.all(c, c.image.startsWith('app'))", "") + binding("Deny", "")
	cases := map[string]string{"without policies": namespace("default", ""), "with policies": policies}
	for name, extra := range cases {
		b.Run(name, func(b *testing.B) {
			files := map[string][]byte{"extra.yaml": []byte(extra)}
			for i := range count {
				files[fmt.Sprint(i, ".yaml")] = []byte(deployment(fmt.Sprint("name: web", i), "image: app"))
			}
			var l load.Loader
			loadtest.Describe(b, &l, load.Files(files, ""))
			for i := 0; b.Loop(); i++ {
				files["0.yaml"] = []byte(deployment("name: web0", fmt.Sprint("image: app", i)))
				if _, problems, err := l.Load(b.Context(), load.Files(files, "")); err != nil || len(problems) > 0 {
					b.Fatal(problems, err)
				}
			}
		})
	}
}
