package gitsync_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/gitsync"
	"github.com/mainstay-cluster/mainstay/gitsync/load"
)

func TestSlowLoadIsReportedAndCancelledByNewerHead(t *testing.T) {
	hangs := filepath.Join(t.TempDir(), "renderer")
	if err := os.WriteFile(hangs, []byte("#!/bin/sh\nwhile read -r line; do :; done\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	t.Parallel() // only now, because a process that another test starts would keep the file busy
	r := newRepo(t)
	r.write("app/a.yaml", configMap("a", "1"))
	r.write("app/kustomization.yaml", "resources: [a.yaml]\ncommonLabels: {a: b}\n")
	slow := r.commit("use a field that needs a child process")
	c := follow(t, storeForInputs(t), gitsync.Config{Repo: r.dir, Loader: &load.Loader{Program: hangs}})
	reason := status(c.awaitWaiting(slow)).Waiting.String()
	if !strings.Contains(reason, "rendering") {
		t.Errorf("the commit is %s", reason)
	}
	r.write("app/kustomization.yaml", "resources: [a.yaml]\n")
	got := status(c.awaitActive(r.commit("remove it")))
	if got.Waiting != nil || got.Error != "" {
		t.Errorf("status = %+v", got)
	}
}
