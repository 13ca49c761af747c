package resolve

import (
	"fmt"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
	"github.com/mainstay-cluster/mainstay/manifest/limits"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

func TestTooManyObjects(t *testing.T) {
	var all []decode.Located
	for i := range limits.Objects + 2 {
		d := &decode.Declaration{
			Kind:   object.KindFor[*corev1.Namespace](),
			Object: &corev1.Namespace{},
			Pos:    yamltree.Start(),
			ID:     decode.Identity{Kind: "Namespace", Name: fmt.Sprint("n", i)},
		}
		all = append(all, decode.Located{Declaration: d, Path: fmt.Sprint(i, ".yaml")})
	}
	var c manifest.Compilation
	checkCount(&c, all[:limits.Objects])
	checkCount(&c, all)
	problems := c.Problems
	want := "50000.yaml:1:1: Namespace n50000: the tree declares more than 50000 objects"
	if len(problems) != 1 || problems[0].String() != want {
		t.Errorf("got %.300v", problems)
	}
}
