package link

import "k8s.io/apimachinery/pkg/types"

// RecordsKept lists the records that a node keeps. A record is a text that a rebuilt cluster needs and cannot get from
// Git, such as the result of a Job. It never changes, and the node does not interpret it.
type RecordsKept struct {
	UIDs []types.UID `json:"uids,omitempty"`
}

// RecordChanges is the difference between RecordsKept and what the server wants the node to keep.
type RecordChanges struct {
	Keep map[types.UID]string `json:"keep,omitempty"`
	Drop []types.UID          `json:"drop,omitempty"`
}
