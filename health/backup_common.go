package health

import (
	"fmt"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// maxSeparateFailures is how many backups may fail for causes of their own. With more, the target is the likely cause:
// its errors can name a different file for each claim.
const maxSeparateFailures = 5

// commonFailure is the backups that seem to fail for one cause.
type commonFailure struct {
	count int
	err   string // the error that they share; "" if any error counts
}

func (f *commonFailure) includes(b *object.Backup) bool {
	return f.err == "" || f.err == b.Status.Backup.Error
}

// commonFailure finds the most frequent error of the backups that no claim or node explains.
func (j *judge) commonFailure() *commonFailure {
	j.watch(Ref{Kind: kindBackup})
	if j.backupFailure == nil {
		j.backupFailure = j.findCommonFailure()
	}
	if j.backupFailure.count > 0 {
		j.watch(Ref{Kind: kindNode})
	}
	return j.backupFailure
}

func (j *judge) findCommonFailure() *commonFailure {
	var common commonFailure
	counts, total := map[string]int{}, 0
	for b := range state.List[*object.Backup](j.view, "") {
		err := b.Status.Backup.Error
		if err == "" {
			continue
		}
		if _, explained := j.localCause(b); explained {
			continue
		}
		total++
		counts[err]++
		if counts[err] > common.count {
			common = commonFailure{count: counts[err], err: err}
		}
	}
	if total-common.count > maxSeparateFailures {
		return &commonFailure{count: total}
	}
	return &common
}

// failingBackups checks whether several backups fail alike. They share a target, and one that is down is one alert.
func (j *judge) failingBackups() verdict {
	j.watch(Ref{Kind: kindCluster})
	if tables.Backups(j.view) == nil {
		return verdict{}
	}
	failing := j.commonFailure().count
	if failing < 2 {
		return verdict{}
	}
	text := fmt.Sprintf("%d backups are failing: check the repository and the Secret in spec.backups", failing)
	return newAdvisory(AllBackups, reasonBackupFailed, text, "mainstay get backups -A")
}
