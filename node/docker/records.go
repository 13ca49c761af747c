package docker

import (
	"context"
	"errors"

	enginevolume "github.com/docker/docker/api/types/volume"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/node/docker/engine"
)

// A record is kept in the labels of an empty, named volume. Unlike a stopped container, a volume survives
// `docker system prune`.
const (
	labelRecord     = "mainstay.dev/record" // the record's UID
	labelRecordText = "mainstay.dev/record-text"
)

// recordStore implements runtime.Records.
type recordStore struct {
	engine *engine.Client
}

func (rs *recordStore) recordVolume(uid types.UID) string {
	return "ms_record_" + rs.engine.Cluster + "_" + string(uid)
}

// Records implements runtime.Engine.
func (rs *recordStore) Records(ctx context.Context) (map[types.UID]string, error) {
	// The engine asks every volume plugin, which may be slow.
	ctx, endCall := engine.BeginCall(ctx, engine.ChangeTimeout, "list records")
	list, err := rs.engine.API().VolumeList(ctx, enginevolume.ListOptions{Filters: rs.engine.LabelFilter(labelRecord)})
	if err := endCall(err); err != nil {
		return nil, err
	}
	records := make(map[types.UID]string, len(list.Volumes))
	for _, v := range list.Volumes {
		if uid := types.UID(v.Labels[labelRecord]); v.Name == rs.recordVolume(uid) {
			records[uid] = v.Labels[labelRecordText]
		}
	}
	return records, nil
}

// SaveRecord implements runtime.Engine.
func (rs *recordStore) SaveRecord(ctx context.Context, uid types.UID, text string) error {
	labels := map[string]string{engine.LabelCluster: rs.engine.Cluster, labelRecord: string(uid), labelRecordText: text}
	ctx, endCall := engine.BeginCall(ctx, engine.ChangeTimeout, "save record "+string(uid))
	_, err := rs.engine.API().VolumeCreate(ctx, enginevolume.CreateOptions{Name: rs.recordVolume(uid), Labels: labels})
	return endCall(err)
}

// DeleteRecord implements runtime.Engine.
func (rs *recordStore) DeleteRecord(ctx context.Context, uid types.UID) error {
	ctx, endCall := engine.BeginCall(ctx, engine.ChangeTimeout, "delete record "+string(uid))
	return endCall(engine.IgnoreNotFound(rs.engine.API().VolumeRemove(ctx, rs.recordVolume(uid), false)))
}

// deleteRecords deletes all records of this cluster.
func (rs *recordStore) deleteRecords(ctx context.Context) error {
	records, err := rs.Records(ctx)
	errs := []error{err}
	for uid := range records {
		errs = append(errs, rs.DeleteRecord(ctx, uid))
	}
	return errors.Join(errs...)
}
