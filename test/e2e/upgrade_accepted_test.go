//go:build integration

package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/manifest/loadtest"
)

// corpora are the patterns of the archives that hold repositories.
var corpora = []string{
	"testdata/accepted/*.txtar",
	"../../manifest/load/testdata/corpus/*.txtar",
	"../../manifest/source/kustomize/testdata/*.txtar",
}

// nowRejected has the repositories that a release accepts and this version rejects, with a part of the problem. Each
// must correct a wrong result, and have an entry under "What you must do" in the changelog.
var nowRejected = map[string]string{
	"same-host.txtar": "is also the host of",
}

// A rebuild defers nothing, so it would refuse the commit that is running.
func TestP17AcceptedRepositoriesStayAccepted(t *testing.T) {
	t.Parallel()
	current := binary(t, "github.com/mainstay-cluster/mainstay/cmd/mainstay")
	releases := map[string]string{"last": lastRelease, "before_overlap": "40beb5b7", "before_builds": "ce728bd3"}
	for name, release := range releases {
		t.Run(name, func(t *testing.T) {
			accepted := 0
			for name, dir := range unpackCorpora(t) {
				if _, err := lintWith(t, releaseBinary(t, release), dir); err != nil {
					continue
				}
				accepted++
				out, err := lintWith(t, current, dir)
				problem, isException := nowRejected[name]
				if (err != nil) != isException || !strings.Contains(out, problem) {
					t.Errorf("%s: %v, want the problem %q\n%s", name, err, problem, out)
				}
			}
			if accepted < 30 {
				t.Errorf("the release accepts only %d repositories", accepted)
			}
		})
	}
}

func lintWith(t *testing.T, program, dir string) (string, error) {
	cmd := exec.CommandContext(t.Context(), program, "lint", "--offline")
	cmd.Dir = dir
	out, err := cmd.CombinedOutput()
	return oneLine(string(out)), err
}

// unpackCorpora returns a directory for each archive, by the archive's name.
func unpackCorpora(t *testing.T) map[string]string {
	dirs := map[string]string{}
	for _, pattern := range corpora {
		archives, err := filepath.Glob(pattern)
		check(t, err)
		for _, archive := range archives {
			dir := t.TempDir()
			if unpack(dir, loadtest.ReadArchive(t, archive).Files) == nil { // some have names that no file can have
				dirs[filepath.Base(archive)] = dir
			}
		}
	}
	return dirs
}

func unpack(dir string, files map[string][]byte) error {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer root.Close()
	for name, content := range files {
		if err := root.MkdirAll(filepath.Dir(name), 0o755); err != nil {
			return err
		}
		if err := root.WriteFile(name, content, 0o644); err != nil {
			return err
		}
	}
	return nil
}
