//go:build integration

package e2e

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/mainstay-cluster/mainstay/test/testhost"
)

func TestP18DatabaseServesWhileItsAgentIsDown(t *testing.T) {
	t.Parallel()
	const address = "10.96.7.7"
	files := evictSoon()
	files["db.yaml"] = strings.Replace(statefulSet("hello:1.0", 1), "clusterIP: None", "clusterIP: "+address, 1)
	f := newFleet(t, 2, files)
	node := f.placementOf(t, "db-0").node
	away := f.nodes[slices.IndexFunc(f.nodes, func(m *fleetNode) bool { return m.name == node })]
	client := f.except(away)[0]
	request := []string{"curl", "-sS", "--noproxy", "*", "--max-time", "10", "http://" + address + ":8080/"}
	client.awaitOutput(t, request, "from db-0,")
	before := away.containers(t)

	away.kill(t)
	f.awaitMayStillRun(t, "db-0", away)
	f.awaitStatus(t, "start its agent")
	client.host.Run(t, request[0], request[1:]...)

	f.startAgent(t, away)
	f.awaitNode(t, away.name, "Ready")
	f.awaitReadyPods(t, 1)
	checkUntouched(t, before, away.containers(t))
}

func TestP15ReadOnlyVolumeIsReportedAndRepaired(t *testing.T) {
	t.Parallel()
	disk := testhost.NewDisk(t, 256<<20)
	files := defaultSettings()
	files["db.yaml"] = strings.Replace(statefulSet("hello:1.0", 1), "/data}", "/data, subPath: a}", 1)
	f := newServer(t, files)
	m := f.addNodeAt(t, filepath.Join(disk.Dir, "agent"))
	f.deploy(t, files)
	write := func(name string) error {
		file, err := os.Create(m.pathInPod(t, "db-0", "/data/"+name))
		if err != nil {
			return err
		}
		_, err = file.WriteString(name)
		return errors.Join(err, file.Sync(), file.Close())
	}
	if err := write("before"); err != nil {
		t.Fatal(err)
	}

	filler := filepath.Join(disk.Dir, "filler")
	eventually(t, "the volume is read-only", func() error {
		m.host.Run(t, "sh", "-c", `dd if=/dev/zero bs=1k >>"$0" || sync -f "$0"`, filler)
		if err := write("during"); !errors.Is(err, syscall.EROFS) {
			return errors.Join(errors.New("it is not"), err)
		}
		return nil
	})
	f.awaitStatus(t, "disk-db-0 is read-only")

	if err := os.Remove(filler); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the container runs again", func() error {
		out, err := f.try("get", "pod", "db-0", "-o", "json")
		if strings.Contains(out, `"restartCount": 1`) && strings.Contains(out, `"ready": true`) {
			return nil
		}
		return errors.Join(errors.New(out), err)
	})
	if got, err := os.ReadFile(m.pathInPod(t, "db-0", "/data/before")); string(got) != "before" {
		t.Errorf("the file from before holds %q (%v)", got, err)
	}
	if err := write("after"); err != nil {
		t.Errorf("after the repair: %v", err)
	}
}
