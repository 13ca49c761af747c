package lineage

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

func TestP13PruningKeepsBackupWithLostWrites(t *testing.T) {
	backups := []object.BackupSnapshot{
		{ID: "own", History: "a", Generation: 10},
		{ID: "of-copy", History: "a", Generation: 20},
		{ID: "old", History: "a", Generation: 10},
	}
	open := object.DataLoss{ID: LaterBackupLossID(&backups[1]), Cause: object.LossLaterBackup, Backup: "of-copy"}
	accepted := open
	accepted.Accepted = true
	for name, tc := range map[string]struct {
		losses []object.DataLoss
		want   []string
	}{
		"not yet reported": {nil, []string{"own", "of-copy"}},
		"reported":         {[]object.DataLoss{open}, []string{"own", "of-copy"}},
		"accepted":         {[]object.DataLoss{accepted}, []string{"own"}},
	} {
		v := volume("a", "10", "", "")
		AddLosses(v, tc.losses...)
		if diff := cmp.Diff(tc.want, Pinned(v, backups)); diff != "" {
			t.Errorf("%s: %s", name, diff)
		}
	}
}
