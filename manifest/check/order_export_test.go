package check

import (
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
)

// Order runs only the checks of the order, and returns their problems and notes together.
func Order(t Tree, all []decode.Located) ([]Inventory, []object.Problem) {
	c := checkAll(all)
	c.apps = t.applicationsOf(all)
	notes := c.checkDependencies(t, &decode.Unparsed{})
	c.checkOrder(&decode.Unparsed{})
	return c.apps.inventories(), append(c.problems, notes...)
}
