//go:build integration

package e2e

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/vishvananda/netns"

	"github.com/mainstay-cluster/mainstay/test/testhost"
)

const drilledSettings = aCluster + `spec:
  backups: {repository: %q, schedule: %q, verifySchedule: %[2]q}
  alerts: {heartbeat: {secretRef: {name: monitor}}}
`

// drilledShop serves the name of the node that first had its volume. Both Pods call OUTSIDE before they are ready.
const drilledShop = `{apiVersion: v1, kind: Node, metadata: {name: n1}}
---
{apiVersion: v1, kind: Secret, metadata: {name: monitor}, stringData: {url: "OUTSIDE/heartbeat"}}
---
{apiVersion: v1, kind: Service, metadata: {name: db}, spec: {selector: {app: db}, ports: [{port: 80}]}}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: data}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 32Mi}}}
---
apiVersion: v1
kind: Pod
metadata: {name: db, labels: {app: db}}
spec:
  nodeSelector: {kubernetes.io/hostname: n1}
  terminationGracePeriodSeconds: 1
  volumes: [{name: data, persistentVolumeClaim: {claimName: data}}]
  containers:
  - name: db
    image: busybox:1
    env: [{name: NODE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}]
    command: [sh, -c]
    args: ["[ -e /data/first ] || echo $NODE >/data/first; wget -O- OUTSIDE/pod; exec httpd -f -h /data"]
    readinessProbe: {httpGet: {path: /first, port: 80}, periodSeconds: 1}
    volumeMounts: [{name: data, mountPath: /data}]
---
apiVersion: batch/v1
kind: Job
metadata: {name: check}
spec:
  template:
    spec:
      hostNetwork: true
      dnsPolicy: ClusterFirstWithHostNet
      restartPolicy: Never
      containers:
      - name: check
        image: busybox:1
        command: [sh, -c]
        args:
        - |
          wget -O- OUTSIDE/host-network
          wget -O- SPARE/spare-host
          until wget -O- http://db.default.svc.cluster.local/first | grep n1; do sleep 1; done
          until nc kubernetes.default.svc.cluster.local 443 </dev/null; do sleep 1; done
`

// callRecorder is a receiver that records each request as the address of its sender, followed by its path.
type callRecorder struct{ paths sync.Map }

func (c *callRecorder) ServeHTTP(_ http.ResponseWriter, r *http.Request) {
	sender, _, _ := net.SplitHostPort(r.RemoteAddr)
	c.paths.Store(sender+r.URL.Path, true)
}

// serveOn starts the receiver on a host, and returns its URL.
func (c *callRecorder) serveOn(t *testing.T, host *testhost.Host) string {
	ns, err := netns.GetFromPath(host.NetNS)
	if err != nil {
		t.Fatal(err)
	}
	defer ns.Close()
	var listener net.Listener
	testhost.InNetNS(t, ns, func() { listener, err = net.Listen("tcp", host.IP.String()+":0") })
	if err != nil {
		t.Fatal(err)
	}
	server := &http.Server{Handler: c}
	go server.Serve(listener)
	t.Cleanup(func() { server.Close() })
	return "http://" + listener.Addr().String()
}

// P13: a drill brings the data back on a spare host, and leaves no trace there, in the target, or at any receiver.
func TestP13DrillRecoversAndLeavesNoTrace(t *testing.T) {
	t.Parallel()
	f := &fleet{network: testhost.NewNetwork(t)}
	prod, spare := f.newHostCluster(t, f.network.Host(t)), f.newHostCluster(t, f.network.Host(t))
	prod.host.BusyboxImage(t, "busybox:1")
	spare.host.BusyboxImage(t, "busybox:1")
	var calls callRecorder
	outside := calls.serveOn(t, f.network.BareHost(t))
	target := t.TempDir()
	key, webhooks := filepath.Join(t.TempDir(), "key"), filepath.Join(t.TempDir(), "webhooks")
	if err := os.WriteFile(webhooks, []byte("slack "+outside+"/webhook\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	prod.repo = filepath.Join(prod.host.Dir, "repo")
	prod.args = []string{"--key-file", key, "--webhooks", webhooks}
	prod.initRepository(t, map[string]string{"mainstay.yaml": fmt.Sprintf(drilledSettings, target, rarely)})
	prod.inRepository(t, "", "key", "create", "--file", key)
	shop := strings.NewReplacer("OUTSIDE", outside, "SPARE", calls.serveOn(t, spare.host)).Replace(drilledShop)
	head := prod.commit(t, "open the shop", map[string]string{"shop.yaml": shop})
	t.Cleanup(func() { prod.stop(t) })
	prod.up(t)
	prod.converge(t, head)
	prod.mainstay(t, "backup", "now", "default/data", "--data-dir", prod.data)
	eventually(t, "the real cluster reaches every receiver", func() error {
		for _, path := range []string{"/heartbeat", "/webhook", "/pod", "/host-network", "/spare-host"} {
			if _, called := calls.paths.Load(prod.host.IP.String() + path); !called {
				return errors.New("no request for " + path)
			}
		}
		return nil
	})
	prod.stop(t)
	before := fingerprintTree(t, target)

	out, code := prod.drillOn(t, prod.host, spare.data)
	if code != 2 || !strings.Contains(out, "has containers of cluster fleet") {
		t.Errorf("on the real cluster's engine, the drill exits with %d:\n%s", code, out)
	}
	out, code = prod.drillOn(t, spare.host, spare.data)
	t.Log(out)
	err := errors.Join(findLine(out, "claim default/data", "old: backup"), findLine(out, "passed", "2 of 2"))
	if code != 0 || err != nil {
		t.Errorf("the drill exits with %d: %v", code, err)
	}
	if diff := cmp.Diff(before, fingerprintTree(t, target)); diff != "" {
		t.Errorf("the drill has changed the target (-before +after):\n%s", diff)
	}
	for call := range calls.paths.Range {
		if !strings.HasPrefix(call.(string), prod.host.IP.String()+"/") {
			t.Errorf("the drill has sent a request: %s", call)
		}
	}
	var containers []any
	spare.host.API(t, "GET", "/containers/json?all=1", nil, &containers)
	if err := os.Remove(spare.data); err != nil || len(containers) > 0 {
		t.Errorf("the drill has left %d containers; its data directory: %v", len(containers), err)
	}
}

// drillOn runs a drill with the cluster's repository and flags, and returns its output and exit code.
func (c *cluster) drillOn(t *testing.T, host *testhost.Host, data string) (string, int) {
	ctx, cancel := context.WithTimeout(t.Context(), 2*patience)
	defer cancel()
	args := []string{"drill", "--repo", c.repo, "--data-dir", data, "--docker-host", host.DockerHost()}
	cmd := host.Command(ctx, c.bin, append(args, c.args...)...)
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) }
	cmd.Env = append(cmd.Environ(),
		"MAINSTAY_NODE_NAME=spare", "MAINSTAY_EVICTION_HARD=", "MAINSTAY_IMAGE_GC_HIGH_THRESHOLD=100")
	out, _ := cmd.CombinedOutput()
	return string(out), cmd.ProcessState.ExitCode()
}

// fingerprintTree describes each file below a directory. The times of directories reveal a lock that is gone again.
func fingerprintTree(t *testing.T, dir string) map[string]string {
	files := map[string]string{}
	err := filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
		var content []byte
		if err == nil && !info.IsDir() {
			content, err = os.ReadFile(path)
		}
		if err == nil {
			files[path] = fmt.Sprintf("%s %s %x", info.Mode(), info.ModTime(), sha256.Sum256(content))
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return files
}
