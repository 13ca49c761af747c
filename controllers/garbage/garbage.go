// Package garbage deletes what is no longer needed: objects without their owners, the contents of deleted namespaces,
// unwanted Pods that a rebuilt cluster found on its nodes, Pods that finished long ago, old Events and expired tokens.
// It never deletes anything because something could not be read. Each kind of garbage has its own file. Start at
// Controllers.
package garbage

import (
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// burst is how many objects one transaction deletes at most.
const burst = 500

// Controllers returns one controller for each kind of garbage.
func Controllers() []engine.Controller {
	return []engine.Controller{
		ownedPods(),
		leftBy("garbage-replicasets", tables.ReplicaSetsByOwner),
		leftBy("garbage-revisions", tables.RevisionsByOwner),
		leftBy("garbage-jobs", tables.JobsByOwner),
		namespaces(),
		orphans(),
		finished(),
		finishedOf[*corev1.ReplicationController]("garbage-finished-rc"),
		events(),
		tokens(),
		userTokens(),
	}
}

// activated reports whether any revision has become active in this store. Before that, the store holds only what nodes
// have reported, and nobody knows what is wanted.
func activated(r state.Reader) bool {
	cluster := tables.Cluster(r)
	return cluster != nil && cluster.Status.Revision != ""
}
