package server

import (
	"bytes"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync/atomic"
	"testing"

	authenticationv1 "k8s.io/api/authentication/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"

	"github.com/mainstay-cluster/mainstay/controllers/externalsecret/secretstore/vaulttest"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/esapi"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/test/servertest"
)

const externalDB = `apiVersion: v1
kind: ServiceAccount
metadata: {name: login}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: login}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: system:auth-delegator}
subjects: [{kind: ServiceAccount, namespace: default, name: login}]
---
apiVersion: external-secrets.io/v1beta1
kind: ClusterSecretStore
metadata: {name: vault}
spec:
  provider:
    vault:
      server: URL
      path: secret
      auth: {kubernetes: {role: apps, serviceAccountRef: {name: login, namespace: default}}}
---
apiVersion: external-secrets.io/v1
kind: ExternalSecret
metadata: {name: db}
spec:
  refreshInterval: 1s
  secretStoreRef: {kind: ClusterSecretStore, name: vault}
  data: [{secretKey: password, remoteRef: {key: db, property: password}}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: env, annotations: {mainstay.dev/roll-on-config-change: "true"}}
spec:
  selector: {matchLabels: {app: env}}
  template:
    metadata: {labels: {app: env}}
    spec: {containers: [{name: app, image: "hello:1.0", envFrom: [{secretRef: {name: db}}]}]}
---
apiVersion: v1
kind: Pod
metadata: {name: files}
spec:
  containers: [{name: app, image: "hello:1.0", volumeMounts: [{name: db, mountPath: /db}]}]
  volumes: [{name: db, secret: {secretName: db, optional: true}}]
`

// reviewAsVault checks a login as Vault does without a reviewer token: the login's own token requests the review.
func reviewAsVault(s *server, jwt string) bool {
	client, err := rest.HTTPClientFor(&rest.Config{
		BearerToken:     jwt,
		TLSClientConfig: rest.TLSClientConfig{CAData: s.accountKeys().CA},
	})
	if err != nil {
		return false
	}
	review := authenticationv1.TokenReview{Spec: authenticationv1.TokenReviewSpec{Token: jwt}}
	body, _ := json.Marshal(review)
	url := "https://" + s.localAddress + "/apis/authentication.k8s.io/v1/tokenreviews"
	resp, err := client.Post(url, "application/json", bytes.NewReader(body))
	if err != nil {
		return false
	}
	defer resp.Body.Close()
	account, _ := state.Get[*corev1.ServiceAccount](s.store.View(), state.Key{Namespace: "default", Name: "login"})
	return resp.StatusCode == http.StatusCreated && json.NewDecoder(resp.Body).Decode(&review) == nil &&
		review.Status.Authenticated && review.Status.User.UID == string(account.UID) &&
		review.Status.User.Username == "system:serviceaccount:default:login"
}

func TestExternalSecretFromFirstValueToRebuild(t *testing.T) {
	t.Parallel()
	var current atomic.Pointer[server]
	vault := vaulttest.New()
	vault.Review = func(role, jwt string) bool { return role == "apps" && reviewAsVault(current.Load(), jwt) }
	vault.Put("db", map[string]any{"password": "first"})
	vault.Seal()
	listener := httptest.NewServer(vault)
	t.Cleanup(listener.Close)
	s := newFixture(t, map[string]string{"db.yaml": strings.Replace(externalDB, "URL", listener.URL, 1)})
	s.beforeRun = current.Store
	running, stop := s.startUp(t)
	until(t, running, "both Pods say why they wait", func(r state.Reader) bool {
		waiting := 0
		for pod := range state.List[*corev1.Pod](r, "") {
			status, _ := json.Marshal(pod.Status)
			_, why, _ := strings.Cut(string(status), "ExternalSecret default/db")
			if strings.Contains(why, " 503 ") && !strings.Contains(string(status), "https://") {
				waiting++
			}
		}
		return waiting == 2
	})
	vault.Unseal()
	until(t, running, "both Pods run", servertest.Converged(2))
	pod, _ := state.Get[*corev1.Pod](running.store.View(), state.Key{Namespace: "default", Name: "files"})
	mounted := func() string { return s.host.Files(pod.UID, "db")["password"] }

	vault.Put("db", map[string]any{"password": "second"})
	eventually(t, "the file has the new value", func() bool { return mounted() == "second" })
	until(t, running, "the Deployment has rolled out", func(r state.Reader) bool {
		for pod := range state.List[*corev1.Pod](r, "") {
			if object.ConfigChanges(pod.Annotations) == 1 && podstatus.PodReady(pod) {
				return servertest.Converged(2)(r)
			}
		}
		return false
	})

	if err := stop(); err != nil {
		t.Fatal(err)
	}
	if err := os.RemoveAll(s.data); err != nil {
		t.Fatal(err)
	}
	vault.Seal()
	calls := len(s.containerCalls())
	running, _ = s.startUp(t)
	isReady := func(want metav1.ConditionStatus) func(state.Reader) bool {
		return func(r state.Reader) bool {
			e, ok := state.Get[*esapi.ExternalSecret](r, state.Key{Namespace: "default", Name: "db"})
			return ok && e.Ready().Status == want && servertest.Converged(2)(r)
		}
	}
	until(t, running, "the rebuilt cluster converges without Vault", isReady(metav1.ConditionFalse))
	until(t, running, "the node knows that the Secret is pending", func(r state.Reader) bool {
		for e := range state.List[*corev1.Event](r, "") {
			if e.Reason == "FailedMount" && strings.Contains(e.Message, "ExternalSecret default/db") {
				return true
			}
		}
		return false
	})
	if got := mounted(); got != "second" {
		t.Errorf("P3: while Vault is down, the file holds %q", got)
	}
	vault.Unseal()
	until(t, running, "the rebuilt cluster has the value", isReady(metav1.ConditionTrue))
	deployments, _ := object.ByName("deployments")
	d, _ := state.GetKind(running.store.View(), deployments, state.Key{Namespace: "default", Name: "env"})
	rollouts := object.ConfigChanges(deployments.Workload.Template(d).Annotations)
	if after := s.containerCalls()[calls:]; len(after) > 0 || rollouts != 1 {
		t.Errorf("P4: after %d rollouts, the rebuild has called %v", rollouts, after)
	}
}
