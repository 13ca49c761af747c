package health

import (
	"fmt"

	"github.com/mainstay-cluster/mainstay/internal/agekey"
	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

const (
	partKey          = "key"
	reasonKeyExposed = "KeyExposed"
)

// judgeExposedKeys reports the keys that were committed, until they are rotated (P11).
func judgeExposedKeys(in *inputs, subject Ref) verdict {
	cluster := tables.Cluster(in.view)
	if cluster == nil || len(cluster.Status.ExposedKeys) == 0 {
		return verdict{}
	}
	key := cluster.Status.ExposedKeys[0]
	commit := display.ShortCommit(key.Commit)
	const format = "the private key of %s is in commit %s, so whoever reads the repository can decrypt the Secrets " +
		"and the backups: rotate the key, and change the passwords"
	text := fmt.Sprintf(format, agekey.ShortRecipient(key.Recipient), commit)
	return newAdvisory(subject, reasonKeyExposed, text, "git grep -l AGE-SECRET-KEY- "+commit)
}
