package resolve

import (
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
	"github.com/mainstay-cluster/mainstay/manifest/limits"
	"github.com/mainstay-cluster/mainstay/manifest/source"
)

// indexer adds the objects of a tree to its index.
type indexer struct {
	*manifest.Compilation
	compared map[[2]source.Renderer]bool // the pairs of kustomizations that reportOverlap has reported
}

// index sets the indexes of c, and reports what keeps an object out of them.
func index(c *manifest.Compilation) {
	c.ByID = make(map[decode.Identity]decode.Located, len(c.All)+len(c.Custom))
	c.Created = map[decode.Identity]manifest.CreatedSecret{}
	x := indexer{c, map[[2]source.Renderer]bool{}}
	all := c.Everything()
	for _, d := range all {
		x.add(d)
		addCluster(c, d)
	}
	checkCount(c, all)
}

// checkCount reports the first object beyond limits.Objects.
func checkCount(c *manifest.Compilation, all []decode.Located) {
	if len(all) > limits.Objects {
		first := all[limits.Objects]
		c.Reject(first.ProblemAt(object.CodeLimitExceeded, first.Pos, "",
			"the tree declares more than %d objects", limits.Objects))
	}
}

func (c indexer) add(d decode.Located) {
	id := d.ID
	if id.Name == "" {
		return // validation reports this
	}
	first, taken := c.ByID[id]
	switch {
	case !taken:
		c.ByID[id] = d
	case !c.reportOverlap(first, d): // otherwise reportOverlap has reported the duplicate
		c.Reject(d.ProblemAt(object.CodeDuplicateObject, d.Pos, "", "is already declared at %s", first.Location()))
	}
}

// addCluster sets c.Cluster. There is at most one, and it is in ClusterFile, where users look for it.
func addCluster(c *manifest.Compilation, d decode.Located) {
	if !d.Kind.Singleton {
		return
	}
	if d.TreePath != source.ClusterFile {
		c.Reject(d.ProblemAt(object.CodeInvalidValue, d.Pos, "",
			"a Cluster may only be declared in %s at the root of --path", source.ClusterFile))
		return
	}
	if c.Cluster == nil {
		c.Cluster, c.Settings = new(d), d.Object.(*object.Cluster).Spec
	} else if c.Cluster.ID != d.ID {
		c.Reject(d.ProblemAt(object.CodeDuplicateObject, d.Pos, "",
			"is a second Cluster; the first is declared at %s", c.Cluster.Location()))
	}
}

// reportOverlap handles a duplicate object that two different kustomizations build, and returns false for any other
// duplicate. Repositories often have one overlay per cluster, so many objects may overlap. Each pair of kustomizations
// is therefore reported only once.
func (c indexer) reportOverlap(first, second decode.Located) bool {
	a, b := first.File.Renderer, second.File.Renderer
	if a == nil || b == nil || a == b {
		return false
	}
	if c.compared[[2]source.Renderer{a, b}] {
		return true
	}
	c.compared[[2]source.Renderer{a, b}] = true
	const text = "builds %s, as does %s: " +
		"select one of the two directories with --path, or give them different namespaces"
	p := source.StartOf(b.Root()).Problem(object.CodeDuplicateObject, text, second.Name(), a.Root())
	if second.Application != nil { // so that it is not said to run
		p.Object = second.Application.ID.String()
	}
	c.Reject(p)
	return true
}
