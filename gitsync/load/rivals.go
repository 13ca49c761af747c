package load

import (
	"fmt"

	"github.com/mainstay-cluster/mainstay/object"
)

// rivals handles a duplicate object that two different kustomizations build, and returns false for any other duplicate.
// Repositories often have one overlay per cluster, so it reports each pair of kustomizations once instead of reporting
// every object.
func (c *cross) rivals(first, second located) bool {
	a, b := first.declaration.file.build, second.declaration.file.build
	if a == nil || b == nil || a == b {
		return false
	}
	if c.compared[[2]*build{a, b}] {
		return true
	}
	if c.compared == nil {
		c.compared = make(map[[2]*build]bool)
	}
	c.compared[[2]*build{a, b}] = true
	const text = "builds %s like %s: name one of the two directories with --path, or give them different namespaces"
	c.add(object.Problem{
		Path:    b.shown[0],
		Line:    1,
		Column:  1,
		Message: fmt.Sprintf(text, second.title(), a.shown[0]),
	})
	return true
}
