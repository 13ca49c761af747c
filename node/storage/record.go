package storage

import (
	"encoding/json"
	"fmt"
	"path/filepath"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/atomicfile"
)

// Record returns the PersistentVolume that is stored with a volume's data.
func (s *Store) Record(name string) (*corev1.PersistentVolume, error) {
	dir, err := s.volumeDir(name)
	if err != nil {
		return nil, err
	}
	return readRecord(dir)
}

// SetRecord durably replaces the PersistentVolume that is stored with the data of an existing volume.
func (s *Store) SetRecord(pv *corev1.PersistentVolume) error {
	dir, err := s.volumeDir(pv.Name)
	if err != nil {
		return err
	}
	defer s.locks.Lock(pv.Name)()
	return writeRecord(dir, pv)
}

// writeRecord saves the PersistentVolume beside its data. It writes only if something has changed.
func writeRecord(dir string, pv *corev1.PersistentVolume) error {
	raw, err := json.Marshal(pv)
	if err != nil {
		return fmt.Errorf("encode volume %s: %w", pv.Name, err)
	}
	return atomicfile.ReplaceFile(filepath.Join(dir, recordFile), raw)
}

func readRecord(dir string) (*corev1.PersistentVolume, error) {
	pv := &corev1.PersistentVolume{}
	if err := atomicfile.ReadJSON(filepath.Join(dir, recordFile), pv); err != nil {
		return nil, fmt.Errorf("read volume %s: %w", filepath.Base(dir), err)
	}
	return pv, nil
}
