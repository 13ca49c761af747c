package bootstrap

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/mainstay-cluster/mainstay/gitsync/gitcache"
	"github.com/mainstay-cluster/mainstay/internal/archive"
	"github.com/mainstay-cluster/mainstay/internal/datadir"
	"github.com/mainstay-cluster/mainstay/internal/pki"
	"github.com/mainstay-cluster/mainstay/state/raftlog"
)

// encryptDataDir encrypts or removes every file with secrets that is not encrypted for exactly the recipients of
// cfg.Key. raftlog.Open does the same for the Raft log later. The CA must come before the log: older versions exit if
// they cannot read the CA, but they would mistake an encrypted log for a corrupt one.
func (cfg Config) encryptDataDir(ca *pki.CA) error {
	if cfg.Key == nil {
		return nil
	}
	if err := raftlog.CheckKey(filepath.Join(cfg.DataDir, "raft"), cfg.Key); err != nil {
		return err
	}
	err := errors.Join(
		gitcache.RemoveStale(filepath.Join(cfg.DataDir, "git"), cfg.Key),
		gitcache.RemoveStale(filepath.Join(cfg.DataDir, "git-pulls"), cfg.Key),
		gitcache.RemoveStale(filepath.Join(cfg.DataDir, "git-previews"), cfg.Key),
		os.RemoveAll(filepath.Join(cfg.DataDir, datadir.StagingDir)),
		ca.Encrypt())
	followed := filepath.Join(cfg.DataDir, "git-followed")
	copies, _ := os.ReadDir(followed) // most clusters have none
	for _, dir := range copies {
		err = errors.Join(err, gitcache.RemoveStale(filepath.Join(followed, dir.Name()), cfg.Key))
	}
	if err != nil {
		return fmt.Errorf("encrypt the data directory: %w", err)
	}
	return nil
}

// encryptOldStores archives the stores that were reset. A server does not need them, so it starts even if this fails.
func (cfg Config) encryptOldStores() error {
	return archive.EncryptAll(filepath.Join(cfg.DataDir, datadir.ResetDir), cfg.Key)
}
