package check

import (
	"fmt"
	"sync"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
	"github.com/mainstay-cluster/mainstay/manifest/limits"
	"github.com/mainstay-cluster/mainstay/manifest/source"
)

// checkAll finds problems between the objects of a tree, except for references to missing objects, which checkMissing
// reports.
func checkAll(all []decode.Located) *checker {
	c := &checker{byIdentity: make(map[decode.Identity]decode.Located, len(all))}
	for _, d := range all {
		c.checkDuplicate(d)
		c.checkClusterLocation(d)
	}
	c.checkClaims(all)
	return c
}

// checkCount reports the first object beyond limits.Objects.
func (c *checker) checkCount(all []decode.Located) {
	if len(all) > limits.Objects {
		first := all[limits.Objects]
		c.add(first.ProblemAt(object.CodeLimitExceeded, first.Pos, "",
			"the tree declares more than %d objects", limits.Objects))
	}
}

// checkMissing reports references to undeclared objects. It skips objects that may be declared in the parts of the tree
// that could not be read.
func (c *checker) checkMissing(all []decode.Located, unparsed *decode.Unparsed) {
	if unparsed.All {
		return
	}
	c.secretKeys = sync.OnceValue(func() map[decode.Identity][]string { return referencedKeys(all) })
	for _, d := range all {
		c.checkNamespace(d, unparsed)
		c.checkReferences(d, unparsed)
		c.checkStorage(d, unparsed)
		c.checkRole(d, unparsed)
		c.checkAccount(d, unparsed)
	}
	c.checkClassMappings(unparsed)
	c.checkProjectNodes(all)
	c.checkOptionsAreScheduled(all)
	c.checkDataSources(all, unparsed)
	c.checkOrder(unparsed)
	c.checkIngresses(all, unparsed)
	c.checkGateways(all, unparsed)
	c.checkAutoscalers(all, unparsed)
	c.checkAdmission(all, unparsed)
	c.checkAlerts(unparsed)
}

// checker collects the problems between the objects of a tree.
type checker struct {
	apps       *applications
	compared   map[[2]source.Renderer]bool // the pairs of kustomizations that reportOverlap has reported
	byIdentity map[decode.Identity]decode.Located
	fetched    map[decode.Identity]decode.Located // the ExternalSecrets, by the Secrets that they create
	issued     map[decode.Identity]decode.Located // the Certificates, likewise
	cluster    *decode.Located
	secretKeys func() map[decode.Identity][]string // see referencedKeys; only needed for messages
	problems   []object.Problem
}

func (c *checker) add(p object.Problem) { c.problems = append(c.problems, p) }

// addUndeclared adds the problem of a reference to an object that is not declared.
func (c *checker) addUndeclared(id decode.Identity, p object.Problem) {
	p.Subject = id.Kind + " " + id.String()
	c.add(p)
}

func (c *checker) checkDuplicate(d decode.Located) {
	id := d.ID
	if id.Name == "" {
		return // validation reports this
	}
	first, taken := c.byIdentity[id]
	switch {
	case !taken:
		c.byIdentity[id] = d
	case !c.reportOverlap(first, d): // otherwise reportOverlap has reported the duplicate
		c.add(d.ProblemAt(object.CodeDuplicateObject, d.Pos, "", "is already declared at %s", first.Location()))
	}
}

// checkClusterLocation checks that there is at most one Cluster, and that it is in ClusterFile, where users look for
// it.
func (c *checker) checkClusterLocation(d decode.Located) {
	if !d.Kind.Singleton {
		return
	}
	if d.TreePath != source.ClusterFile {
		c.add(d.ProblemAt(object.CodeInvalidValue, d.Pos, "",
			"a Cluster may only be declared in %s at the root of --path", source.ClusterFile))
		return
	}
	if c.cluster == nil {
		first := d
		c.cluster = &first
	} else if c.cluster.ID != d.ID {
		c.add(d.ProblemAt(object.CodeDuplicateObject, d.Pos, "",
			"is a second Cluster; the first is declared at %s", c.cluster.Location()))
	}
}

// checkCustom reports custom objects that are declared twice, or in a namespace that is not declared.
func (c *checker) checkCustom(objects []decode.Located, unparsed *decode.Unparsed) {
	for _, d := range objects {
		c.checkDuplicate(d)
		c.checkNamespace(d, unparsed)
	}
}

// reportOverlap handles a duplicate object that two different kustomizations build, and returns false for any other
// duplicate. Repositories often have one overlay per cluster, so many objects may overlap. Each pair of kustomizations
// is therefore reported only once.
func (c *checker) reportOverlap(first, second decode.Located) bool {
	a, b := first.File.Renderer, second.File.Renderer
	if a == nil || b == nil || a == b {
		return false
	}
	if c.compared[[2]source.Renderer{a, b}] {
		return true
	}
	if c.compared == nil {
		c.compared = make(map[[2]source.Renderer]bool)
	}
	c.compared[[2]source.Renderer{a, b}] = true
	const text = "builds %s, as does %s: " +
		"select one of the two directories with --path, or give them different namespaces"
	c.add(object.Problem{
		Code:    object.CodeDuplicateObject,
		Path:    b.Root(),
		Line:    1,
		Column:  1,
		Message: fmt.Sprintf(text, second.Title(), a.Root()),
	})
	return true
}
