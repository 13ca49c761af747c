package gitsync_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/gitsync"
	"github.com/mainstay-cluster/mainstay/manifest/load"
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

func TestNewerHeadCancelsTheLoadOfTheActiveCommit(t *testing.T) {
	hangs := filepath.Join(t.TempDir(), "renderer")
	must(t, os.WriteFile(hangs, []byte("#!/bin/sh\necho >\"$0.started\"\nwhile read -r line; do :; done\n"), 0o700))
	must(t, exec.Command("mkfifo", hangs+".started").Run())
	t.Parallel() // as above
	r := newRepo(t)
	r.write("app/a.yaml", configMap("a", "1"))
	r.write("app/kustomization.yaml", "resources: [a.yaml]\ncommonLabels: {a: b}\n")
	active := r.commit("use a field that needs a child process")
	c := follow(t, storeForInputs(t), gitsync.Config{Repo: r.dir})
	c.awaitActive(active)
	c.stop()

	c = follow(t, c.store, gitsync.Config{Repo: r.dir, Loader: &load.Loader{Program: hangs}})
	_, err := os.ReadFile(hangs + ".started") // blocks until the renderer runs
	must(t, err)
	r.write("app/kustomization.yaml", "resources: [a.yaml]\n")
	c.awaitActive(r.commit("remove it"))
}
