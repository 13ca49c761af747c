package externalsecret

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/controllers/externalsecret/secretstore/vaulttest"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/esapi"
	"github.com/mainstay-cluster/mainstay/internal/object/retention"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

func (e *env) rotate(password string) { e.vault.Put("db", map[string]any{"password": password}) }

func TestP4RefreshRollsOutOnlyForAChangedValue(t *testing.T) {
	run(t, func(e *env) {
		e.commit(web, external("refreshInterval: 10m, "+extractDB))
		version := e.secret().ResourceVersion
		e.pass(30 * time.Minute)
		if reads := e.vault.Count("data/db"); reads != 4 || e.secret().ResourceVersion != version {
			e.Errorf("%d reads; the Secret has version %s, not %s", reads, e.secret().ResourceVersion, version)
		}
		e.vault.Put("db", map[string]any{"password": "hunter2", "unused": "new"})
		e.pass(10 * time.Minute)
		e.want("hunter2", 0)
		e.rotate("second")
		e.pass(9 * time.Minute)
		e.want("hunter2", 0)
		e.pass(time.Minute)
		e.want("second", 1)
		e.commit(web, external("refreshInterval: 20m, "+extractDB))
		e.want("second", 1)
	})
}

func TestP3FailureKeepsTheLastValue(t *testing.T) {
	run(t, func(e *env) {
		e.commit(web, external("target: {deletionPolicy: Delete}, "+extractDB))
		e.vault.Seal()
		before := e.vault.Count("/")
		e.pass(time.Hour + 10*time.Minute)
		e.want("hunter2", 0)
		ready := e.external().Ready()
		if ready.Status != metav1.ConditionFalse || !strings.Contains(ready.Message, "503") {
			e.Errorf("condition is %+v", ready)
		}
		if attempts := e.vault.Count("/") - before; attempts < 5 || attempts > 15 {
			e.Errorf("%d attempts in ten minutes", attempts)
		}
		store, _ := state.Get[*esapi.SecretStore](e.store.View(), storeKey(e.external()))
		if why := tables.SecretPending(e.store.View(), dbKey); why != "" || store.Ready().Reason != "Unavailable" {
			e.Errorf("Pods wait because %q; the store's condition is %+v", why, store.Ready())
		}
		e.rotate("second")
		e.vault.Unseal()
		e.pass(retryBackoff.Max)
		e.want("second", 1)
	})
}

func TestPodsWaitForTheFirstValue(t *testing.T) {
	run(t, func(e *env) {
		e.vault.Seal()
		e.commit(web, external(extractDB))
		const want = "waiting for ExternalSecret default/db: SecretStore vault: dataFrom[0]: the login failed: " +
			"the store responded with 503 Service Unavailable"
		if why := tables.SecretPending(e.store.View(), dbKey); why != want {
			e.Errorf("Pods wait because %q", why)
		}
		e.vault.Unseal()
		e.pass(5 * time.Second)
		e.want("hunter2", 0)
		if why := tables.SecretPending(e.store.View(), dbKey); why != "" {
			e.Errorf("Pods still wait because %q", why)
		}
	})
}

func TestP4OnlyOneExternalSecretWritesATarget(t *testing.T) {
	run(t, func(e *env) {
		e.vault.Put("other", map[string]any{"password": "other"})
		second := external("target: {name: db}, dataFrom: [{extract: {key: other}}]")
		second = strings.Replace(second, "name: db", "name: second", 1)
		e.commit(web, external(extractDB), second)
		e.pass(time.Minute)
		e.want("hunter2", 0)
		if reads := e.vault.Count("/data/"); reads != 1 {
			e.Errorf("%d reads", reads)
		}
		e.commit(web, second)
		e.want("other", 1)
	})
}

func TestNewLeaderKeepsTheSchedule(t *testing.T) {
	run(t, func(e *env) {
		e.commit(web, external(extractDB))
		e.pass(40 * time.Minute)
		e.stop()
		e.rotate("second")
		e.lead()
		e.pass(19 * time.Minute)
		e.want("hunter2", 0)
		e.pass(time.Minute)
		e.want("second", 1)
	})
}

func TestTokenIsRenewedUntilItsMaximumLifetime(t *testing.T) {
	run(t, func(e *env) {
		// No refresh is due at the very moment when a renewal becomes due, after 40 minutes.
		e.commit(external("refreshInterval: 7m, " + extractDB))
		e.pass(2 * vaulttest.TTL)
		if logins, renewals := e.vault.Count("login"), e.vault.Count("renew-self"); logins != 1 || renewals != 2 {
			e.Errorf("%d logins and %d renewals", logins, renewals)
		}
		e.pass(2 * vaulttest.TTL)
		if logins, denials := e.vault.Count("login"), e.vault.Count("lookup-self"); logins != 2 || denials != 0 {
			e.Errorf("%d logins and %d denied reads", logins, denials)
		}
	})
}

