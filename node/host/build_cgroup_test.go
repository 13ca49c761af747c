package host

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"
)

func TestCgroupIsADelegatedScopeUnderSystemd(t *testing.T) {
	const systemdRun = `#!/bin/sh
while [ "$1" != /bin/sh ]; do echo "$1" >>"$0.log"; shift; done
"$@"
echo ended >>"$0.log"
`
	root := t.TempDir()
	err := os.CopyFS(root, fstest.MapFS{
		runtimeUnits:  {Mode: os.ModeDir},
		"systemd-run": {Mode: 0o755, Data: []byte(systemdRun)},
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", root+":"+os.Getenv("PATH"))
	logged := func(text string) bool {
		log, _ := os.ReadFile(filepath.Join(root, "systemd-run.log"))
		return strings.Contains(string(log), text+"\n")
	}
	path, remove, err := CreateCgroup(root, "build", CgroupLimits{Memory: 4096, IsLowPriority: true})
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		"--scope", "--unit=" + filepath.Base(path), "Delegate=yes", "MemoryMax=4096", "TasksMax=1024", "CPUWeight=10",
	} {
		if !logged(want) {
			t.Errorf("systemd-run did not get %s", want)
		}
	}
	if logged("ended") {
		t.Error("the scope has ended before the build")
	}
	remove()
	if !logged("ended") {
		t.Error("the scope outlives the build")
	}
}
