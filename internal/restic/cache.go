package restic

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/atomicfile"
)

const (
	// maxCacheBytes bounds what one repository's cache holds between two runs. A million files need about half of it.
	maxCacheBytes = 512 << 20
	// maxCacheAge is when an unused cache is deleted. It outlasts a weekly schedule.
	maxCacheAge = 10 * 24 * time.Hour
)

// cache is the directory with restic's cache of one repository, or "". Any error only makes the next run slower.
type cache string

func openCache(parent, location string) cache {
	sum := sha256.Sum256([]byte(location))
	dir := filepath.Join(parent, hex.EncodeToString(sum[:8]))
	if parent == "" || os.MkdirAll(dir, 0o700) != nil {
		return ""
	}
	_ = os.Chtimes(dir, time.Now(), time.Now())
	return cache(dir)
}

func (c cache) flag() string {
	if c == "" {
		return "--no-cache"
	}
	return "--cache-dir=" + string(c)
}

// trim deletes the cache if it is too large, and those of other repositories if they are no longer used.
func (c cache) trim() {
	if c == "" {
		return
	}
	var size int64
	_ = filepath.Walk(string(c), func(_ string, info fs.FileInfo, err error) error {
		if err == nil {
			size += info.Size()
		}
		return nil
	})
	if size > maxCacheBytes && c.unfinished() == "" {
		_ = os.RemoveAll(string(c))
	}
	parent := filepath.Dir(string(c))
	others, _ := os.ReadDir(parent)
	for _, other := range others {
		if info, err := other.Info(); err == nil && time.Since(info.ModTime()) > maxCacheAge {
			_ = os.RemoveAll(filepath.Join(parent, other.Name()))
		}
	}
}

func (c cache) recordsFile() string { return filepath.Join(string(c), "snapshots.json") }

// records returns the snapshots that were seen before. A snapshot never changes: its ID is its hash.
func (c cache) records() (records []record) {
	if c == "" {
		return nil
	}
	data, err := os.ReadFile(c.recordsFile())
	if err != nil || json.Unmarshal(data, &records) != nil {
		return nil
	}
	return records
}

func (c cache) setRecords(records []record) {
	if data, err := json.Marshal(records); err == nil && c != "" {
		_ = atomicfile.ReplaceFile(c.recordsFile(), data)
	}
}
