package status

import (
	"testing"

	"github.com/mainstay-cluster/mainstay/cli/backup"
)

func TestStatusSaysWhyBackupsAreSkipped(t *testing.T) {
	empty := backup.ClaimBackup{Claim: "shop/data", Skipped: "the volume is empty"}
	ephemeral := backup.ClaimBackup{Claim: "shop/scratch", Skipped: "the volume is ephemeral"}
	failing := backup.ClaimBackup{Claim: "shop/db", Skipped: "the volume is empty", Problem: "the target is full"}
	for want, claims := range map[string][]backup.ClaimBackup{
		"":                                {failing},
		"2 skipped (the volume is empty)": {empty, failing, empty},
		"3 skipped (see mainstay get backups -A)": {empty, ephemeral, empty},
	} {
		if got := skippedBackups(claims); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
