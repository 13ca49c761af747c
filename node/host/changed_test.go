package host

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestHasChangedSince(t *testing.T) {
	for name, tc := range map[string]struct {
		change func(file string) error
		want   bool
	}{
		"written": {func(file string) error { return os.WriteFile(file, []byte("2"), 0o600) }, true},
		"removed": {os.Remove, true},
		"chmod":   {func(file string) error { return os.Chmod(file, 0o400) }, false},
	} {
		t.Run(name, func(t *testing.T) {
			dir, before := t.TempDir(), time.Now().Add(-time.Hour)
			file := filepath.Join(dir, "schema")
			err := errors.Join(os.WriteFile(file, []byte("1"), 0o600),
				os.Chtimes(file, before, before), os.Chtimes(dir, before, before), tc.change(file))
			if err != nil {
				t.Fatal(err)
			}
			got, err := HasChangedSince(t.Context(), dir, before.Add(time.Minute), 2)
			if got != tc.want || err != nil {
				t.Errorf("changed = %t, %v; want %t", got, err, tc.want)
			}
		})
	}
}

func TestHasChangedSinceStopsAtItsLimit(t *testing.T) {
	dir := fileTree(t, map[string]string{"a": "", "b": ""})
	_, err := HasChangedSince(t.Context(), dir, time.Now().Add(time.Hour), 2)
	if !errors.Is(err, errTooManyFiles) {
		t.Errorf("error = %v", err)
	}
}