func TestSlowStoreDelaysNoOther(t *testing.T) {
	run(t, func(e *env) {
		manifests := []string{strings.NewReplacer("name: vault", "name: slow", "//vault", "//slow").Replace(vaultStore)}
		for i := range 3 * perStore {
			rename := strings.NewReplacer("name: vault", "name: slow", "name: db", fmt.Sprint("name: a", i))
			manifests = append(manifests, rename.Replace(external(extractDB)))
		}
		e.commit(append(manifests, external(extractDB))...)
		e.want("hunter2", 0)
		e.pass(time.Minute)
		slow, _ := state.Get[*esapi.ExternalSecret](e.store.View(), state.Key{Namespace: "default", Name: "a0"})
		if !strings.Contains(slow.Ready().Message, "did not respond in time") {
			e.Errorf("condition is %+v", slow.Ready())
		}
	})
}

func TestRefreshPolicies(t *testing.T) {
	for policy, afterChange := range map[string]string{
		"refreshPolicy: OnChange":    "second",
		"refreshInterval: 0s":        "second",
		"refreshPolicy: CreatedOnce": "hunter2",
		"target: {immutable: true}":  "hunter2",
	} {
		run(t, func(e *env) {
			manifest := external(policy + ", " + extractDB)
			e.commit(manifest)
			e.rotate("second")
			e.pass(2 * time.Hour)
			e.want("hunter2", 0)
			e.commit(strings.Replace(manifest, "name: db", `name: db, annotations: {force-sync: "1"}`, 1))
			e.want(afterChange, 0)
		})
	}
}

func TestDeletionPolicies(t *testing.T) {
	for policy, want := range map[string]struct {
		password, reason string
		exists           bool
		rollouts         int
	}{
		"Retain": {"hunter2", esapi.ReasonSecretError, true, 0},
		"Merge":  {"", esapi.ReasonSecretSynced, true, 1},
		"Delete": {"", esapi.ReasonSecretDeleted, false, 1},
	} {
		run(t, func(e *env) {
			e.commit(web, external("target: {deletionPolicy: "+policy+"}, "+extractDB))
			e.vault.Put("db", nil)
			e.pass(time.Hour)
			e.want(want.password, want.rollouts)
			if ready := e.external().Ready(); ready.Reason != want.reason || (e.secret() != nil) != want.exists {
				e.Errorf("%s: condition is %+v, Secret is %v", policy, ready, e.secret())
			}
			e.rotate("hunter2")
			e.pass(time.Hour)
			e.want("hunter2", 2*want.rollouts)
		})
	}
}

func TestSwitchBetweenDeclaredAndExternal(t *testing.T) {
	run(t, func(e *env) {
		e.commit(web, declaredDB)
		uid := e.secret().UID
		e.vault.Seal()
		e.commit(web, external(extractDB))
		e.want("hunter2", 0)
		e.vault.Unseal()
		e.pass(time.Minute)
		e.want("hunter2", 0)
		if retention.IsRetained(e.secret()) || !esapi.IsFetched(e.secret()) {
			e.Errorf("annotations are %v", e.secret().Annotations)
		}
		e.commit(web, declaredDB)
		e.want("hunter2", 0)
		e.rotate("second")
		e.commit(web, external(extractDB))
		e.want("second", 1)
		e.commit(web, external(extractDB), declaredDB)
		e.pass(2 * time.Hour)
		e.want("hunter2", 2)
		if e.secret().UID != uid || esapi.IsFetched(e.secret()) {
			e.Errorf("the Secret was deleted in between, or is still marked: %v", e.secret().ObjectMeta)
		}
		e.commit(web, external(extractDB))
		e.want("second", 3)
	})
}

func TestRemovedExternalSecretLeavesItsSecretWhilePodsNeedIt(t *testing.T) {
	run(t, func(e *env) {
		e.commit(external(extractDB))
		pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "old"}}
		ref := &corev1.SecretEnvSource{LocalObjectReference: corev1.LocalObjectReference{Name: "db"}}
		pod.Spec.Containers = []corev1.Container{{EnvFrom: []corev1.EnvFromSource{{SecretRef: ref}}}}
		statetest.Put(e, e.store, pod)
		e.commit()
		e.want("hunter2", 0)
		statetest.Update(e, e.store, func(tx *state.Txn) {
			stored, _ := state.Get[*corev1.Pod](tx, state.KeyOf(pod))
			tx.Delete(stored)
		})
		e.pass(time.Second)
		if e.secret() != nil {
			e.Error("the Secret is still there")
		}
	})
}

