package volume

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

func TestFixedFilesAreJoinedAndNeverUpdated(t *testing.T) {
	root := t.TempDir()
	options := dockeropts.FileOptions{
		Links:  map[string]string{"d/on/link": "../large"},
		Joined: map[string][]string{"d/large": {"parts/2", "parts/1"}},
	}
	for _, text := range []string{"old", "new"} {
		check(t, writeOnce(root, []runtime.File{newFile("parts/1", text), newFile("parts/2", "very ")}, options))
		want := []string{"d/large 644 very old", "d/on/link 644 very old"}
		if got := visibleFiles(t, root); !slices.Equal(got, want) {
			t.Errorf("after writing %q: got %q, want %q", text, got, want)
		}
	}
}

func TestFixedLinksCannotLeadWritesOutOfTheVolume(t *testing.T) {
	outside := t.TempDir()
	for range 8 { // the order of links is random
		_ = writeOnce(t.TempDir(), nil, dockeropts.FileOptions{Links: map[string]string{"a": outside, "a/b": "c"}})
	}
	if _, err := os.Lstat(filepath.Join(outside, "b")); err == nil {
		t.Error("a link was created outside of the volume")
	}
}
