// Package garbagecollector deletes what is no longer needed: objects whose owner references all point to deleted
// owners, the contents of deleted namespaces, Pods that nothing adopts after a cluster rebuild, Pods that finished long
// ago, removed configuration that Pods no longer use, old Events and expired tokens. A read failure never causes a
// deletion. Each kind of garbage has its own file. Start at Controllers.
package garbagecollector

import (
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// burst is the maximum number of objects that one transaction deletes.
const burst = 500

// Controllers returns one controller for each kind of garbage.
func Controllers() []engine.Controller {
	return []engine.Controller{
		podGC(),
		stopOrderGC(),
		dependentGC("garbage-replicasets", tables.ReplicaSetsByOwner),
		dependentGC("garbage-revisions", tables.RevisionsByOwner),
		dependentGC("garbage-jobs", tables.JobsByOwner),
		namespaceGC(),
		orphanGC(),
		oneOffGC(),
		retainedConfigGC(),
		fetchedSecretGC(),
		finishedPodGC[*appsv1.ReplicaSet]("garbage-finished"),
		finishedPodGC[*corev1.ReplicationController]("garbage-finished-rc"),
		eventGC(),
		joinTokenGC(),
		userTokenGC(),
		signOutGC(),
	}
}

// hasActiveRevision reports whether any revision has become active in this store. Before that, the store holds only
// what nodes have reported, and the desired state is unknown.
func hasActiveRevision(r state.Reader) bool {
	cluster := tables.Cluster(r)
	return cluster != nil && cluster.Status.Revision != ""
}
