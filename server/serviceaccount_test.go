//go:build integration

package server

import (
	"bufio"
	"bytes"
	"encoding/base64"
	"encoding/json"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/rest"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/node/runtime"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/test/servertest"
)

const accountPod = `apiVersion: v1
kind: Pod
metadata: {name: NAME}
spec:
  serviceAccountName: NAME
  containers: [{name: app, image: "hello:1.0", volumeMounts: [{name: vault, mountPath: /vault}]}]
  volumes: [{name: vault, projected: {sources: [{serviceAccountToken: {path: token, audience: vault}}]}}]
`

const accountBinding = `apiVersion: v1
kind: ServiceAccount
metadata: {name: NAME}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: NAME}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: ROLE}
subjects: [{kind: ServiceAccount, namespace: default, name: NAME}]
`

const secretRoles = `apiVersion: v1
kind: Secret
metadata: {name: key}
stringData: {k: hunter2}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: all-secrets}
rules: [{apiGroups: [""], resources: [secrets], verbs: [get, list, watch]}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: one-secret}
rules: [{apiGroups: [""], resources: [secrets], resourceNames: [key], verbs: [get, list, watch]}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: wildcard}
rules: [{apiGroups: ["*"], resources: ["*"], verbs: ["*"]}]
`

// serviceAccountFiles returns the files for one Pod per role. Each has an account of its own name, which is bound to
// the role.
func serviceAccountFiles(roles map[string]string) map[string]string {
	files := map[string]string{"roles.yaml": secretRoles}
	for name, role := range roles {
		fill := strings.NewReplacer("NAME", name, "ROLE", role)
		files[name+".yaml"] = fill.Replace(accountPod)
		files[name+"-rights.yaml"] = fill.Replace(accountBinding)
	}
	return files
}

// podClient uses the API as a container does.
type podClient struct {
	client *http.Client
	url    string
	files  map[string]string // at runtime.ServiceAccountPath
	vault  string            // the projected token
}

