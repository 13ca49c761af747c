//go:build integration

package e2e

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/google/go-containerregistry/pkg/registry"
	"github.com/vishvananda/netns"

	"github.com/mainstay-cluster/mainstay/test/testhost"
)

// The registry's only account.
const (
	pullUser     = "c4n4ry-r0b0t"
	pullPassword = "c4n4ry-p4ssw0rd"
)

// privateRegistry starts a registry on the host's loopback address. It serves the images team/hello:1 and :2, which the
// host's engine does not have, and only to the account.
func (c *cluster) privateRegistry(t *testing.T) (host string) {
	t.Helper()
	images := registry.New(registry.Logger(log.New(io.Discard, "", 0)))
	var filled atomic.Bool
	server := c.serveOnLoopback(t, func(w http.ResponseWriter, r *http.Request) {
		if user, password, _ := r.BasicAuth(); filled.Load() && (user != pullUser || password != pullPassword) {
			w.Header().Set("WWW-Authenticate", `Basic realm="test"`)
			denial := `{"errors": [{"code": "UNAUTHORIZED", "message": "` + user + ` may not"}]}`
			http.Error(w, denial, http.StatusUnauthorized)
			return
		}
		images.ServeHTTP(w, r)
	})
	host = server.Listener.Addr().String()
	for _, tag := range []string{"1", "2"} {
		name := host + "/team/hello"
		c.host.API(t, "POST", "/images/hello:"+tag+".0/tag?repo="+name+"&tag="+tag, nil, nil)
		c.host.API(t, "POST", "/images/"+name+"/push?tag="+tag, map[string]string{}, nil) // {}: without credentials
		c.host.API(t, "DELETE", "/images/"+name+":"+tag, nil, nil)
	}
	for _, tag := range []string{"1.0", "2.0"} {
		c.host.API(t, "DELETE", "/images/hello:"+tag, nil, nil)
	}
	filled.Store(true)
	return host
}

// A private image needs credentials. First they come from the node's own login, then from Secrets in a commit.
func TestPrivateImagesRun(t *testing.T) {
	t.Parallel()
	c := newCluster(t, map[string]string{"README.md": "nothing yet"})
	c.env = []string{"DOCKER_CONFIG=" + t.TempDir()} // so that the user's own logins are not used
	host := c.privateRegistry(t)
	logins := filepath.Join(c.host.Dir, "logins.json")
	c.args = []string{"--registry-config", logins}
	login := func(text string) {
		if err := os.WriteFile(logins, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	login(`{}`)
	const secrets = "imagePullSecrets: [{name: hub}, {name: team}]"
	files := func(tag, secrets string) map[string]string {
		image := host + "/team/hello:" + tag
		web := deployment("web", image, 1)
		web = strings.Replace(web, "  replicas: 1\n", "  replicas: 1\n  strategy: {type: Recreate}\n", 1)
		web = strings.Replace(web, "      containers:\n", "      "+secrets+"\n      containers:\n", 1)
		lone := strings.Replace(barePod("lone", image), "  containers:\n", "  "+secrets+"\n  containers:\n", 1)
		return map[string]string{"web.yaml": web, "lone.yaml": lone}
	}
	c.up(t)
	first := c.commit(t, "a private image and no Secret", files("1", ""))
	eventually(t, "describe says that credentials are missing, and where to put them", func() error {
		out, err := c.try("describe", "pod", "lone")
		return errors.Join(err, findLine(out, "no credentials", host, logins, "Secret"))
	})
	account := func(registry, password string) string {
		return fmt.Sprintf(`{"auths": {%q: {"username": %q, "password": %q}}}`, registry, pullUser, password)
	}
	login(account(host, pullPassword))
	c.converge(t, first)

	login(`{}`)
	secret := func(name, account string) string {
		return "apiVersion: v1\nkind: Secret\nmetadata: {name: " + name + "}\ntype: kubernetes.io/dockerconfigjson\n" +
			"stringData:\n  .dockerconfigjson: '" + account + "'\n---\n"
	}
	next := files("2", secrets)
	next["secrets.yaml"] = secret("hub", account(host+"/team", "c4n4ry-expired")) +
		secret("team", account(host, pullPassword))
	c.converge(t, c.commit(t, "the next version, with Secrets", next))
	for _, p := range c.pods(t) {
		if !p.Deleted && p.Image != host+"/team/hello:2" {
			t.Errorf("%s runs %s", p.Name, p.Image)
		}
	}
	c.checkNoCredentialsLeak(t)
}

// encodedAuths is the beginning of {"auths" in base64. Secrets contain their data in this form.
const encodedAuths = "eyJhdXRocy"

// checkNoCredentialsLeak fails the test if the log, the API, a container's configuration or the node's files have
// credentials.
func (c *cluster) checkNoCredentialsLeak(t *testing.T) {
	t.Helper()
	log, err := os.ReadFile(c.logPath())
	if err != nil {
		t.Fatal(err)
	}
	texts := map[string]string{"the log": string(log)}
	for _, kind := range []string{"events", "nodes", "pods", "secrets", "revisions"} {
		texts[kind] = c.mainstay(t, "get", kind, "-o", "json")
	}
	for name := range c.containers(t) {
		var inspected json.RawMessage
		c.host.GetIfExists(t, "/containers/"+name+"/json", &inspected) // an old one may be gone by now
		texts["container "+name] = string(inspected)
	}
	err = filepath.WalkDir(filepath.Join(c.data, "node"), func(path string, entry os.DirEntry, err error) error {
		if err == nil && entry.Type().IsRegular() {
			var content []byte
			content, err = os.ReadFile(path)
			texts[path] = string(content)
		}
		if errors.Is(err, os.ErrNotExist) {
			return nil // the agent is still removing the files of the old Pods
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	for where, text := range texts {
		if strings.Contains(text, "c4n4ry") || strings.Contains(text, encodedAuths) {
			t.Errorf("P11: credentials are in %s", where)
		}
	}
}

// serveOnLoopback serves HTTP on the host's loopback address until the test ends.
func (c *cluster) serveOnLoopback(t testing.TB, handler http.HandlerFunc) *httptest.Server {
	t.Helper()
	return c.serveAt(t, "127.0.0.1:0", handler)
}

// serveAt is like serveOnLoopback, with a given address.
func (c *cluster) serveAt(t testing.TB, address string, handler http.HandlerFunc) *httptest.Server {
	t.Helper()
	there, err := netns.GetFromPath(c.host.NetNS)
	if err != nil {
		t.Fatal(err)
	}
	defer there.Close()
	server := httptest.NewUnstartedServer(handler)
	server.Listener.Close()
	testhost.InNetNS(t, there, func() { server.Listener, err = net.Listen("tcp", address) })
	if err != nil {
		t.Fatal(err)
	}
	server.Start()
	t.Cleanup(server.Close)
	return server
}
