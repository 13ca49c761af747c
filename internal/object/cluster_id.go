package object

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"regexp"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// ClusterIDLevel added spec.id, status.id, status.derivedID and status.refusedNode of the Cluster.
const ClusterIDLevel = 7

// ID returns the id with which nodes label the cluster's containers, and name its devices and directories. It is the
// cluster's name, unless the cluster ran before it had one.
func (c *Cluster) ID() string { return cmp.Or(c.Spec.ID, c.Status.ID, c.Name) }

// DeriveClusterID returns the id of a cluster without mainstay.yaml, from values that survive a rebuild.
func DeriveClusterID(repository, dir string) string {
	sum := sha256.Sum256([]byte(repository + "\n" + dir))
	return "repo-" + hex.EncodeToString(sum[:])[:10]
}

var derivedClusterID = regexp.MustCompile(`^repo-[0-9a-f]{10}$`)

// IsDerivedClusterID reports whether id looks like a result of DeriveClusterID.
func IsDerivedClusterID(id string) bool { return derivedClusterID.MatchString(id) }

// AcceptsID reports whether a node with this id belongs to the cluster.
func (c *Cluster) AcceptsID(id string) bool {
	return id == c.ID() || id != "" && id == c.AlternativeID()
}

// AlternativeID returns the other id that the cluster's first node may have, or "". A new store cannot tell whether the
// cluster once ran without mainstay.yaml.
func (c *Cluster) AlternativeID() string {
	if c.Spec.ID != "" || c.Status.ID != "" {
		return ""
	}
	return c.Status.DerivedID
}

// OtherClusterAdvice returns what to do about a node that has the id of another cluster. remedy is the usual remedy.
func OtherClusterAdvice(id, remedy string) string {
	if IsDerivedClusterID(id) {
		return "if this is the same cluster, commit spec.id: " + id + " in mainstay.yaml, " +
			"and rebuild the servers with `mainstay reset`; otherwise " + remedy
	}
	return remedy
}

// RefusedNodeTTL is how long a RefusedNode counts. Servers renew it for as long as the node tries to register.
const RefusedNodeTTL = 15 * time.Minute

// RefusedNode is a node that could not register, because it has another cluster's id.
type RefusedNode struct {
	Name string      `json:"name"`
	ID   string      `json:"id"`
	At   metav1.Time `json:"at"`
}

// Explain says why a cluster refuses the node, and what to do.
func (n *RefusedNode) Explain(c *Cluster) string {
	const remedy = "point the agent at its own servers, or run `mainstay cleanup` " +
		"(with `mainstay up`: then also delete the file `cluster` in its data directory)"
	return fmt.Sprintf("the agent belongs to cluster %q and this server to cluster %q: %s",
		n.ID, c.ID(), OtherClusterAdvice(n.ID, remedy))
}
