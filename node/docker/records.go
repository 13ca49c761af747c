package docker

import (
	"context"
	"errors"
	"fmt"

	cerrdefs "github.com/containerd/errdefs"
	enginevolume "github.com/docker/docker/api/types/volume"
	"k8s.io/apimachinery/pkg/types"
)

// A record is kept in the labels of an empty, named volume. Unlike a stopped container, that survives
// `docker system prune`.
const (
	labelRecord     = "mainstay.dev/record" // its uid
	labelRecordText = "mainstay.dev/record-text"
)

func (r *Runtime) recordVolume(uid types.UID) string {
	return "ms_record_" + r.config.Cluster + "_" + string(uid)
}

// Records implements runtime.Runtime.
func (r *Runtime) Records(ctx context.Context) (map[types.UID]string, error) {
	ctx, cancel := within(ctx, changeTimeout, "list records") // The engine asks every volume plugin, which may be slow.
	defer cancel()
	list, err := r.cli().VolumeList(ctx, enginevolume.ListOptions{Filters: r.ours(labelRecord)})
	if err != nil {
		return nil, fmt.Errorf("list records: %w", because(ctx, err))
	}
	records := make(map[types.UID]string, len(list.Volumes))
	for _, v := range list.Volumes {
		if uid := types.UID(v.Labels[labelRecord]); v.Name == r.recordVolume(uid) {
			records[uid] = v.Labels[labelRecordText]
		}
	}
	return records, nil
}

// KeepRecord implements runtime.Runtime.
func (r *Runtime) KeepRecord(ctx context.Context, uid types.UID, text string) error {
	ctx, cancel := within(ctx, changeTimeout, "keep record "+string(uid))
	defer cancel()
	labels := map[string]string{labelCluster: r.config.Cluster, labelRecord: string(uid), labelRecordText: text}
	options := enginevolume.CreateOptions{Name: r.recordVolume(uid), Labels: labels}
	if _, err := r.cli().VolumeCreate(ctx, options); err != nil {
		return fmt.Errorf("keep record %s: %w", uid, because(ctx, err))
	}
	return nil
}

// DropRecord implements runtime.Runtime.
func (r *Runtime) DropRecord(ctx context.Context, uid types.UID) error {
	ctx, cancel := within(ctx, changeTimeout, "drop record "+string(uid))
	defer cancel()
	if err := r.cli().VolumeRemove(ctx, r.recordVolume(uid), false); err != nil && !cerrdefs.IsNotFound(err) {
		return fmt.Errorf("drop record %s: %w", uid, because(ctx, err))
	}
	return nil
}

// dropRecords deletes all records of this cluster.
func (r *Runtime) dropRecords(ctx context.Context) error {
	records, err := r.Records(ctx)
	errs := []error{err}
	for uid := range records {
		errs = append(errs, r.DropRecord(ctx, uid))
	}
	return errors.Join(errs...)
}
