//go:build integration && readers

package e2e

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

var readersDir = flag.String("readers", "", "the directory that hack/build-readers.sh has filled")

// reader returns the path of a program or a published manifest of another project.
func reader(t testing.TB, name string) string {
	t.Helper()
	path := filepath.Join(*readersDir, name)
	if _, err := os.Stat(path); err != nil || *readersDir == "" {
		t.Fatalf("%s is missing: run `make readers-test`", name)
	}
	return path
}

// readerObjects is what the third-party clients (readers) find besides the Deployment web and its Ingress.
const readerObjects = `apiVersion: v1
kind: Pod
metadata: {name: shell}
spec:
  terminationGracePeriodSeconds: 1
  containers:
  - name: main
    image: busybox:1.0
    command: [sh, -c, "echo the shell is up; sleep 86400"]
    envFrom: [{secretRef: {name: login}}]
---
apiVersion: v1
kind: Secret
metadata: {name: login}
stringData: {password: hunter2}
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata: {name: web}
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: web}
  minReplicas: 2
  maxReplicas: 2
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: widgets.example.com}
spec:
  group: example.com
  scope: Namespaced
  names: {plural: widgets, kind: Widget}
  versions:
  - name: v1
    served: true
    storage: true
    additionalPrinterColumns: [{name: Colour, type: string, jsonPath: .spec.colour}]
    schema:
      openAPIV3Schema:
        type: object
        properties:
          spec: {type: object, properties: {colour: {type: string, description: What it looks like.}}}
---
apiVersion: example.com/v1
kind: Widget
metadata: {name: small}
spec: {colour: teal}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: ada}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: cluster-admin}
subjects: [{kind: User, name: ada}]
`

// readFleet is a fleet with a user who may read everything and open shells.
type readFleet struct {
	*fleet
	kubeconfig string // the user's
}

// TestReaders runs other projects' programs, as they are published, against a server and two nodes.
func TestReaders(t *testing.T) {
	f := newReadFleet(t)
	t.Run("kubectl", f.newestKubectl)
	t.Run("controller-runtime", f.controllerRuntime)
	t.Run("stern", f.stern)
	t.Run("k9s", f.k9s)
	t.Run("kube-state-metrics", f.kubeStateMetrics)
	t.Run("prometheus", f.prometheus)
}

func newReadFleet(t *testing.T) readFleet {
	f := readFleet{fleet: newServer(t, map[string]string{"mainstay.yaml": aCluster})}
	for range 2 {
		f.addNode(t).host.BusyboxImage(t, "busybox:1.0")
	}
	f.deploy(t, map[string]string{
		"web.yaml":     scaledWeb("hello:1.0"),
		"outside.yaml": ingressFor("web", "web.example.com"),
		"read.yaml":    readerObjects,
	})
	f.kubeconfig = filepath.Join(f.host.Dir, "ada")
	config := f.mainstay(t, "user", "create", "ada", "--data-dir", f.data)
	if err := os.WriteFile(f.kubeconfig, []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	return f
}

// scaledWeb returns the Deployment web, whose replicas the autoscaler sets.
func scaledWeb(image string) string {
	return strings.Replace(deployment("web", image, 2), "  replicas: 2\n", "", 1) +
		"        resources: {requests: {cpu: 10m}}\n"
}

// environment returns the variables for a program that the user runs.
func (f readFleet) environment() []string {
	return []string{"KUBECONFIG=" + f.kubeconfig, "HOME=" + f.host.Dir, "PATH=" + *readersDir + ":" + os.Getenv("PATH")}
}

// start runs a reader until the test ends. It returns a function that reads all its output so far.
func (f readFleet) start(t *testing.T, program string, args ...string) (output func() string) {
	t.Helper()
	log, err := os.Create(filepath.Join(t.TempDir(), "output"))
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	cmd := f.host.Command(t.Context(), reader(t, program), args...)
	cmd.Env = f.environment()
	cmd.Stdout, cmd.Stderr = log, log
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() }) // it has been killed
	return func() string {
		text, _ := os.ReadFile(log.Name())
		return string(text)
	}
}

// await waits until a text contains all the wanted strings.
func (f readFleet) await(t *testing.T, text func() string, wanted ...string) {
	t.Helper()
	eventually(t, fmt.Sprintf("%q appears", wanted), func() error { return contains(text(), wanted...) })
}

