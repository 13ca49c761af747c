package simulation

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"os"
	"path/filepath"
	"strings"

	"k8s.io/client-go/rest"

	"github.com/mainstay-cluster/mainstay/apiserver/uiapi"
	"github.com/mainstay-cluster/mainstay/apiserver/webui"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/test/servertest"
)

// lifeCommands are the commands whose output is searched for the password.
var lifeCommands = []string{
	"status", "health", "health -o json", "history", "events -A", "get pods -A -o wide",
	"describe pod tool -n shop", "describe daemonset logs -n shop", "describe deployment api -n shop",
	"describe cronjob backup -n shop", "describe helmrelease report -n shop", "describe configmap report -n shop",
	"describe externalsecret external -n shop", "describe secret sealed -n shop", "describe deployment notes -n blog",
}

// inMemoryAuth is a plugin of client-go that replaces the network, because a socket would stop virtual time.
type inMemoryAuth struct{ transport http.RoundTripper }

func (a inMemoryAuth) WrapTransport(http.RoundTripper) http.RoundTripper { return a.transport }

func (inMemoryAuth) Login() error { return nil }

const lifeKubeconfig = `current-context: life
contexts: [{name: life, context: {cluster: life, user: audrey}}]
clusters: [{name: life, cluster: {server: "https://server.invalid"}}]
users: [{name: audrey, user: {auth-provider: {name: %q}}}]
`

// writeKubeconfig returns the path of the auditor's kubeconfig.
func (l *life) writeKubeconfig() string { return l.writeKubeconfigFor("audrey", "auditors") }

func (l *life) writeKubeconfigFor(user, group string) string {
	path := filepath.Join(l.t.TempDir(), "kubeconfig")
	auth := inMemoryAuth{l.cluster.transport(user, group)}
	l.t.Cleanup(func() { auth.transport = nil }) // plugins are never removed, and must not keep the cluster in memory
	plugin := func(string, map[string]string, rest.AuthProviderConfigPersister) (rest.AuthProvider, error) {
		return auth, nil
	}
	must(l.t, rest.RegisterAuthProviderPlugin(path, plugin))
	must(l.t, os.WriteFile(path, fmt.Appendf(nil, lifeKubeconfig, path), 0o600))
	return path
}

// commandOutputs returns what the CLI prints for an auditor, by command.
func (l *life) commandOutputs() map[string]string {
	outputs := map[string]string{}
	wait := "wait --timeout 1ms --commit " + l.repo.head.String()
	for _, line := range append([]string{wait}, lifeCommands...) {
		code, text := servertest.RunCLI(l.t, l.kubeconfig, line)
		mustWork := l.healthy && l.current.has("substituted") // without a HelmRelease, the kind is unknown
		if code > 1 && mustWork {                             // 1 is a negative result
			l.t.Errorf("mainstay %s exits with %d: %s", line, code, text)
		}
		outputs["mainstay "+line] = text
	}
	return outputs
}

// pages returns the views of the web UI, with their parameters.
func (l *life) pages() []string {
	pages := strings.Fields("home findings apps workloads network volumes cronjobs events nodes commits " +
		"node?name=n1 node?name=n2 app?name=shop app?name=blog/project.blog search?text=e")
	if l.headIn(l.view()) != nil {
		pages = append(pages, "commit?hash="+l.repo.head.String())
	}
	for source := range state.List[*object.Source](l.view(), "") {
		ref := url.Values{"kind": {source.Spec.Kind}, "namespace": {source.Namespace}, "name": {source.Spec.Name}}
		pages = append(pages, "object?"+ref.Encode())
		switch source.Spec.Kind {
		case "Pod", "Deployment", "StatefulSet", "DaemonSet", "Job", "CronJob":
			pages = append(pages, "workload?"+ref.Encode())
		}
	}
	return pages
}

// pageOutputs returns the data that the web UI gets for an auditor, by page.
func (l *life) pageOutputs() map[string]string {
	b := l.signIn()
	outputs := map[string]string{}
	for _, page := range l.pages() {
		outputs["the page "+page] = b.call(http.MethodGet, webui.Prefix+"data/"+page, "")
	}
	return outputs
}

// lifeBrowser is the auditor's session in the web UI.
type lifeBrowser struct {
	life   *life
	client http.Client
	key    string
}

func (l *life) signIn() *lifeBrowser {
	jar, err := cookiejar.New(nil)
	must(l.t, err)
	b := &lifeBrowser{life: l, client: http.Client{Transport: l.cluster.transport("audrey", "auditors"), Jar: jar}}
	var link struct{ Path string }
	must(l.t, json.Unmarshal([]byte(b.call(http.MethodPost, uiapi.LinkPath, "")), &link))
	_, secret, _ := strings.Cut(link.Path, "#link=")
	b.call(http.MethodPost, webui.Prefix+"session", fmt.Sprintf(`{"link": %q}`, secret))
	return b
}

func (b *lifeBrowser) call(method, path, body string) string {
	t := b.life.t
	request, err := http.NewRequestWithContext(t.Context(), method, "https://server"+path, strings.NewReader(body))
	must(t, err)
	request.Header.Set("Content-Type", "application/json")
	request.Header.Set(webui.KeyHeader, b.key)
	response, err := b.client.Do(request)
	must(t, err)
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	must(t, err)
	if response.StatusCode != http.StatusOK {
		t.Errorf("%s %s: %s: %s", method, path, response.Status, text)
	}
	if b.key == "" {
		b.key = response.Header.Get(webui.KeyHeader)
	}
	return string(text)
}
