package runtime

import (
	"context"

	"k8s.io/apimachinery/pkg/types"
)

// Records is the part of a Runtime that keeps short texts for the servers. Like containers, they survive the loss of
// the data directory.
type Records interface {
	// Records returns all of this cluster's records.
	Records(ctx context.Context) (map[types.UID]string, error)

	// KeepRecord stores a record. It does nothing if there is one with this uid.
	KeepRecord(ctx context.Context, uid types.UID, text string) error

	// DropRecord deletes a record. It does nothing if there is none.
	DropRecord(ctx context.Context, uid types.UID) error
}
