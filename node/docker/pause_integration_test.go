//go:build integration

package docker

import (
	"testing"

	"github.com/docker/docker/api/types/container"

	"github.com/mainstay-cluster/mainstay/node/docker/engine"
)

func TestPauseReapsOrphansAndExitsOnSIGTERM(t *testing.T) {
	f := sharedFixture(t)
	p := pod("orphans", "sleep", "600")
	share := true
	p.Spec.ShareProcessNamespace = &share
	c := f.run(t, p)
	// A shell that leaves a child behind: the child's new parent is the sandbox.
	countZombies := []string{"sh", "-c", `orphan=$(sleep 0.05 >/dev/null & echo $!)
		for i in $(seq 1200); do [ -e /proc/$orphan ] || break; sleep 0.1; done
		ps -o stat,comm | grep -c ^Z`}
	if code, out, err := f.Exec(t.Context(), c.ID, countZombies); err != nil || string(out) != "0\n" {
		t.Errorf("zombies: %q (exit code %d, %v)", out, code, err)
	}
	sandbox := f.listedPod(t, f.Runtime, p).Sandbox
	// `docker stop` would send another signal: this sandbox must outlast the containers that share its processes.
	f.host.API(t, "POST", "/containers/"+sandbox.ID+"/kill?signal=TERM", nil, nil)
	var exit struct{ StatusCode int }
	f.host.API(t, "POST", "/containers/"+sandbox.ID+"/wait", nil, &exit)
	if exit.StatusCode != 0 {
		t.Errorf("the sandbox exited with %d on SIGTERM", exit.StatusCode)
	}
	f.host.API(t, "DELETE", "/containers/"+c.ID+"?force=1", nil, nil)
	if again := f.listedPod(t, f.Runtime, p).Sandbox; again.Running {
		t.Errorf("the stopped sandbox is reported as running: %+v", again)
	}
}

func TestCleanupRemovesThePauseImageUnlessItIsInUse(t *testing.T) {
	f := newFixture(t)
	present := func() bool {
		_, err := f.engine.InspectImage(t.Context(), f.pause.Name)
		return err == nil
	}
	check(t, f.pause.Load(t.Context()))
	config := &container.Config{Image: f.pause.Name, Labels: map[string]string{engine.LabelCluster: "other"}}
	neighbour, err := f.startBare(t.Context(), "neighbour", config, &container.HostConfig{})
	check(t, err)
	check(t, f.Cleanup(t.Context()))
	if !present() {
		t.Error("the image of another cluster's sandbox is gone")
	}
	f.host.API(t, "DELETE", "/containers/"+neighbour+"?force=1", nil, nil)
	check(t, f.Cleanup(t.Context()))
	if present() {
		t.Error("the image is still there")
	}
}
