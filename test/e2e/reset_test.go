//go:build integration

package e2e

import (
	"fmt"
	"maps"
	"strings"
	"testing"
)

// appendingApp returns a claim and a Deployment whose Pods each add a line to a file on it, and print the file.
func appendingApp(claim, moreSpec string) map[string]string {
	const manifests = `
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: %[1]s}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 16Mi}}%[2]s}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: diary}
spec:
  selector: {matchLabels: {app: diary}}
  template:
    metadata: {labels: {app: diary}}
    spec:
      terminationGracePeriodSeconds: 0
      volumes: [{name: v, persistentVolumeClaim: {claimName: %[1]s}}]
      containers:
      - name: main
        image: busybox:1
        command: [sh, -c, "echo %[1]s >>/v/f; cat /v/f; exec sleep 600"]
        volumeMounts: [{name: v, mountPath: /v}]
`
	return map[string]string{"diary.yaml": fmt.Sprintf(manifests, claim, moreSpec)}
}

// P13: the data of a renamed claim survives a reset of the store, and a revert of the rename after that.
func TestResetKeepsPodsAndData(t *testing.T) {
	t.Parallel()
	c := newCluster(t, appendingApp("old", ""))
	c.host.BusyboxImage(t, "busybox:1")
	reads := func(commit, want string) {
		t.Helper()
		c.converge(t, commit)
		eventually(t, "the Pod reads "+want, func() error {
			got, err := c.try("logs", c.pods(t)[0].Name)
			if got = strings.Join(strings.Fields(got), " "); err == nil && got != want {
				err = fmt.Errorf("it reads %q", got)
			}
			return err
		})
	}
	c.up(t)
	reads(c.head(t), "old")
	volume := strings.Fields(strings.Split(c.mainstay(t, "get", "pv"), "\n")[1])[0]
	renamed := c.commit(t, "rename", appendingApp("new", ", volumeName: "+volume))
	reads(renamed, "old new")

	if _, err := c.try("reset", "--data-dir", c.data); err == nil || !strings.Contains(err.Error(), "in use") {
		t.Fatalf("reset while the server runs: %v", err)
	}
	var before map[string]container
	eventually(t, "the containers of the old Pod are gone", func() error {
		if before = c.containers(t); len(before) != 2 {
			return fmt.Errorf("got %v, want one sandbox and one container", before)
		}
		return nil
	})
	c.stop(t)
	c.mainstay(t, "reset", "--data-dir", c.data)
	c.up(t)
	reads(renamed, "old new")
	if after := c.containers(t); !maps.Equal(before, after) {
		t.Errorf("containers %v, want %v", after, before)
	}
	reads(c.commit(t, "revert", appendingApp("old", "")), "old new old")
}
