package policy_test

import (
	"slices"
	"testing"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/loadtest"
	"github.com/mainstay-cluster/mainstay/state"
)

const unreadable = "fails policy p: validations[0] reads a Secret's value or an encrypted field, " +
	"which policies cannot see"

func TestP11PolicyCannotGuessASecret(t *testing.T) {
	secret := manifest("v1", "Secret", "name: s", "stringData: {password: hunter2}")
	asParams := binding("Deny", "paramRef: {name: s, parameterNotFoundAction: Deny}")
	for _, guess := range []string{"aHVudGVyMg==", "d3Jvbmc="} {
		expect(t, lint(t, &load.Loader{}, secret, binding("Deny", ""),
			policyFor("secrets", "object.data.password == '"+guess+"'", "")),
			"Secret default/s: data.password: "+unreadable)
		expect(t, lint(t, &load.Loader{}, secret, asParams, pod("name: x", ""),
			policyFor("pods", "params.data.password == '"+guess+"'", "paramKind: {apiVersion: v1, kind: Secret}")),
			"Pod default/x: "+unreadable)
	}
	expect(t, lint(t, &load.Loader{}, secret, binding("Deny", ""),
		policyFor("secrets", "has(object.data.password) && object.data.all(key, key == 'password')", "")))
}

func TestP11PolicyErrorsRepeatNoValue(t *testing.T) {
	got := lint(t, &load.Loader{}, binding("Deny", ""), configMap("name: c", "v: hunter2"),
		policyFor("configmaps", "{'a': true}[object.data.v]", ""))
	expect(t, got, "ConfigMap default/c: data.v: fails policy p: validations[0] reads a key that is not set")
}

// checkEncrypted returns the messages for a tree with one encrypted file. They must be the same with and without the
// key.
func checkEncrypted(t *testing.T, flags load.MinimumFlags, keys, encrypted, plain string) (messages []string) {
	t.Helper()
	key, l := loadtest.NewKey(t), loaderWith(t, flags)
	l.Server = &load.Server{Key: key}
	tree := load.Files(map[string][]byte{
		"encrypted.yaml": []byte(loadtest.Encrypt(t, key, "encrypted.yaml", keys, encrypted)),
		"plain.yaml":     []byte(plain),
	}, "")
	_, problems, err := l.Load(t.Context(), tree)
	_, decrypted, decryptedErr := l.LoadDecrypted(t.Context(), tree)
	if err != nil || decryptedErr != nil || !slices.Equal(problems, decrypted) {
		t.Errorf("without the key: %v, %v\nwith the key: %v, %v", problems, err, decrypted, decryptedErr)
	}
	for _, p := range problems {
		messages = append(messages, p.Message)
	}
	return messages
}

func TestP11PolicyCannotReadOrMissAnEncryptedField(t *testing.T) {
	const container = "object.spec.containers[0]"
	for name, tc := range map[string]struct{ keys, expression, want string }{
		"value":      {"^image$", container + ".image != 'app:latest'", unreadable},
		"list item":  {"^args$", "!('app:latest' in " + container + ".args)", unreadable},
		"a default":  {"^image$", container + ".imagePullPolicy == 'Always'", unreadable},
		"a neighbor": {"^image$", container + ".name == 'other'", "fails policy p: bad"},
	} {
		t.Run(name, func(t *testing.T) {
			for _, value := range []string{"app:latest", "app:1"} {
				web := deployment("name: x", "image: '"+value+"', args: ['"+value+"']")
				policies := policyFor("pods", tc.expression, "") + binding("Deny", "")
				expect(t, checkEncrypted(t, load.MinimumFlags{}, tc.keys, web, policies), tc.want)
			}
		})
	}
}

func TestEncryptionDoesNotHideAViolationOfAPolicy(t *testing.T) {
	store := manifest("external-secrets.io/v1", "SecretStore", "name: s",
		"spec: {provider: {webhook: {timeout: 5s, url: 'http://a'}}}")
	account := manifest("v1", "ServiceAccount", "name: admin", "")
	for key, tc := range map[string]struct{ manifest, resource, expression, want string }{
		"hostPID": {pod("name: x", "hostPID: true"), "pods", "!object.spec.?hostPID.orValue(false)", unreadable},
		"serviceAccount": {
			pod("name: x", "serviceAccount: admin"), "pods", "object.spec.serviceAccountName != 'admin'", unreadable,
		},
		"timeout": {
			store, "secretstores", "object.spec.provider.webhook.?url.orValue('') != 'http://a'", "fails policy p: bad",
		},
	} {
		t.Run(key, func(t *testing.T) {
			plain := account + policyFor(tc.resource, tc.expression, "") + binding("Deny", "")
			expect(t, checkEncrypted(t, load.MinimumFlags{}, "^"+key+"$", tc.manifest, plain), tc.want)
		})
	}
}

func TestPolicyCannotReadADefaultFromAnEncryptedField(t *testing.T) {
	const (
		limits   = "image: app, resources: {limits: {cpu: '64'}"
		requests = "quantity(object.spec.containers[0].resources.requests.cpu).isLessThan(quantity('2'))"
	)
	limitRange := manifest("v1", "LimitRange", "name: l", "spec: {limits: [{type: Container, default: {cpu: '64'}}]}")
	for name, tc := range map[string]struct{ keys, encrypted, plain, want string }{
		"Deployment": {"^limits$", deployment("name: x", limits+"}"), "", unreadable},
		"Pod": {
			"^limits$", manifest("v1", "Pod", "name: x", "spec: {containers: [{name: a, "+limits+"}}]}"),
			"", unreadable,
		},
		"own request": {"^limits$", deployment("name: x", limits+", requests: {cpu: '1'}}"), "", ""},
		"LimitRange":  {"^default$", limitRange, pod("name: x", ""), unreadable},
	} {
		t.Run(name, func(t *testing.T) {
			plain := tc.plain + policyFor("pods", requests, "") + binding("Deny", "")
			expect(t, checkEncrypted(t, load.MinimumFlags{}, tc.keys, tc.encrypted, plain), tc.want)
		})
	}
}

func TestP11PolicyCannotReadARecordedValue(t *testing.T) {
	l := &load.Loader{Recorded: func(kind object.Kind, _ state.Key) []object.EncryptedField {
		if kind.Kind != "ConfigMap" {
			return nil
		}
		return []object.EncryptedField{{Path: []string{"data", "v"}}}
	}}
	got := lint(t, l, configMap("name: c", "v: hunter2"),
		policyFor("configmaps", "object.data.v == 'hunter2'", ""), binding("Deny", ""))
	expect(t, got, "ConfigMap default/c: data.v: "+unreadable)
}

func TestEncryptionDoesNotHideAViolationOfTheMinimum(t *testing.T) {
	const why = ": the servers enforce Pod Security level baseline"
	flags := load.MinimumFlags{PodSecurity: "baseline"}
	for _, value := range []string{"true", "false"} {
		expect(t, checkEncrypted(t, flags, "^hostPID$", pod("name: x", "hostPID: "+value), ""),
			"must not be encrypted"+why)
	}
	expect(t, checkEncrypted(t, flags, "^provisioner$", class("parameters: {o: bind}"), ""),
		"must not have encrypted values"+why)
}