func contains(text string, wanted ...string) error {
	for _, want := range wanted {
		if !strings.Contains(text, want) {
			return fmt.Errorf("no %q in\n%s", want, tail([]byte(text), 12<<10))
		}
	}
	return nil
}

// assertNoClientErrors fails the test if client-go has logged that it could not read something.
func assertNoClientErrors(t *testing.T, log string) {
	t.Helper()
	for line := range strings.Lines(log) {
		for _, complaint := range []string{"failed to list", "failed to watch", "unhandled error", "watch ended with"} {
			if strings.Contains(strings.ToLower(line), complaint) {
				t.Error(line)
			}
		}
	}
}

func (f readFleet) newestKubectl(t *testing.T) {
	next := filepath.Join(f.host.Dir, "next.yaml")
	if err := os.WriteFile(next, []byte(scaledWeb("hello:2.0")), 0o644); err != nil {
		t.Fatal(err)
	}
	for _, tc := range []struct{ command, want string }{
		{"get all,ing,ep,leases,widgets -A", "teal"},
		{"describe deploy,hpa,svc,ing web", "NewReplicaSet:"},
		{"describe node n1", "RenewTime:"},
		{"explain widget.spec.colour", "What it looks like."},
		{"events -A", "Scheduled"},
		{"cluster-info dump", "the shell is up"},
		{"rollout status deploy/web", "successfully rolled out"},
		{"wait pod shell --for=condition=Ready", "condition met"},
		{"top pods", "shell"},
		{"top nodes", "n2"},
		{"auth whoami", "ada"},
		{"auth can-i create pods --subresource=exec", "yes"},
		{"logs shell", "the shell is up"},
		{"exec shell -- hostname", "shell"},
		{"cp shell:etc/passwd " + f.host.Dir + "/copy && cat " + f.host.Dir + "/copy", "root:x:0"},
		{"diff -f " + next, "+      - image: hello:2.0"},
		{"apply --server-side --dry-run=server -f " + next, "server dry run"},
		{"delete pod shell", "Git"},
	} {
		f.await(t, func() string {
			cmd := f.host.Command(t.Context(), "sh", "-c", "kubectl "+tc.command)
			cmd.Env = f.environment()
			out, _ := cmd.CombinedOutput() // diff and delete fail
			return string(out)
		}, tc.want)
	}
	f.await(t, f.start(t, "kubectl", "port-forward", "svc/web", "8000:80"), "Forwarding from")
	if got := f.host.Run(t, "busybox", "wget", "-qO-", "http://127.0.0.1:8000/"); !strings.Contains(got, "from web-") {
		t.Errorf("the forwarded port responds with %q", got)
	}
}

func (f readFleet) controllerRuntime(t *testing.T) {
	output := f.start(t, "cache")
	f.await(t, output, "synced", "added typed Pod default/shell", "added unstructured Widget default/small")
	const settings = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: settings}\n"
	for _, step := range []struct{ content, event string }{
		{settings, "added"},
		{settings + "data: {a: b}\n", "updated"},
		{"", "deleted"},
	} {
		f.commit(t, step.event, map[string]string{"settings.yaml": step.content})
		for _, form := range []string{"typed", "metadata"} {
			f.await(t, output, step.event+" "+form+" ConfigMap default/settings")
		}
	}
	f.await(t, output, "updated typed Lease kube-node-lease/n1")
	assertNoClientErrors(t, output())
	_, synced, _ := strings.Cut(output(), "synced ")
	t.Log("synced", strings.Fields(synced)[0], "kinds")
}

func (f readFleet) stern(t *testing.T) {
	output := f.start(t, "stern", "deploy/web", "--color=never")
	followed := func() {
		t.Helper()
		for _, p := range f.pods(t, "-l", "app=web") {
			if !p.Deleted {
				f.await(t, output, p.Name+" app ")
			}
		}
	}
	followed()
	f.converge(t, f.commit(t, "new Pods", map[string]string{"web.yaml": scaledWeb("hello:2.0")}))
	followed()
	f.await(t, output, "- web-") // an old Pod has gone
	assertNoClientErrors(t, output())
}

// decode parses JSON, and fails the test if it cannot.
func decode[T any](t *testing.T, text string) (v T) {
	t.Helper()
	if err := json.Unmarshal([]byte(text), &v); err != nil {
		t.Fatalf("%v in %s", err, text)
	}
	return v
}
