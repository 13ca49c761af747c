package secrets

import (
	"errors"
	"maps"
	"slices"

	"github.com/mainstay-cluster/mainstay/internal/sops"
)

// Decrypt decrypts the encrypted files in or at paths in place, except the cluster key. If one fails, it changes none.
func (w *Workspace) Decrypt(paths []string) error {
	files, err := encryptedFilesIn(paths)
	if err != nil {
		return unchangedError(err)
	}
	if len(files) == 0 {
		return errors.New("no encrypted files found")
	}
	changes := map[string][]byte{}
	for _, path := range files {
		if changes[path], err = w.decryptFile(path); err != nil {
			return unchangedError(err)
		}
	}
	if err := WriteFiles(changes); err != nil {
		return err
	}
	for _, path := range slices.Sorted(maps.Keys(changes)) {
		w.printf("Decrypted %s.", display(path))
	}
	w.printf("Warning: do not commit these files. Restore them with Git, or run `mainstay secret encrypt`.")
	return nil
}

func (w *Workspace) decryptFile(path string) ([]byte, error) {
	text, err := readFile(path)
	if err != nil {
		return nil, err
	}
	plain, err := w.decryptText(path, text)
	if err != nil {
		return nil, err
	}
	if text, err = plain.Bytes(); err != nil {
		return nil, inFile(path, err)
	}
	return text, nil
}

// encryptedFilesIn returns the SOPS files in or at paths, except the cluster key.
func encryptedFilesIn(paths []string) (encrypted []string, err error) {
	files, err := filesIn(paths)
	if err != nil {
		return nil, err
	}
	for _, path := range files {
		text, err := readFile(path)
		if err != nil && !errors.Is(err, errTooLarge) { // no cluster reads a file that is too large
			return nil, err
		}
		_, isClusterKey := clusterKeyDir(path)
		if sops.IsEncrypted(text) && !isClusterKey && !isDocumentation(path) {
			encrypted = append(encrypted, path)
		}
	}
	return encrypted, nil
}
