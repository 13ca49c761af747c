package host

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestSliceRequiresNoDefaultDependencies(t *testing.T) {
	for answer, usable := range map[string]bool{"no": true, "yes": false} {
		root := t.TempDir()
		check(t, os.MkdirAll(filepath.Join(root, runtimeUnits), 0o700))
		script := "#!/bin/sh\necho DefaultDependencies=" + answer
		check(t, os.WriteFile(filepath.Join(root, "systemctl"), []byte(script), 0o700))
		t.Setenv("PATH", root)
		if err := CreateSlice(t.Context(), root); (err == nil) != usable {
			t.Errorf("DefaultDependencies=%s: error = %v", answer, err)
		}
		unit, err := os.ReadFile(filepath.Join(root, runtimeUnits, PodSlice))
		if err != nil || !strings.Contains(string(unit), "CPUWeight=100\n") {
			t.Errorf("unit = %q, %v", unit, err)
		}
	}
}
