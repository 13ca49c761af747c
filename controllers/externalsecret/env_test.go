package externalsecret

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/controllers/externalsecret/secretstore/vaulttest"
	"github.com/mainstay-cluster/mainstay/controllers/garbagecollector"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/esapi"
	"github.com/mainstay-cluster/mainstay/internal/object/kube"
	"github.com/mainstay-cluster/mainstay/manifest/gotemplate"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/plan/plantest"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

const (
	credentials = `{apiVersion: v1, kind: Secret, metadata: {name: login, namespace: default},
  data: {id: aHZzLnNlY3JldC1pZAo=}}` // vaulttest.SecretID and a newline
	vaultStore = `{apiVersion: external-secrets.io/v1, kind: SecretStore, metadata: {name: vault, namespace: default},
  spec: {provider: {vault: {server: "http://vault", path: secret,
    auth: {appRole: {roleId: role-id, secretRef: {name: login, key: id}}}}}}}`
	declaredDB = `{apiVersion: v1, kind: Secret, metadata: {name: db, namespace: default},
  data: {password: aHVudGVyMg==}}` // hunter2
	web = `{apiVersion: apps/v1, kind: Deployment,
  metadata: {name: web, namespace: default, annotations: {mainstay.dev/roll-on-config-change: "true"}},
  spec: {selector: {matchLabels: {app: web}}, template: {metadata: {labels: {app: web}}, spec: {containers: [
    {name: app, image: app, env: [{name: P, valueFrom: {secretKeyRef: {name: db, key: password}}}]}]}}}}`

	extractDB = `dataFrom: [{extract: {key: db}}]`
)

var dbKey = state.Key{Namespace: "default", Name: "db"}

// external returns the ExternalSecret db with these fields in its spec.
func external(spec string) string {
	return `{apiVersion: external-secrets.io/v1, kind: ExternalSecret, metadata: {name: db, namespace: default},
  spec: {secretStoreRef: {name: vault}, ` + spec + `}}`
}

// env is a leader and a Vault in virtual time, connected by pipes. The host "slow" never responds.
type env struct {
	*testing.T
	store *state.Store
	vault *vaulttest.Vault
	log   bytes.Buffer // read it only after stop
	stop  func()

	accepted chan net.Conn
	closed   chan struct{}
}

func run(t *testing.T, test func(*env)) {
	synctest.Test(t, func(t *testing.T) {
		cluster := &object.Cluster{Status: object.ClusterStatus{Level: object.Level}}
		cluster.Name = "test"
		e := &env{T: t, store: statetest.New(t, cluster), vault: vaulttest.New()}
		e.accepted, e.closed = make(chan net.Conn), make(chan struct{})
		e.vault.Put("db", map[string]any{"password": "hunter2"})
		server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Host == "slow" {
				<-e.closed
			}
			if r.Host == "connect" {
				serveConnect(w, r)
				return
			}
			e.vault.ServeHTTP(w, r)
		})}
		go server.Serve(e)
		defer server.Close()
		e.lead()
		defer func() { e.stop() }()
		test(e)
	})
}

// serveConnect is a 1Password Connect server with one vault and one item.
func serveConnect(w http.ResponseWriter, r *http.Request) {
	switch {
	case r.Header.Get("Authorization") != "Bearer "+vaulttest.SecretID:
		w.WriteHeader(http.StatusUnauthorized)
	case r.URL.RawQuery != "":
		fmt.Fprint(w, `[{"id": "only"}]`)
	default:
		fmt.Fprint(w, `{"fields": [{"label": "password", "value": "from Connect"}]}`)
	}
}

func (e *env) Accept() (net.Conn, error) {
	select {
	case conn := <-e.accepted:
		return conn, nil
	case <-e.closed:
		return nil, net.ErrClosed
	}
}

func (e *env) Close() error   { close(e.closed); return nil }
func (e *env) Addr() net.Addr { return &net.TCPAddr{} }

func (e *env) dial(context.Context, string, string) (net.Conn, error) {
	client, server := net.Pipe()
	select {
	case e.accepted <- server:
		return client, nil
	case <-e.closed: // net/http may still dial for a request that was canceled
		return nil, net.ErrClosed
	}
}

// substitute renders only actions of the form {{.key}}.
func substitute(_ context.Context, requests []gotemplate.Request) (outputs [][]byte, err error) {
	for _, request := range requests {
		for _, template := range request.Templates {
			for key, value := range request.Values {
				template.Text = strings.ReplaceAll(template.Text, "{{."+key+"}}", string(value))
			}
			if !gotemplate.IsLiteral(template.Text) {
				return nil, &gotemplate.Error{Name: template.Name, Message: "an action failed"}
			}
			outputs = append(outputs, []byte(template.Text))
		}
	}
	return outputs, nil
}

// lead starts a term.
func (e *env) lead() {
	ctx, cancel := context.WithCancel(e.Context())
	var wg sync.WaitGroup
	log := slog.New(slog.NewTextHandler(&e.log, nil))
	wg.Go(func() { _ = Operator(e.store, Config{Render: substitute, Dial: e.dial}, log).Run(ctx, e.store, log) })
	e.stop = func() { cancel(); wg.Wait() }
}

// commit activates these manifests together with the store, and lets a second pass.
func (e *env) commit(manifests ...string) {
	e.Helper()
	var desired []plan.Desired
	for _, manifest := range append(manifests, credentials, vaultStore) {
		desired = append(desired, plantest.Desired(e, "a.yaml", manifest))
	}
	statetest.Update(e, e.store, func(tx *state.Txn) {
		p, problems := plan.Compute(desired, plan.Rules{Default: kube.Default, ValidateUpdate: kube.ValidateUpdate}, tx)
		if len(problems) > 0 {
			e.Fatal(problems)
		}
		plan.Apply(tx, p, plan.Commit{}, time.Now())
	})
	e.pass(time.Second)
}

// pass lets time pass, and collects garbage.
func (e *env) pass(d time.Duration) {
	e.Helper()
	time.Sleep(d)
	synctest.Wait()
	if err := engine.RunUntilIdle(e.Context(), e.store, garbagecollector.Controllers(), time.Now()); err != nil {
		e.Fatal(err)
	}
}

func (e *env) secret() *corev1.Secret {
	secret, _ := state.Get[*corev1.Secret](e.store.View(), dbKey)
	return secret
}

func (e *env) external() *esapi.ExternalSecret {
	found, _ := state.Get[*esapi.ExternalSecret](e.store.View(), dbKey)
	return found
}

// want checks the password in the Secret, and how often the Deployment has been rolled out for it.
func (e *env) want(password string, rollouts int) {
	e.Helper()
	got, rolled := "", 0
	if secret := e.secret(); secret != nil {
		got = string(secret.Data["password"])
	}
	deployments, _ := object.ByName("deployments")
	for d := range state.ListKind(e.store.View(), deployments, "") {
		rolled += object.ConfigChanges(deployments.Workload.Template(d).Annotations)
	}
	if got != password || rolled != rollouts {
		e.Fatalf("password is %q after %d rollouts, want %q after %d; ExternalSecret: %+v",
			got, rolled, password, rollouts, e.external())
	}
}
