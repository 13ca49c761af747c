package secrets

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/restic"
	"github.com/mainstay-cluster/mainstay/manifest/clusterkey"
	"github.com/mainstay-cluster/mainstay/manifest/filetree"
	"github.com/mainstay-cluster/mainstay/manifest/source"
)

// PrintBackupRepository prints the location of a claim's restic repository. It needs no key.
func (w *Workspace) PrintBackupRepository(namespace, claim string) error {
	settings, err := w.backupSettings()
	if err != nil {
		return err
	}
	if settings.target == "" {
		return fmt.Errorf("%s has no spec.backups.repository: check out a commit that has it", display(settings.file))
	}
	if err := restic.ValidateTarget(settings.target); err != nil {
		return fmt.Errorf("%s: spec.backups.repository: %w", display(settings.file), err)
	}
	path := object.RepositoryPath(settings.cluster, namespace, claim)
	_, err = fmt.Fprintln(w.Out, restic.Join(settings.target, path))
	return err
}

// PrintBackupPassword prints the password of a claim's restic repository.
func (w *Workspace) PrintBackupPassword(ctx context.Context, namespace, claim string) error {
	settings, err := w.backupSettings()
	if err != nil {
		return err
	}
	key, err := w.openClusterKey(ctx, clusterKeyPath(filepath.Dir(settings.file)))
	if err != nil {
		return err
	}
	_, err = fmt.Fprintln(w.Out, key.BackupPassword(object.RepositoryPath(settings.cluster, namespace, claim)))
	return err
}

// backupSettings are from the Cluster in file. target is "" without spec.backups.
type backupSettings struct{ file, cluster, target string }

func (w *Workspace) backupSettings() (s backupSettings, err error) {
	_, dir, err := w.Manifests()
	if err != nil {
		return s, err
	}
	s.file = filepath.Join(dir, source.ClusterFile)
	if !exists(s.file) {
		return s, fmt.Errorf("there is no %s: run this command in a clone of the cluster's repository",
			source.ClusterFile)
	}
	text, err := readFile(s.file)
	if err != nil {
		return s, err
	}
	docs, err := parseDocuments(text)
	if err != nil {
		return s, inFile(s.file, err)
	}
	for _, doc := range docs {
		s.cluster = stringAt(doc, "metadata", "name")
		if stringAt(doc, "kind") == "Cluster" && s.cluster != "" {
			s.target = stringAt(doc, "spec", "backups", "repository")
			return s, nil
		}
	}
	return s, fmt.Errorf("%s declares no Cluster with a name: check out a commit that does", display(s.file))
}

func (w *Workspace) openClusterKey(ctx context.Context, path string) (*clusterkey.Key, error) {
	if !exists(path) {
		return nil, fmt.Errorf("%s is missing: check out a commit from the time of the backup", display(path))
	}
	text, err := readFile(path)
	if err != nil {
		return nil, err
	}
	file, err := clusterkey.Read(ctx, filetree.Files(map[string][]byte{clusterkey.Path: text}, ""))
	if err != nil {
		return nil, err
	}
	key, err := w.Key()
	if err != nil {
		return nil, err
	}
	opened, problems := file.Open(key)
	problems = append(problems, file.Check(nil, "")...)
	switch {
	case opened != nil:
		return opened, nil
	case key == nil:
		return nil, errors.New("no key found: pass the servers' key with --key-file")
	case problems[0].Code == object.CodeMissingKey:
		return nil, fmt.Errorf("your key cannot decrypt %s: pass the servers' key with --key-file", display(path))
	}
	return nil, fmt.Errorf("%s: %s", display(path), problems[0].Message)
}
