package link

import (
	"context"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
)

// PathFiles is the endpoint of the long poll for the ConfigMaps and Secrets that the Pods of a node mount as files. A
// node gets each of them once, for all of its Pods. It polls only while it has such Pods.
const PathFiles = "/mainstay/v1/node/files"

// FilesRequest asks what has changed since the last answer.
type FilesRequest struct {
	Node  string      `json:"node"`
	Store string      `json:"store"` // as in the last answer; empty: there was none
	After uint64      `json:"after"` // Version in the last answer
	Pods  []types.UID `json:"pods"`  // as in the last answer
	// Have maps kind/namespace/name to the resourceVersion of each object that the node knows. The value is "" if the
	// node knows that the object does not exist.
	Have map[string]string `json:"have"`
	Wait metav1.Duration   `json:"wait"`
}

// FilesResponse holds the objects that are new or changed. Together with the objects that the node already has, they
// are everything that the listed Pods mount.
type FilesResponse struct {
	Store   string `json:"store"`
	Version uint64 `json:"version"`
	// Pods lists all Pods on the node that mount ConfigMaps or Secrets, sorted. A Pod is left out until the server
	// knows what declares it.
	Pods []types.UID `json:"pods"`
	// Missing lists, as kind/namespace/name, all objects that these Pods refer to and that do not exist.
	Missing []string `json:"missing,omitempty"`
	// Unused lists the objects that the node has but none of its Pods mounts any more.
	Unused     []string           `json:"unused,omitempty"`
	ConfigMaps []corev1.ConfigMap `json:"configMaps,omitempty"`
	Secrets    []corev1.Secret    `json:"secrets,omitempty"`
}

// Files waits up to r.Wait for a difference between what the node has and what its Pods mount. Its errors never contain
// Secrets' values.
func (c *Client) Files(ctx context.Context, r FilesRequest) (FilesResponse, error) {
	return call[FilesResponse](ctx, c, PathFiles, r, r.Wait.Duration+requestTimeout)
}
