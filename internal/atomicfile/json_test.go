package atomicfile

import (
	"errors"
	"io/fs"
	"path/filepath"
	"slices"
	"testing"
)

func TestJSONRoundTripCreatesTheDirectory(t *testing.T) {
	path := filepath.Join(t.TempDir(), "new", "list.json")
	var got []string
	if err := ReadJSON(path, &got); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("ReadJSON of a missing file: %v, want %v", err, fs.ErrNotExist)
	}
	want := []string{"a", "b"}
	if err := WriteJSON(path, want); err != nil {
		t.Fatal(err)
	}
	if err := ReadJSON(path, &got); err != nil || !slices.Equal(got, want) {
		t.Errorf("ReadJSON = %q, %v; want %q", got, err, want)
	}
}