// clientInPod configures client-go from a Pod's files, as rest.InClusterConfig does.
func (s *fixture) clientInPod(t *testing.T, running *server, name string) podClient {
	t.Helper()
	pod, _ := state.Get[*corev1.Pod](running.store.View(), state.Key{Namespace: "default", Name: name})
	p := podClient{
		url:   "https://" + running.localAddress,
		files: s.host.Files(pod.UID, runtime.ServiceAccountVolume),
		vault: s.host.Files(pod.UID, "vault")["token"],
	}
	dir := t.TempDir()
	for file, content := range p.files {
		if err := os.WriteFile(filepath.Join(dir, file), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	var err error
	p.client, err = rest.HTTPClientFor(&rest.Config{
		Host:            p.url,
		BearerTokenFile: filepath.Join(dir, "token"),
		Timeout:         hangTimeout,
		TLSClientConfig: rest.TLSClientConfig{
			CAFile:     filepath.Join(dir, "ca.crt"),
			ServerName: "10.96.0.1", // KUBERNETES_SERVICE_HOST
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// request sends a GET, or a POST if there is a spec. It returns the status code and the response; of a watch, its first
// line.
func (p podClient) request(t *testing.T, path string, spec map[string]any) (int, string) {
	t.Helper()
	method, body := http.MethodGet, []byte(nil)
	if spec != nil {
		method = http.MethodPost
		body, _ = json.Marshal(map[string]any{"spec": spec})
	}
	req, _ := http.NewRequestWithContext(t.Context(), method, p.url+path, bytes.NewReader(body))
	resp, err := p.client.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if strings.Contains(path, "watch") {
		line, _ := bufio.NewReader(resp.Body).ReadString('\n')
		return resp.StatusCode, line
	}
	answer, _ := io.ReadAll(resp.Body)
	return resp.StatusCode, string(answer)
}

func (p podClient) expect(t *testing.T, path string, spec map[string]any, code int, text string) {
	t.Helper()
	if got, answer := p.request(t, path, spec); got != code || !strings.Contains(answer, text) {
		t.Errorf("%s: %d %s\nwant %d with %q", path, got, answer, code, text)
	}
}

func TestServiceAccountsUseTheAPI(t *testing.T) {
	t.Parallel()
	roles := map[string]string{
		"viewer": "view", "proxy": "system:auth-delegator", "editor": "edit",
		"ingress": "all-secrets", "single": "one-secret", "any": "wildcard",
	}
	s := newFixture(t, serviceAccountFiles(roles))
	running, _ := s.startUp(t)
	until(t, running, "the Pods run", servertest.Converged(len(roles)))
	viewer, proxy := s.clientInPod(t, running, "viewer"), s.clientInPod(t, running, "proxy")

	t.Run("with the permissions of their account", func(t *testing.T) {
		pods := "/api/v1/namespaces/" + viewer.files["namespace"] + "/pods"
		viewer.expect(t, pods, nil, 200, `"name":"proxy"`)
		proxy.expect(t, pods, nil, 403, "system:serviceaccount:default:proxy")
	})
	t.Run("P11: values of Secrets need a rule in Git that names them", func(t *testing.T) {
		const secrets = "/api/v1/namespaces/default/secrets"
		const byName = secrets + "?fieldSelector=metadata.name%3Dkey"
		value := base64.StdEncoding.EncodeToString([]byte("hunter2"))
		hidden := base64.StdEncoding.EncodeToString([]byte(object.RedactedValue))
		for name, want := range map[string]string{"ingress": value, "single": value, "editor": hidden, "any": hidden} {
			p := s.clientInPod(t, running, name)
			for _, path := range []string{secrets + "/key", byName, byName + "&watch=true"} {
				p.expect(t, path, nil, 200, want)
			}
			if name != "single" {
				p.expect(t, "/api/v1/secrets", nil, 200, want)
				p.expect(t, secrets+"?watch=true", nil, 200, want)
			}
		}
	})
	t.Run("to review the tokens and permissions of others", func(t *testing.T) {
		const tokens = "/apis/authentication.k8s.io/v1/tokenreviews"
		const user = "system:serviceaccount:default:viewer"
		proxy.expect(t, tokens, map[string]any{"token": viewer.files["token"]}, 201, `"username":"`+user+`"`)
		proxy.expect(t, tokens, map[string]any{"token": viewer.vault}, 201, "is for the audience")
		forVault := map[string]any{"token": viewer.vault, "audiences": []string{"other", "vault"}}
		proxy.expect(t, tokens, forVault, 201, `},"audiences":["vault"]`)
		viewer.expect(t, tokens, forVault, 403, "tokenreviews")

		const reviews = "/apis/authorization.k8s.io/v1/subjectaccessreviews"
		const local = "/apis/authorization.k8s.io/v1/namespaces/default/localsubjectaccessreviews"
		may := func(resource, namespace string) map[string]any {
			attributes := map[string]string{"verb": "list", "resource": resource, "namespace": namespace}
			return map[string]any{"user": user, "resourceAttributes": attributes}
		}
		proxy.expect(t, reviews, may("pods", ""), 201, `"allowed":true`)
		proxy.expect(t, reviews, may("secrets", ""), 201, `"allowed":false`)
		viewer.expect(t, reviews, may("pods", ""), 403, "subjectaccessreviews")
		admin := s.clientInPod(t, running, "any")
		admin.expect(t, local, may("pods", "default"), 201, `"allowed":true`)
		admin.expect(t, local, may("pods", "other"), 400, "namespace")
		proxy.expect(t, local, may("pods", "default"), 403, "localsubjectaccessreviews")
	})
	t.Run("across a rotation of the CA", func(t *testing.T) { testTokensAcrossRotation(t, s, running, proxy) })
	t.Run("until their Pod is gone", func(t *testing.T) {
		viewer = s.clientInPod(t, running, "viewer")
		viewer.expect(t, "/api", nil, 200, "v1")
		s.commit(t, map[string]string{"viewer.yaml": "# removed\n"})
		until(t, running, "the Pod is gone", servertest.Converged(len(roles)-1))
		viewer.expect(t, "/api", nil, 401, "no longer exists")
	})
}

func testTokensAcrossRotation(t *testing.T, s *fixture, running *server, old podClient) {
	published := func(r state.Reader) bool {
		ca, ok := state.Get[*corev1.ConfigMap](r, state.Key{Namespace: "default", Name: podspec.RootCA})
		_, account := state.Get[*corev1.ServiceAccount](r, state.Key{Namespace: "default", Name: "default"})
		return account && ok && ca.Data["ca.crt"] == string(running.ca.TrustPEM())
	}
	renewed := func() bool {
		for pod := range state.List[*corev1.Pod](running.store.View(), "") {
			if s.host.Files(pod.UID, runtime.ServiceAccountVolume)["ca.crt"] != string(running.ca.TrustPEM()) {
				return false
			}
		}
		return true
	}
	until(t, running, "the namespace has its account and the CA", published)
	if err := running.trust.Rotate(t.Context()); err != nil {
		t.Fatal(err)
	}
	old.client.CloseIdleConnections()
	old.expect(t, "/api", nil, 200, "v1")
	labelled := strings.Replace(accountPod, "{name: NAME}", "{name: NAME, labels: {a: b}}", 1)
	s.commit(t, map[string]string{"any.yaml": strings.ReplaceAll(labelled, "NAME", "any")}) // ends the node's long poll
	eventually(t, "the Pods have not got the new CA", renewed)
	if err := running.trust.Finish(t.Context(), nil); err != nil {
		t.Fatal(err)
	}
	review := map[string]any{"token": old.files["token"]}
	fresh := s.clientInPod(t, running, "proxy")
	fresh.expect(t, "/apis/authentication.k8s.io/v1/tokenreviews", review, 201, "not signed by this cluster")
	until(t, running, "the former CA is no longer published", published)
}
