package volume

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/mainstay-cluster/mainstay/internal/object/overlap"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

func fillVolume(t *testing.T, dir string, files map[string]string) {
	for name, content := range files {
		path := filepath.Join(dir, name)
		err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(content), 0o644))
		if err != nil {
			t.Fatal(err)
		}
	}
}

func TestP13SharedVolumeWithADatabaseIsRefused(t *testing.T) {
	for want, files := range map[string]map[string]string{
		"PostgreSQL, in 18/docker/PG_VERSION": {"18/docker/PG_VERSION": "18\n"},
		"MySQL, in ibdata1":                   {"ibdata1": ""},
		"MongoDB, in WiredTiger":              {"WiredTiger": ""},
		"SQLite, in storage/production":       {"storage/production": sqliteHeader + "pages", "logo.png": "PNG"},
	} {
		dir := t.TempDir()
		fillVolume(t, dir, files)
		wait, _ := errors.AsType[*runtime.WaitError](refuseDatabase("data", dir))
		message := "the volume has a database of " + want
		refusal := runtime.WaitError{Reason: overlap.ReasonPrefix + "data", Message: message}
		if wait == nil || *wait != refusal {
			t.Errorf("got %+v, want %+v", wait, refusal)
		}
	}
}

func TestSearchForADatabaseStaysInsideTheVolume(t *testing.T) {
	dir, outside := t.TempDir(), t.TempDir()
	fillVolume(t, outside, map[string]string{"app.db": sqliteHeader})
	fillVolume(t, dir, map[string]string{"notes.db": "text", "empty": ""})
	err := errors.Join(
		os.Symlink(outside, filepath.Join(dir, "directory")),
		os.Symlink(filepath.Join(outside, "app.db"), filepath.Join(dir, "file")),
		syscall.Mkfifo(filepath.Join(dir, "pipe"), 0o644),
	)
	if err := errors.Join(err, refuseDatabase("uploads", dir)); err != nil {
		t.Error(err)
	}
}

func TestDatabaseIsFoundBesideManyUploads(t *testing.T) {
	dir := t.TempDir()
	files := map[string]string{"db/app.db": sqliteHeader}
	for i := range maxSearchedEntries {
		files[fmt.Sprint("avatars/", i)] = ""
	}
	fillVolume(t, dir, files)
	if refuseDatabase("data", dir) == nil {
		t.Error("the database was not found")
	}
}
