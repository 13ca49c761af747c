package server

import (
	"github.com/mainstay-cluster/mainstay/controllers/clusterbackup"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

func (s *server) backupPassword(cluster *object.Cluster, path string) (string, error) {
	return s.runner.Issuers.Keys.BackupPassword(cluster, path)
}

func (s *server) clusterBackupConfig() clusterbackup.Config {
	return clusterbackup.Config{
		Server:   s.peers.ID,
		Version:  s.cfg.Version,
		DataDir:  s.cfg.DataDir,
		Key:      s.cfg.Key,
		ExportCA: s.ca.Export,
		Password: s.backupPassword,
	}
}
