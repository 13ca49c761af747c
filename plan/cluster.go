package plan

import (
	"fmt"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// planCluster plans a declared Cluster if it is renamed or rejected, and reports whether it has done so. Only a cluster
// that has never been declared can get a name. It keeps its id, so no container is touched.
func (c *planner) planCluster(d *Desired, change *Change) bool {
	declared, isCluster := d.Object.(*object.Cluster)
	live := tables.Cluster(c.reader)
	if !isCluster || live == nil {
		return false
	}
	if id := declared.Spec.ID; id != "" && id != live.ID() {
		const format = "this cluster has the id %s: remove this field, " +
			"or change the id by rebuilding the servers with `mainstay reset`"
		c.addProblem(d, object.CodeInvalidUpdate, "spec.id", fmt.Sprintf(format, live.ID()))
		return true
	}
	if declared.Name == live.Name {
		return false
	}
	if tables.IsDeclared(c.reader, live) || !object.IsDerivedClusterID(live.Name) {
		const format = "this cluster is named %s and cannot be renamed: " +
			"a rebuild finds its containers and backups by that name; set name: %s. " +
			"A new cluster needs an empty data directory"
		c.addProblem(d, object.CodeInvalidUpdate, "metadata.name", fmt.Sprintf(format, live.Name, live.Name))
		return true
	}
	c.nameCluster(d, change, live)
	return true
}

// nameCluster plans the update that gives a cluster its first name.
func (c *planner) nameCluster(d *Desired, change *Change, live *object.Cluster) {
	renamed := live.DeepCopy()
	renamed.Name = d.Object.GetName()
	renamed.Status.ID = live.ID()
	change.Action, change.Before = Update, renamed
	change.After = c.merged(d.Object, change)
	c.validateUpdate(d, change)
	change.Before = live
}

func (c *Change) namesCluster() bool {
	return c.Kind.Singleton && c.Action == Update && c.Before.GetName() != c.After.GetName()
}

// renameCluster replaces the stored Cluster, because its name is its key.
func renameCluster(tx *state.Txn, before, after object.Object) {
	renamed := after.DeepCopyObject().(object.Object)
	renamed.SetUID("")
	tx.Delete(before)
	tx.Create(renamed)
}

// rejectMissingCluster adds a problem if the Cluster is no longer declared. Without the declaration, the cluster would
// get a different name when it is rebuilt from Git.
func (c *planner) rejectMissingCluster(source *object.Source) {
	for i := range c.desired {
		if c.desired[i].Kind.Singleton {
			return // declared with another name: planCluster has added a problem for that
		}
	}
	c.problems = append(c.problems, object.Problem{
		Path:   source.Spec.Path,
		Line:   source.Spec.Line,
		Column: 1,
		Code:   object.CodeInvalidUpdate,
		Object: "Cluster " + source.Spec.Name,
		Message: fmt.Sprintf("the Cluster is no longer declared, but its name is needed "+
			"to adopt the running containers after a rebuild: declare a Cluster with name: %s", source.Spec.Name),
	})
}
