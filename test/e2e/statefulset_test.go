//go:build integration

package e2e

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// statefulSet returns a StatefulSet whose Pods find each other by name and have a volume each.
func statefulSet(image string, replicas int) string {
	const mount = "        volumeMounts: [{name: disk, mountPath: /data}]\n"
	text := strings.Replace(deployment("db", image, replicas), "kind: Deployment", "kind: StatefulSet", 1)
	return strings.Replace(text, "        ports:\n", mount+"        ports:\n", 1) + `  serviceName: db
  volumeClaimTemplates:
  - metadata: {name: disk}
    spec:
      accessModes: [ReadWriteOnce]
      resources: {requests: {storage: 16Mi}}
---
apiVersion: v1
kind: Service
metadata: {name: db}
spec:
  clusterIP: None
  selector: {app: db}
  ports: [{port: 8080}]
`
}

// pathInPod returns the path on the host of a file in the app container of a Pod.
func (c *cluster) pathInPod(t *testing.T, pod, path string) string {
	t.Helper()
	for name, found := range c.containers(t) {
		if strings.HasPrefix(name, "ms_app_"+pod+"_") {
			return filepath.Join("/proc", fmt.Sprint(found.Pid), "root", path)
		}
	}
	t.Fatalf("no app container of %s among %v", pod, c.containers(t))
	return ""
}

func (c *cluster) checkPods(t *testing.T, want ...string) {
	t.Helper()
	var got []string
	for _, p := range c.pods(t) {
		got = append(got, p.Name+" "+p.Image)
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("Pods (-want +got):\n%s", diff)
	}
}

func TestStatefulSetPodsKeepNamesAndData(t *testing.T) {
	t.Parallel()
	c := newCluster(t, map[string]string{"db.yaml": statefulSet("hello:1.0", 2)})
	c.up(t)
	c.converge(t, c.head(t))
	c.checkPods(t, "db-0 hello:1.0", "db-1 hello:1.0")
	c.findEachOther(t)
	note := "only db-1 knows this"
	if err := os.WriteFile(c.pathInPod(t, "db-1", "/data/note"), []byte(note), 0o644); err != nil {
		t.Fatal(err)
	}
	hasNote := func(after string) {
		t.Helper()
		if got, err := os.ReadFile(c.pathInPod(t, "db-1", "/data/note")); string(got) != note {
			t.Errorf("after %s the file of db-1 holds %q (%v)", after, got, err)
		}
	}

	c.converge(t, c.commit(t, "version 2", map[string]string{"db.yaml": statefulSet("hello:2.0", 2)}))
	c.checkPods(t, "db-0 hello:2.0", "db-1 hello:2.0")
	hasNote("an update")

	c.converge(t, c.commit(t, "one member", map[string]string{"db.yaml": statefulSet("hello:2.0", 1)}))
	c.checkPods(t, "db-0 hello:2.0")
	c.converge(t, c.commit(t, "two members", map[string]string{"db.yaml": statefulSet("hello:2.0", 2)}))
	hasNote("scaling down and up")
	c.kubectl(t, "rollout", "status", "statefulset/db", "--timeout="+patience.String())
	if out := c.kubectl(t, "rollout", "history", "statefulset/db"); !strings.Contains(out, "\n2 ") {
		t.Errorf("kubectl does not show the second revision:\n%s", out)
	}

	before := c.containers(t)
	c.kill(t)
	c.up(t)
	c.awaitReadyPods(t, 2)
	if diff := cmp.Diff(before, c.containers(t)); diff != "" {
		t.Errorf("P5: killing Mainstay touched containers:\n%s", diff)
	}
}

// findEachOther waits until db-0 reaches db-1 by name. DNS may lag behind the readiness of a Pod.
func (c *cluster) findEachOther(t *testing.T) {
	t.Helper()
	get, err := os.ReadFile(binary(t, "github.com/mainstay-cluster/mainstay/test/e2e/get"))
	if err != nil {
		t.Fatal(err)
	}
	writeProgram(t, c.pathInPod(t, "db-0", "/get"), get)
	pid := strings.Split(c.pathInPod(t, "db-0", "/"), "/")[2]
	for _, name := range []string{"db-1.db", "db-1.db.default.svc.cluster.local"} {
		c.awaitOutput(t, []string{"nsenter", "-t", pid, "-m", "-n", "/get", "http://" + name + ":8080/"}, "from db-1,")
	}
}

// While a node is cut off, its member may still run, and must not run twice. Only Git can say that the machine is off.
func TestStatefulSetPodOnLostNodeWaitsForOutOfServiceTaint(t *testing.T) {
	t.Parallel()
	f := newFleet(t, 3, map[string]string{
		"mainstay.yaml": aCluster + "spec: {evictAfter: 5s}\n",
		"db.yaml":       strings.Replace(deployment("db", "hello:1.0", 3), "Deployment", "StatefulSet", 1),
	})
	before := f.placementOf(t, "db-0")
	lost := f.nodes[slices.IndexFunc(f.nodes, func(m *fleetNode) bool { return m.name == before.node })]
	plugIn := f.unplug(t, lost)
	f.awaitMayStillRun(t, "db-0", lost)
	if now := f.placementOf(t, "db-0"); now != before {
		t.Fatalf("db-0 was %+v and is %+v, although it may still run", before, now)
	}

	const gone = "apiVersion: v1\nkind: Node\nmetadata: {name: %s}\n" +
		"spec: {taints: [{key: node.kubernetes.io/out-of-service, effect: NoExecute}]}\n"
	f.converge(t, f.commit(t, "the machine is off", map[string]string{"node.yaml": fmt.Sprintf(gone, lost.name)}))
	if now := f.placementOf(t, "db-0"); now.uid == before.uid || now.node == before.node {
		t.Errorf("db-0 is still %+v", now)
	}

	f.commit(t, "the machine is back", map[string]string{"node.yaml": ""})
	plugIn()
	f.awaitNode(t, lost.name, "Ready")
	eventually(t, "the old db-0 is gone from "+lost.name, func() error {
		for name := range lost.containers(t) {
			if strings.Contains(name, "_db-0_") {
				return errors.New(name + " still runs")
			}
		}
		return nil
	})
}

// awaitMayStillRun waits until a Pod's condition, and `mainstay status`, say that it may still run on a lost node.
func (f *fleet) awaitMayStillRun(t *testing.T, pod string, lost *fleetNode) {
	t.Helper()
	message := f.awaitCondition(t, "pod", pod, "MayStillRun").Message
	start, _, found := strings.Cut(message, " "+lost.name)
	if !found {
		t.Fatalf("the condition does not name %s: %s", lost.name, message)
	}
	f.awaitStatus(t, regexp.QuoteMeta(start+" "+lost.name))
}

// placement describes where a Pod runs.
type placement struct{ uid, node string }

func (f *fleet) placementOf(t *testing.T, name string) placement {
	t.Helper()
	var pod struct {
		Metadata struct{ UID string }
		Spec     struct{ NodeName string }
	}
	if err := json.Unmarshal([]byte(f.mainstay(t, "get", "pod", name, "-o", "json")), &pod); err != nil {
		t.Fatal(err)
	}
	return placement{pod.Metadata.UID, pod.Spec.NodeName}
}
