package flux_test

import (
	"fmt"
	"testing"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/load"
)

// FuzzPostBuild checks that substituting any variable in any text ends with objects or with an ordinary problem.
func FuzzPostBuild(f *testing.F) {
	f.Add("${A} $${A} ${B:=default} ${A:1:2} ${A//a/bb} ${A^^}", "value")
	f.Add("${A}", "[1, {a: b}]")
	f.Fuzz(func(t *testing.T, text, value string) {
		tree := treeOf(t, files{
			"cluster/apps.yaml": apps(fmt.Sprintf("postBuild: {substitute: {A: %q}}", value)),
			"apps/config.yaml":  configMap("config", fmt.Sprintf("key: %q", text)),
		})
		_, problems, err := new(load.Loader).Load(t.Context(), tree)
		if err != nil {
			t.Fatal(err)
		}
		for _, p := range problems {
			if p.Code == object.CodeInternalError || p.Code == "" || p.Message == "" {
				t.Errorf("%+v", p)
			}
		}
	})
}
