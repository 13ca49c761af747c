package addon_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/loadtest"
)

const (
	vaultStore = `apiVersion: external-secrets.io/v1beta1
kind: SecretStore
metadata: {name: store}
spec:
  provider:
    vault:
      server: https://vault.example.com
      path: secret
      auth:
        tokenSecretRef: {name: login, key: token}
`
	awsStore = `apiVersion: external-secrets.io/v1
kind: SecretStore
metadata: {name: store}
spec: {retrySettings: {maxRetries: 5}, provider: {aws: {service: SecretsManager}}}
`
	webhookStore = `apiVersion: external-secrets.io/v1
kind: SecretStore
metadata: {name: store}
spec:
  provider:
    webhook:
      url: "https://example.com/{{ .remoteRef.key }}"
      secrets: [{name: auth, secretRef: {name: login}}]
`
	connectStore = `apiVersion: external-secrets.io/v1
kind: SecretStore
metadata: {name: store}
spec:
  provider:
    onepassword:
      connectHost: http://connect.secrets.svc:8080
      vaults: {Shop: 1, Shared: 2}
      auth: {secretRef: {connectTokenSecretRef: {name: login, key: token}}}
`
	kubernetesStore = `apiVersion: external-secrets.io/v1
kind: SecretStore
metadata: {name: store}
spec:
  provider:
    kubernetes:
      server: {url: kubernetes.default, caProvider: {type: ConfigMap, name: kube-root-ca.crt, key: ca.crt}}
      auth: {serviceAccount: {name: default}}
`
	storeLogin = "{apiVersion: v1, kind: Secret, metadata: {name: login}, stringData: {token: t}}\n"
	declaredDB = "{apiVersion: v1, kind: Secret, metadata: {name: db}, stringData: {password: p}}\n"
	externalDB = `apiVersion: external-secrets.io/v1
kind: ExternalSecret
metadata: {name: db}
spec:
  secretStoreRef: {name: store}
  data:
  - secretKey: password
    remoteRef: {key: db, property: password}
`
	secretUser = `apiVersion: v1
kind: Pod
metadata: {name: app}
spec: {containers: [{name: a, image: a, env: [{name: P, valueFrom: {secretKeyRef: {name: db, key: password}}}]}]}
`
)

// externalTree returns a working repository, in which some files are replaced.
func externalTree(replaced map[string]string) map[string]string {
	files := map[string]string{"store.yaml": vaultStore, "login.yaml": storeLogin, "db.yaml": externalDB}
	files["pod.yaml"] = secretUser
	for name, text := range replaced {
		files[name+".yaml"] = text
	}
	return files
}

func TestExternalSecretProblems(t *testing.T) {
	type files = map[string]string
	clusterStore := edit(vaultStore, "kind: Sec", "kind: ClusterSec") + "  conditions: [{namespaces: [a]}]\n"
	fromCluster := edit(externalDB, "{name: store}", "{name: store, kind: ClusterSecretStore}")
	for want, replaced := range map[string]files{
		"db.yaml:5:20 … SecretStore default/store is not declared": {"store": ""},
		"store.yaml:10:26 … `mainstay secret create login -n default --from-literal token=...`": {
			"login": "",
		},
		"store.yaml:10:9 … has no such key": {"login": edit(storeLogin, "token", "other")},
		"store.yaml:10: … only objects in its own namespace": {
			"store": edit(vaultStore, "key: token", "key: token, namespace: kube-system"),
		},
		"store.yaml:10:9 … comes from this store": {"login": edit(externalDB, "{name: db}", "{name: login}")},
		"store.yaml:8:7 … vault.readYourWrites":   {"store": edit(vaultStore, "path: secret", "readYourWrites: true")},
		"store.yaml:10:9 … log in with":           {"store": edit(vaultStore, "tokenSecretRef", "ldap")},
		"store.yaml:8: … needs the label":         {"store": webhookStore},
		"store.yaml:7:15 … must be a URL":         {"store": edit(vaultStore, "//", "//me:hunter2@")},
		"db.yaml:5:20 … does not allow namespace": {"store": clusterStore, "db": fromCluster},
		"db.yaml:5:20 … provider aws … `mainstay secret create db -n default --from-literal password=...`": {
			"store": awsStore,
		},
		"store.yaml:8: … the same number":              {"store": edit(connectStore, "Shared: 2", "Shared: 1")},
		"store.yaml:7: … must be a URL":                {"store": edit(connectStore, "//", "//me:hunter2@")},
		"store.yaml:9: … mainstay secret create login": {"store": connectStore, "login": ""},
		"db.yaml:8: … has no versions": {
			"store": connectStore,
			"db":    edit(externalDB, "key: db", "key: db, version: a"),
		},
		"store.yaml:7: … Secrets of other clusters": {
			"store": edit(kubernetesStore, "kubernetes.default", "https://kubernetes.default.example.com"),
		},
		"store.yaml:8: … only with auth.serviceAccount": {
			"store": edit(kubernetesStore, "auth: {", "auth: {token: {bearerToken: {name: login}}, "),
		},
		"db.yaml:9:3 … spec.syncWindows": {"db": externalDB + "  syncWindows: {kind: allow}\n"},
		"db.yaml:9: … use Owner":         {"db": externalDB + "  target: {creationPolicy: Merge}\n"},
		"db.yaml:9: … calls the function now": {
			"db": externalDB + "  target: {template: {data: {password: '{{now}}'}}}\n",
		},
		"db.yaml:9: … cannot be a template": {
			"db": externalDB + "  target: {template: {metadata: {labels: {a: '{{.password}}'}}}}\n",
		},
		"db.yaml:9: … which has no tags": {
			"store": vaultStore + "      version: v1\n",
			"db":    externalDB + "  dataFrom: [{find: {tags: {a: b}}}]\n",
		},
		"pod.yaml:4: … creates no such key": {"db": edit(externalDB, "secretKey: password", "secretKey: user")},
		"pod.yaml:4: … cannot pull images": {
			"pod": edit(secretUser, "spec: {", "spec: {imagePullSecrets: [{name: db}], "),
		},
		"second.yaml:9: … already the target": {
			"second": edit(externalDB, "{name: db}", "{name: second}") + "  target: {name: db}\n",
		},
	} {
		_, problems := loadtest.Load(t, externalTree(replaced))
		ok := len(problems) == 1 && !strings.Contains(problems[0], "hunter2")
		for part := range strings.SplitSeq(want, " … ") {
			ok = ok && strings.Contains(problems[0], part)
		}
		if !ok {
			t.Errorf("problems are %q, want one with %q", problems, want)
		}
	}
}

