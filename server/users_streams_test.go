//go:build integration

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
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/node/runtime"
	"github.com/mainstay-cluster/mainstay/server/join"
	"github.com/mainstay-cluster/mainstay/server/users"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
	"github.com/mainstay-cluster/mainstay/test/servertest"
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
func TestUsersAndServiceAccountsUseEveryServer(t *testing.T) {
	t.Parallel()
	files := serviceAccountFiles(map[string]string{"viewer": "view"})
	files["shell.yaml"] = shellManifest
	for _, name := range []string{"ada", "bob", "grace"} {
		files[name+".yaml"] = fmt.Sprintf(editorBinding, name)
	}
	c := newThreeServers(t, files)
	leader := c.leader(t)
	m := newTestNode(t, "n1")
	m.host = c.fixtures[leader].host
	m.startAgent(t, c.servers[leader], c.fixtures[leader].token(t, join.TokenRequest{Role: object.RoleAgent}))
	for _, s := range c.servers {
		until(t, s, "the Pods run", servertest.Converged(2))
	}
	t.Run("streams end with the permissions of their user", func(t *testing.T) { testStreamsEnd(t, c) })
	t.Run("service accounts outlive the leader", func(t *testing.T) { testServiceAccountsSurviveFailover(t, c) })
}

// streamingUser is a user with a stream of every kind on every server.
type streamingUser struct {
	name    string
	config  *rest.Config
	streams map[string]stream
	pages   []func() *http.Response // a session of the web page on each server
}

func (c *testCluster) newStreamingUser(t *testing.T, name string) streamingUser {
	t.Helper()
	user, err := c.fixtures[0].admin().CreateUser(t.Context(), users.TokenRequest{Name: name, TTL: time.Hour}, "")
	must(t, err)
	g := streamingUser{name: name, streams: map[string]stream{}}
	g.config, err = clientcmd.RESTConfigFromKubeConfig(user.Kubeconfig)
	must(t, err)
	for _, s := range c.fixtures {
		v := userSession{t: t, config: g.config, at: s.at}
		for kind, open := range v.openAll() {
			g.streams[kind+" through "+s.name] = open
		}
		g.pages = append(g.pages, v.signIn())
	}
	g.checkStreamsWork(t)
	return g
}

// checkStreamsWork checks that all streams work.
func (g streamingUser) checkStreamsWork(t *testing.T) {
	t.Helper()
	for name, s := range g.streams {
		if err := s.check(); err != nil {
			t.Fatalf("%s, %s: %v", g.name, name, err)
		}
	}
}

// checkAccessRevoked checks that all streams end, and that every server responds to new requests with code.
func (g streamingUser) checkAccessRevoked(t *testing.T, c *testCluster, code int) {
	t.Helper()
	late := time.After(hangTimeout)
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

func testStreamsEnd(t *testing.T, c *testCluster) {
	ada, bob, grace := c.newStreamingUser(t, "ada"), c.newStreamingUser(t, "bob"), c.newStreamingUser(t, "grace")
	_, others := c.followers(t)
	_, err := c.fixtures[others[0]].admin().RevokeUser(t.Context(), "ada")
	must(t, err)
	ada.checkAccessRevoked(t, c, http.StatusUnauthorized)
	bob.checkStreamsWork(t)

	c.fixtures[0].commit(t, map[string]string{"bob.yaml": "# removed\n"})
	bob.checkAccessRevoked(t, c, http.StatusForbidden)
	grace.checkStreamsWork(t)
}

// apiEndpoints reports whether KUBERNETES_SERVICE_HOST points to exactly these addresses.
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

func testServiceAccountsSurviveFailover(t *testing.T, c *testCluster) {
	endpoints := map[int]string{}
	accepted := func(p podClient) {
		t.Helper()
		for i := range endpoints {
			p.url = "https://" + c.fixtures[i].at
			p.expect(t, shellPod, nil, http.StatusOK, `"name":"shell"`)
		}
	}
	for i, s := range c.servers {
		endpoints[i] = c.fixtures[i].at
		must(t, s.members.ServePodsAt(t.Context(), endpoints[i])) // servers on loopback have none by themselves
	}
	old, others := c.followers(t)
	site, alive := c.fixtures[others[0]], c.servers[others[0]]
	until(t, alive, "Pods are sent to all servers", apiEndpoints(endpoints))
	first := site.clientInPod(t, alive, "viewer")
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
		files := site.host.Files(pod.UID, runtime.ServiceAccountVolume)
		return files["ca.crt"] != first.files["ca.crt"] && files["token"] != first.files["token"] &&
			site.host.Files(pod.UID, "vault")["token"] != first.vault
	})
	accepted(site.clientInPod(t, alive, "viewer"))

	c.start(t, old)
	endpoints[old] = c.fixtures[old].at
	must(t, c.servers[old].members.ServePodsAt(t.Context(), endpoints[old]))
	until(t, alive, "Pods are sent to the server that is back", apiEndpoints(endpoints))
}
