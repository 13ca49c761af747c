package cli

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/apiserver"
	"github.com/mainstay-cluster/mainstay/apiserver/agentproxy"
	"github.com/mainstay-cluster/mainstay/cli/clitest"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/usage"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

const shopManifests = `{apiVersion: v1, kind: Namespace, metadata: {name: shop}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web, namespace: shop}
spec:
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec: {containers: [{name: web, image: "web:1"}]}
---
apiVersion: v1
kind: Service
metadata: {name: web, namespace: shop}
spec: {type: NodePort, selector: {app: web}, ports: [{port: 80, targetPort: 8080, nodePort: 30080}]}
---
{apiVersion: v1, kind: ConfigMap, metadata: {name: settings, namespace: shop}}
`

// startShop commits files, and serves their objects with the Pod shop/web-1 and the standalone Pod shop/solo.
func startShop(t *testing.T, files map[string]string) *testCluster {
	repository(t, files)
	head, node, table := currentCommit().String(), clitest.Node("n1"), &usage.Table{}
	cluster := clitest.ClusterAt(head, head[:12])
	cluster.Status.Level = object.Level
	node.Annotations = map[string]string{agentproxy.AddressAnnotation: "n1:7444"}
	c := startWith(t, func(cfg *apiserver.Config) { cfg.Usage = table },
		cluster, clitest.Revision(head, 1, object.RevisionConverged), node, clitest.ReadyPod("shop", "solo"))
	c.logLines = "a line\n"
	for _, obj := range loadFiles(t, files) {
		statetest.Put(t, c.store, obj.DeepCopyObject().(object.Object))
	}
	d, _ := state.Get[*appsv1.Deployment](c.store.View(), state.Key{Namespace: "shop", Name: "web"})
	pod := clitest.Owned(clitest.ReadyPod("shop", "web-1"), "Deployment", "apps/v1", "web", string(d.UID))
	pod.Labels = d.Spec.Template.Labels
	event := clitest.Event("e", "web", corev1.EventTypeWarning, time.Minute)
	event.Namespace, event.Message = "shop", "an event"
	event.InvolvedObject.Kind, event.InvolvedObject.Namespace = "Deployment", "shop"
	statetest.Put(t, c.store, pod, event)
	pod, _ = state.Get[*corev1.Pod](c.store.View(), state.KeyOf(pod))
	used := usage.Pod{UID: string(pod.UID), Containers: []usage.Container{{Name: "web"}}}
	table.Put(&usage.Report{Node: "n1", Pods: []usage.Pod{used}})
	return c
}

func TestEveryCommandTakesEveryNameOfAWorkload(t *testing.T) {
	for form, files := range map[string]map[string]string{
		"manifests": {"shop.yaml": shopManifests},
		"Compose":   {"shop/compose.yaml": "services:\n  web:\n    image: web:1\n    restart: always\n"},
	} {
		t.Run(form, func(t *testing.T) {
			t.Setenv("MAINSTAY_KUBECONFIG", startShop(t, files).kubeconfig)
			for _, name := range []string{"web", "shop/web", "deploy/web", "deployment.apps/web"} {
				for line, want := range map[string]string{
					"ps NAME":                  "running",
					"describe NAME":            "web:1",
					"logs NAME":                "a line",
					"top NAME":                 "web",
					"events --for NAME":        "an event",
					"history NAME":             "created in",
					"blame NAME":               "Ada",
					"exec NAME sh":             "pods/exec", // ada is only a viewer
					"port-forward NAME 0:80":   "pods/portforward",
					"restart NAME":             "Changed 1 file",
					"set image NAME web=web:2": "Changed 1 file",
				} {
					got := run(t, strings.Fields(strings.Replace(line, "NAME", name, 1))...)
					isSession := strings.HasPrefix(want, "pods/")
					if !strings.Contains(got.out+got.err, want) || got.code != 0 && !isSession {
						t.Errorf("%s, with %s: got %+v, want %q", line, name, got, want)
					}
					for file, text := range files {
						writeFile(t, file, text)
					}
				}
			}
		})
	}
}

func TestBareNamesOfOtherObjects(t *testing.T) {
	twin := strings.ReplaceAll(strings.Replace(shopManifests, "30080", "30081", 1), "shop", "blog")
	c := startShop(t, map[string]string{"shop.yaml": shopManifests})
	checkOutputs(t, c.run, map[string]string{
		"logs solo":         "a line",
		"logs shop":         "solo/web: a line",
		"top web-1":         "web-1 0m",
		"describe n1":       "Name: n1",
		"describe settings": "Name: settings",
		"blame settings":    "Ada",
		"get web":           "UP-TO-DATE",
		"get shop/settings": "settings 0",
	})
	c.check(t, map[string]outcome{
		"get deploy web":       {code: 1, err: "did you mean -n shop?"}, // as in kubectl
		"logs web -n default":  {code: 1, err: "not found"},
		"restart settings":     {code: 2, err: "a ConfigMap has no Pods to restart"},
		"port-forward shop 80": {code: 2, err: "as shop/NAME"},
	})
	statetest.Put(t, c.store, loadFiles(t, map[string]string{"blog.yaml": twin})...)
	c.check(t, map[string]outcome{
		"logs web":      {code: 2, err: "specify deployment/web -n blog or deployment/web -n shop"},
		"logs shop/web": {out: "a line\n"},
	})
}

func TestPsOfManifestsListsAllThatRuns(t *testing.T) {
	c := startShop(t, map[string]string{"shop.yaml": shopManifests})
	wantParts(t, words(c.run(t, "ps").out), "NAMESPACE WORKLOAD", "shop solo running", "shop web running", "30080")
}

func TestDataDirFindsTheClusterAsKubeconfigDoes(t *testing.T) {
	c := startShop(t, map[string]string{"shop.yaml": shopManifests})
	wantParts(t, run(t, "ps", "--data-dir", filepath.Dir(c.kubeconfig)).out, "solo")
	t.Setenv("KUBECONFIG", c.kubeconfig)
	wantParts(t, run(t, "ps", "--data-dir", t.TempDir()).err, "not found")
}

func TestNamesThatGitDoesNotDeclareGetAHint(t *testing.T) {
	t.Setenv("MAINSTAY_KUBECONFIG", startShop(t, map[string]string{"shop.yaml": shopManifests}).kubeconfig)
	for line, want := range map[string]string{
		"history web-1":      "pod/web-1 in namespace shop",
		"history shop/web-1": "pod/web-1 in namespace shop",
		"blame pod/web-1":    "pod/web-1 in namespace shop",
		"restart web-1":      "For a Pod, name its workload",
		"node drain s2":      "the cluster has no node s2",
		"top pods":           "-A shows all",
	} {
		wantParts(t, run(t, strings.Fields(line)...).err, want)
	}
	if got := run(t, "node", "drain", "n1"); strings.Contains(got.err, "Warning") {
		t.Errorf("a node that exists: %+v", got)
	}
}