func TestExternalSecretNotes(t *testing.T) {
	type files = map[string]string
	loadtest.CheckNotes(t, map[string]loadtest.NoteCase{
		"vault":   {Files: externalTree(nil)},
		"openBao": {Files: externalTree(files{"store": edit(vaultStore, "vault:", "openBao:")})},
		"webhook": {Files: externalTree(files{
			"store": webhookStore,
			"login": edit(storeLogin, "name: login", "name: login, labels: {external-secrets.io/type: webhook}"),
		})},
		"onepassword": {Files: externalTree(files{"store": connectStore})},
		"onepassword at a short name": {
			Files: externalTree(files{"store": edit(connectStore, ".secrets.svc", "")}),
			Want:  []string{"store.yaml:7 … NAME.NAMESPACE.svc"},
		},
		"onepassword deletes nothing": {
			Files: externalTree(files{
				"store": connectStore,
				"db":    externalDB + "  target: {deletionPolicy: Delete}\n",
			}),
			Want: []string{"db.yaml:9 … keeps its values"},
		},
		"kubernetes": {Files: externalTree(files{
			"store": kubernetesStore,
			"db":    edit(externalDB, "key: db", "key: login"),
		})},
		"kubernetes without the Secret": {
			Files: externalTree(files{"store": kubernetesStore, "db": edit(externalDB, "key: db", "key: other")}),
			Want:  []string{"db.yaml:8 … names no Secret"},
		},
		"unknown keys": {Files: externalTree(files{
			"db": edit(externalDB, "secretKey: password", "secretKey: user") + "  dataFrom: [{extract: {key: db}}]\n",
		})},
		"another provider, and a declared Secret": {
			Files: externalTree(files{"store": awsStore, "secret": declaredDB}),
			Want:  []string{"db.yaml:1 … fetches nothing", "store.yaml:4 … the provider aws is not supported"},
		},
	})
}

func externalDefinition(kind string) string {
	return fmt.Sprintf(`apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: %[2]ss.external-secrets.io}
spec:
  group: external-secrets.io
  scope: Namespaced
  names: {kind: %[1]s, plural: %[2]ss}
  versions:
  - name: v1
    served: true
    storage: true
    schema: &any {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}
  - {name: v1beta1, served: true, storage: false, schema: *any}
---
`, kind, strings.ToLower(kind))
}

// These repositories loaded before the kinds were built in.
func TestRepositoryWithTheOperatorsDefinitionsLoads(t *testing.T) {
	type files = map[string]string
	definitions := externalDefinition("ExternalSecret") + externalDefinition("SecretStore") +
		externalDefinition("PushSecret")
	for name, tc := range map[string]struct {
		replaced   files
		note       string
		wantCustom int
	}{
		"supported":         {files{}, "", 0},
		"no store":          {files{"store": ""}, "is not declared", 0},
		"another provider":  {files{"store": awsStore}, "mainstay secret create db", 0},
		"unsupported field": {files{"db": externalDB + "  target: {creationPolicy: Merge}\n"}, "only stored", 1},
		"another kind":      {files{"db": edit(externalDB, "ExternalSecret", "PushSecret")}, "only stored", 1},
	} {
		tc.replaced["crds"], tc.replaced["pod"] = definitions, ""
		set, problems := loadtest.Load(t, externalTree(tc.replaced))
		custom := 0
		for _, o := range set.Objects {
			if _, ok := o.Object.(*object.Custom); ok {
				custom++
			}
		}
		if len(problems) > 0 || custom != tc.wantCustom || !strings.Contains(fmt.Sprint(set.Notes), tc.note) {
			t.Errorf("%s: %d custom objects, problems %q, notes %v", name, custom, problems, set.Notes)
		}
	}
}

func TestNewProvidersNeedLevel7(t *testing.T) {
	for store, want := range map[string]int{vaultStore: 0, connectStore: 7, kubernetesStore: 7} {
		set, _ := loadtest.Load(t, externalTree(map[string]string{"store": store}))
		got := 0
		for _, o := range set.Objects {
			if o.Kind.Kind == "SecretStore" {
				got = o.Kind.RequiredLevel(o.Object)
			}
		}
		if got != want {
			t.Errorf("needs level %d, want %d:\n%s", got, want, store)
		}
	}
}
