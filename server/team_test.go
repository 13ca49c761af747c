package server

import (
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/mainstay-cluster/mainstay/node/link"
	"github.com/mainstay-cluster/mainstay/node/runtime"
	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/server/join"
	"github.com/mainstay-cluster/mainstay/server/users"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

const shellManifest = `apiVersion: v1
kind: Pod
metadata: {name: shell}
spec:
  containers: [{name: app, image: "hello:1.0", stdin: true, command: [sh, -c, "echo started; sleep 100000"]}]
`

const editorBinding = `apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: %[1]s}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: edit}
subjects: [{kind: User, name: %[1]s}]
`

// The parts share a cluster, because three servers take a while to start.
func TestPeopleAndProgramsUseEveryServer(t *testing.T) {
	files := programs(map[string]string{"viewer": "view"})
	files["shell.yaml"] = shellManifest
	for _, name := range []string{"ada", "bob", "grace"} {
		files[name+".yaml"] = fmt.Sprintf(editorBinding, name)
	}
	c := newTrio(t, files)
	leader := c.leader(t)
	m := newMachine(t, "n1")
	m.host = c.sites[leader].host
	m.agent(t, c.servers[leader], c.sites[leader].token(t, join.Wanted{Role: object.RoleAgent}))
	for _, s := range c.servers {
		until(t, s, "the Pods run", converged(2))
	}
	t.Run("streams end with the rights of their user", func(t *testing.T) { testStreamsEnd(t, c) })
	t.Run("programs outlive the leader", func(t *testing.T) { testProgramsOutliveTheLeader(t, c) })
}

// guest is a person with a stream of every kind on every server.
type guest struct {
	name    string
	config  *rest.Config
	streams map[string]stream
	pages   []func() *http.Response // a session of the web page on each server
}

func (c *trio) newGuest(t *testing.T, name string) guest {
	t.Helper()
	user, err := c.sites[0].admin().CreateUser(t.Context(), users.Wanted{Name: name, TTL: time.Hour}, "")
	must(t, err)
	g := guest{name: name, streams: map[string]stream{}}
	g.config, err = clientcmd.RESTConfigFromKubeConfig(user.Kubeconfig)
	must(t, err)
	for _, s := range c.sites {
		v := visit{t: t, config: g.config, at: s.at}
		for kind, open := range v.openAll() {
			g.streams[kind+" through "+s.name] = open
		}
		g.pages = append(g.pages, v.signIn())
	}
	g.isServed(t)
	return g
}

// isServed checks that all streams work.
func (g guest) isServed(t *testing.T) {
	t.Helper()
	for name, s := range g.streams {
		if err := s.check(); err != nil {
			t.Fatalf("%s, %s: %v", g.name, name, err)
		}
	}
}

// isShutOut checks that all streams end, and that every server answers new requests with code.
func (g guest) isShutOut(t *testing.T, c *trio, code int) {
	t.Helper()
	late := time.After(hung)
	for name, s := range g.streams {
		select {
		case err := <-s.ended:
			// The SPDY client of exec and attach cannot tell a closed connection from an exit with code 0.
			if err == nil && s.echo != nil && !strings.Contains(name, "SPDY") {
				t.Errorf("%s, %s: the client takes the end for a success", g.name, name)
			}
		case <-late:
			t.Fatalf("%s, %s: it goes on", g.name, name)
		}
	}
	for i, s := range c.servers {
		readAs(t, g.config, s, "", code)
		if resp := g.pages[i](); resp.StatusCode != code {
			t.Errorf("%s, the page of %s: %s, want %d", g.name, s.peers.ID, resp.Status, code)
		}
	}
}

func testStreamsEnd(t *testing.T, c *trio) {
	ada, bob, grace := c.newGuest(t, "ada"), c.newGuest(t, "bob"), c.newGuest(t, "grace")
	_, others := c.followers(t)
	_, err := c.sites[others[0]].admin().RevokeUser(t.Context(), "ada")
	must(t, err)
	ada.isShutOut(t, c, http.StatusUnauthorized)
	bob.isServed(t)

	c.sites[0].commit(t, map[string]string{"bob.yaml": "# removed\n"})
	bob.isShutOut(t, c, http.StatusForbidden)
	grace.isServed(t)
}

// apiEndpoints reports whether KUBERNETES_SERVICE_HOST leads to exactly these addresses.
func apiEndpoints(want map[int]string) func(state.Reader) bool {
	return func(r state.Reader) bool {
		var got []string
		for slice := range state.ListBy(r, tables.SlicesByService, "default/kubernetes") {
			for _, e := range slice.Endpoints {
				got = append(got, fmt.Sprint(e.Addresses[0], ":", *portOf(slice)))
			}
		}
		slices.Sort(got)
		return slices.Equal(got, slices.Sorted(maps.Values(want)))
	}
}

func testProgramsOutliveTheLeader(t *testing.T, c *trio) {
	endpoints := map[int]string{}
	accepted := func(p program) {
		t.Helper()
		for i := range endpoints {
			p.url = "https://" + c.sites[i].at
			p.wants(t, shellPod, nil, http.StatusOK, `"name":"shell"`)
		}
	}
	for i, s := range c.servers {
		endpoints[i] = c.sites[i].at
		must(t, s.members.ServePodsAt(t.Context(), endpoints[i])) // servers on loopback have none by themselves
	}
	old, others := c.followers(t)
	site, alive := c.sites[others[0]], c.servers[others[0]]
	until(t, alive, "Pods are sent to all servers", apiEndpoints(endpoints))
	first := site.programIn(t, alive, "viewer")
	accepted(first)

	c.stop(t, old)
	delete(endpoints, old)
	until(t, alive, "Pods are not sent to the stopped server", apiEndpoints(endpoints))
	accepted(first)

	must(t, alive.trust.Rotate(t.Context())) // makes every token due
	labelled := strings.Replace(shellManifest, "{name: shell}", "{name: shell, labels: {a: b}}", 1)
	site.commit(t, map[string]string{"shell.yaml": labelled}) // ends the node's long poll
	pod, _ := state.Get[*corev1.Pod](alive.store.View(), state.Key{Namespace: "default", Name: "viewer"})
	eventually(t, "the tokens are not renewed", func() bool {
		files := site.host.Files(pod.UID, runtime.AccountVolume)
		return files["ca.crt"] != first.files["ca.crt"] && files["token"] != first.files["token"] &&
			site.host.Files(pod.UID, "vault")["token"] != first.vault
	})
	accepted(site.programIn(t, alive, "viewer"))

	c.start(t, old)
	endpoints[old] = c.sites[old].at
	must(t, c.servers[old].members.ServePodsAt(t.Context(), endpoints[old]))
	until(t, alive, "Pods are sent to the server that is back", apiEndpoints(endpoints))
}

func TestANodeGetsNoTokenOfAnotherNodesPod(t *testing.T) {
	_, running, pod, n2 := twoNodeCluster(t)
	client := link.New([]string{running.reachable}, n2.ToServers)
	refs := []link.PodRef{{Namespace: pod.Namespace, Name: pod.Name, UID: pod.UID}}
	if _, err := client.Tokens(t.Context(), link.TokensRequest{Node: "n1", Pods: refs}); !apierrors.IsForbidden(err) {
		t.Errorf("in the name of n1: %v, want forbidden", err)
	}
	answer, err := client.Tokens(t.Context(), link.TokensRequest{Node: "n2", Pods: refs})
	must(t, err)
	if got := answer.Pods[0]; got.Refused == "" || got.Mounted != "" || len(got.Projected) > 0 {
		t.Errorf("in its own name: %+v, want a refusal", got)
	}
}

const privatePods = `apiVersion: v1
kind: Secret
metadata: {name: registry}
type: kubernetes.io/dockerconfigjson
stringData: {.dockerconfigjson: '{"auths":{}}'}
---
{apiVersion: v1, kind: ServiceAccount, metadata: {name: puller}, imagePullSecrets: [{name: registry}]}
---
apiVersion: v1
kind: Pod
metadata: {name: first}
spec: {serviceAccountName: puller, containers: [{name: app, image: "private:1"}]}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: second}
spec:
  selector: {matchLabels: {app: second}}
  template:
    metadata: {labels: {app: second}}
    spec: {serviceAccountName: puller, containers: [{name: app, image: "private:2"}]}
---
apiVersion: v1
kind: Pod
metadata: {name: waiting}
spec: {containers: [{name: app, image: "private:3"}]}
`

func TestImagesArePulledWithTheSecretsOfTheAccount(t *testing.T) {
	s := newSite(t, map[string]string{"pods.yaml": privatePods})
	for _, image := range []string{"private:1", "private:2", "private:3"} {
		s.host.SetPrivate(image, "registry")
	}
	running, _ := s.start(t)
	until(t, running, "only the Pods whose account has the Secret run", func(r state.Reader) bool {
		waiting, ok := state.Get[*corev1.Pod](r, state.Key{Namespace: "default", Name: "waiting"})
		return ok && readyCount(r) == 2 && strings.Contains(fmt.Sprint(waiting.Status), "unauthorized")
	})
	const account = "{apiVersion: v1, kind: ServiceAccount, metadata: {name: default}, " +
		"imagePullSecrets: [{name: registry}]}"
	s.commit(t, map[string]string{"account.yaml": account})
	until(t, running, "the waiting Pod has the Secret for its next attempt", func(r state.Reader) bool {
		waiting, _ := state.Get[*corev1.Pod](r, state.Key{Namespace: "default", Name: "waiting"})
		return len(waiting.Spec.ImagePullSecrets) == 1
	})
}
