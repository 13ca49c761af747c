package backup

import (
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/mainstay-cluster/mainstay/internal/agekey"
)

// Open reads the backup at path, and checks its digest. key may be nil, and is only used if the file is encrypted.
func Open(path string, key *agekey.Key) (*Backup, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, fmt.Errorf("read the snapshot: %w", err)
	}
	defer f.Close()
	b, err := ReadFile(f, key)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return b, nil
}

// ReadFile is like Read for a file, which may be encrypted with age. The error is ErrNotBackup if f is a directory or a
// device, and matches agekey.ErrWrongKey if key cannot decrypt it.
func ReadFile(f *os.File, key *agekey.Key) (*Backup, error) { return readFile(f, key, Read) }

// VerifyFile is like ReadFile, but only checks that the file is complete and intact. So it accepts the backups of newer
// versions. The result has no CA and no snapshot.
func VerifyFile(f *os.File, key *agekey.Key) (*Backup, error) { return readFile(f, key, verify) }

func readFile(f *os.File, key *agekey.Key, read func(io.ReaderAt, int64) (*Backup, error)) (*Backup, error) {
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() {
		return nil, ErrNotBackup
	}
	plain, err := key.NewReader(f, info.Size())
	if errors.Is(err, agekey.ErrWrongKey) || errors.As(err, new(*os.PathError)) {
		return nil, err
	}
	if err != nil {
		return nil, fmt.Errorf("%w (%w)", ErrCorrupt, err)
	}
	b, err := read(plain, plain.Size())
	if err != nil {
		return nil, err
	}
	b.Size, b.Recipients = info.Size(), plain.Recipients
	return b, nil
}
