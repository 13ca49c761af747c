package storage

import (
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestFillSurvivesCrashes(t *testing.T) {
	type files = map[string]string
	image := files{"a": "1", "d/b": "2"}
	for name, before := range map[string]files{
		"empty":                nil,
		"crash while copying":  {".copying-image/a": "half"},
		"crash after the copy": {".copied-image/a": "1", ".copied-image/d/b": "2"},
		"crash while moving":   {"a": "1", ".copied-image/d/b": "2"},
	} {
		volume, from := dirWith(t, before), dirWith(t, image)
		if !IsUnused(volume) && !IsHalfFilled(volume) {
			t.Errorf("%s: the volume would not be filled", name)
		}
		checkAll(t, from.Chmod(".", 0o710), Fill(volume, from.Name()))
		info, err := volume.Stat(".")
		checkAll(t, err)
		if diff := cmp.Diff(image, filesIn(t, volume)); diff != "" || info.Mode().Perm() != 0o710 {
			t.Errorf("%s: mode %v; files (-want +got):\n%s", name, info.Mode(), diff)
		}
		if IsUnused(volume) || IsHalfFilled(volume) {
			t.Errorf("%s: the volume would be filled again", name)
		}
	}
}
