package externalsecret

import (
	"strings"
	"testing"
	"time"
)

const (
	copyStore = `{apiVersion: external-secrets.io/v1, kind: SecretStore, metadata: {name: other, namespace: default},
  spec: {provider: {kubernetes: {remoteNamespace: shared, auth: {serviceAccount: {name: copier}}}}}}`
	copier       = `{apiVersion: v1, kind: ServiceAccount, metadata: {name: copier, namespace: default}}`
	sharedSecret = `{apiVersion: v1, kind: Secret, metadata: {name: db, namespace: shared},
  data: {password: aHVudGVyMg==}}` // hunter2
	copierBinding = `{apiVersion: rbac.authorization.k8s.io/v1, kind: RoleBinding,
  metadata: {name: copier, namespace: shared}, subjects: [{kind: ServiceAccount, name: copier, namespace: default}],
  roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: copier}}`
)

func copierRole(rule string) string {
	return `{apiVersion: rbac.authorization.k8s.io/v1, kind: Role, metadata: {name: copier, namespace: shared},
  rules: [{apiGroups: [""], ` + rule + `}]}`
}

// fromOther is like external, for the store "other".
func fromOther(spec string) string { return strings.Replace(external(spec), "vault", "other", 1) }

func TestP14KubernetesProviderNeedsTheAccountsPermission(t *testing.T) {
	const find = `dataFrom: [{find: {name: {regexp: db}}}]`
	const missing = `dataFrom: [{extract: {key: none}}]`
	for name, tc := range map[string]struct {
		rule, read string
		isAllowed  bool
	}{
		"get":              {"resources: [secrets], verbs: [get]", extractDB, true},
		"get by name":      {"resources: [secrets], verbs: [get], resourceNames: [db]", extractDB, true},
		"another name":     {"resources: [secrets], verbs: [get], resourceNames: [a]", extractDB, false},
		"a missing Secret": {"resources: [secrets], verbs: [get], resourceNames: [a]", missing, false},
		"another resource": {"resources: [configmaps], verbs: [get]", extractDB, false},
		"a wildcard":       {`resources: ["*"], verbs: [get]`, extractDB, false},
		"find with get":    {"resources: [secrets], verbs: [get]", find, false},
		"find with list":   {"resources: [secrets], verbs: [list]", find, true},
	} {
		run(t, func(e *env) {
			e.commit(copyStore, copier, copierBinding, copierRole(tc.rule), sharedSecret, fromOther(tc.read))
			message := e.external().Ready().Message
			isDenied := strings.Contains(message, "default/copier may not read")
			if isCopied := e.secret() != nil; isCopied != tc.isAllowed || isDenied == tc.isAllowed {
				e.Errorf("%s: copied: %t; %s", name, isCopied, message)
			}
		})
	}
}

func TestP3KubernetesProviderKeepsTheCopyOfAMissingSecret(t *testing.T) {
	run(t, func(e *env) {
		role := copierRole("resources: [secrets], verbs: [get]")
		db := fromOther(extractDB + ", target: {deletionPolicy: Delete}")
		e.commit(copyStore, copier, copierBinding, role, db, sharedSecret)
		e.want("hunter2", 0)
		e.commit(copyStore, copier, copierBinding, role, db)
		e.pass(time.Hour)
		e.want("hunter2", 0)
		if message := e.external().Ready().Message; !strings.Contains(message, "no such Secret") {
			e.Errorf("message is %q", message)
		}
	})
}

func TestOnePasswordStoreCreatesTheSecret(t *testing.T) {
	const store = `{apiVersion: external-secrets.io/v1, kind: SecretStore, metadata: {name: other, namespace: default},
  spec: {provider: {onepassword: {connectHost: "http://connect", vaults: {Shop: 1},
    auth: {secretRef: {connectTokenSecretRef: {name: login, key: id}}}}}}}`
	run(t, func(e *env) {
		e.commit(store, fromOther(extractDB))
		e.want("from Connect", 0)
	})
}
