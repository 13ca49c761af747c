package object

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"regexp"
)

// ClusterIDLevel added spec.id, status.id and status.derivedID of the Cluster.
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