// A case wants either the Secret's data, or a part of the error.
func TestSecretIsBuiltFromTheValues(t *testing.T) {
	const password = `data: [{secretKey: p, remoteRef: {key: db, property: password}}]`
	for _, tc := range []struct{ spec, want string }{
		{`dataFrom: [{extract: {key: app/a}}]`, "map[b64:aGk= p:first x_y:plain]"},
		{`dataFrom: [{extract: {key: app/a}}], ` + password, "map[b64:aGk= p:hunter2 x_y:plain]"},
		{`dataFrom: [{extract: {key: app/a, decodingStrategy: Auto, conversionStrategy: Unicode}}]`,
			"map[b64:hi p:first x_U002f_y:plain]"},
		{`dataFrom: [{find: {name: {regexp: "^db"}}, rewrite: [{regexp: {source: "d(.)", target: "$1$1"}},
			{transform: {template: "{{.value}}.json"}}]}]`, `map[bb.json:{"password":"hunter2"}]`},
		{`target: {template: {data: {url: "db://{{.p}}"}}}, ` + password, "map[url:db://hunter2]"},
		{`target: {template: {mergePolicy: Merge, data: {user: me}}}, ` + password, "map[p:hunter2 user:me]"},
		{`target: {template: {data: {url: "{{.none}}"}}}, ` + password, "template url: an action failed"},
		{`target: {template: {type: kubernetes.io/tls}}, ` + password, "invalid: data[tls.crt] is required"},
		{`target: {template: {type: kubernetes.io/dockerconfigjson, data: {.dockerconfigjson: "{{.p}}"}}}, ` + password,
			"must be valid JSON"},
		{`dataFrom: [{extract: {key: db, decodingStrategy: Base64}}]`, "a value is not valid Base64"},
		{`dataFrom: [{extract: {key: app/a}, rewrite: [{regexp: {source: ".+", target: x}}]}]`, "the same name"},
		{`data: [{secretKey: p, remoteRef: {key: app/denied}}]`, "key p: the store responded with 403"},
	} {
		run(t, func(e *env) {
			e.vault.Put("app/a", map[string]any{"p": "first", "b64": "aGk=", "x/y": "plain"})
			e.commit(external(strings.ReplaceAll(tc.spec, "\t", " ")))
			got := e.external().Ready().Message
			if secret := e.secret(); secret != nil {
				got = fmt.Sprintf("%s", secret.Data)
			}
			if !strings.Contains(got, tc.want) {
				e.Errorf("%s: got %s, want %s", tc.spec, got, tc.want)
			}
			e.wantNoLeak()
		})
	}
}

// wantNoLeak checks that only Secrets and their Sources hold values, tokens or parts of responses (P11).
func (e *env) wantNoLeak() {
	e.stop()
	for _, kind := range object.Kinds() {
		for obj := range state.ListKind(e.store.View(), kind, "") {
			if kind.Redact != nil {
				obj = kind.Redact(obj)
			}
			_ = json.NewEncoder(&e.log).Encode(obj)
		}
	}
	for _, text := range []string{"hunter2", "aHVudGVyMg", "hvs.", vaulttest.Leak} {
		if strings.Contains(e.log.String(), text) {
			e.Errorf("P11: %s is in:\n%s", text, &e.log)
		}
	}
}

// Lint rejects these stores. The leader must refuse them, too.
func TestStoreStaysWithinItsNamespaces(t *testing.T) {
	const namespace = `{apiVersion: v1, kind: Namespace, metadata: {name: other}}`
	borrowing := strings.NewReplacer("namespace: default", "namespace: other", "key: id", "key: id, namespace: default")
	limited := strings.NewReplacer("kind: SecretStore", "kind: ClusterSecretStore", ", namespace: default", "",
		"spec: {", "spec: {conditions: [{namespaces: [other]}], ")
	for want, manifests := range map[string][]string{
		"Secret other/login does not exist": {borrowing.Replace(vaultStore), borrowing.Replace(external(extractDB))},
		"do not allow this namespace": {
			limited.Replace(vaultStore),
			strings.Replace(external(extractDB), "name: vault", "name: vault, kind: ClusterSecretStore", 1),
		},
	} {
		run(t, func(e *env) {
			e.commit(append(manifests, namespace)...)
			for found := range state.List[*esapi.ExternalSecret](e.store.View(), "") {
				if !strings.Contains(found.Ready().Message, want) || e.vault.Count("/") > 0 {
					e.Errorf("condition is %+v after %d requests, want %q", found.Ready(), e.vault.Count("/"), want)
				}
			}
		})
	}
}

func TestServicesResolveToTheirClusterIP(t *testing.T) {
	service := &corev1.Service{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "vault"}}
	service.Spec.ClusterIP = "10.96.0.9"
	view := statetest.New(t, service).View()
	for address, want := range map[string]string{
		"vault.default:8200":                   "10.96.0.9:8200",
		"vault.default.svc.cluster.local:8200": "10.96.0.9:8200",
		"vault.example.com:8200":               "vault.example.com:8200",
		"none.default.svc:8200":                "",
		"a.b.default.svc:8200":                 "",
	} {
		if _, got, err := resolveHost(view, address); got != want || (err != nil) != (want == "") {
			t.Errorf("%s resolves to %q and %v, want %q", address, got, err, want)
		}
	}
}
