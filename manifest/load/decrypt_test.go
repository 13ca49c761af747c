package load_test

import (
	"encoding/base64"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/mainstay-cluster/mainstay/internal/agekey"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/loadtest"
)

const (
	password = "hunter2-planted"
	dbSecret = "apiVersion: v1\nkind: Secret\nmetadata: {name: db}\nstringData:\n  password: " + password + "\n"
)

// plainFile is a file of a test. If regex is set, the values that it matches are encrypted; "." matches all.
type plainFile struct{ regex, text string }

func encryptAll(t testing.TB, key *agekey.Key, files map[string]plainFile) (plain, encrypted map[string]string) {
	t.Helper()
	plain, encrypted = map[string]string{}, map[string]string{}
	for name, f := range files {
		plain[name], encrypted[name] = f.text, f.text
		if f.regex != "" {
			encrypted[name] = loadtest.Encrypt(t, key, name, f.regex, f.text)
		}
	}
	return plain, encrypted
}

func treeOf(files map[string]string) load.Tree {
	data := map[string][]byte{}
	for name, text := range files {
		data[name] = []byte(text)
	}
	return load.Files(data, "")
}

func serverLoader(key *agekey.Key) *load.Loader { return &load.Loader{Server: &load.Server{Key: key}} }

// loaded is the result of a load.
type loaded struct {
	load.Set
	problems []object.Problem
}

func resultOf(t testing.TB) func(load.Set, []object.Problem, error) loaded {
	return func(set load.Set, problems []object.Problem, err error) loaded {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return loaded{set, problems}
	}
}

func (r loaded) declared() (all []string) {
	for _, o := range r.Objects {
		_, _, declared := o.Stored()
		all = append(all, string(declared))
	}
	return all
}

func (r loaded) encryptedFields() (all []object.EncryptedField) {
	for _, o := range r.Objects {
		all = append(all, o.Encrypted...)
	}
	return all
}

func (r loaded) messages() string {
	var b strings.Builder
	for _, p := range slices.Concat(r.problems, r.Notes) {
		fmt.Fprintln(&b, p, p.Subject)
	}
	return b.String()
}

func hasPassword(text string) bool {
	return strings.Contains(text, password) ||
		strings.Contains(text, base64.StdEncoding.EncodeToString([]byte(password)))
}

const podWithEnv = `apiVersion: v1
kind: Pod
metadata: {name: web}
spec:
  containers:
  - name: web
    image: nginx
    env:
    - {name: URL, value: "postgres://app:@db"}
`

const keepNames = "generatorOptions: {disableNameSuffixHash: true}\n"

// encryptedTrees are valid trees. Each is the same as its plain form once it is decrypted.
var encryptedTrees = map[string]map[string]plainFile{
	"several documents": {"a.yaml": {loadtest.SecretValues, dbSecret + `---
apiVersion: v1
kind: Secret
metadata: {name: pull}
type: kubernetes.io/dockerconfigjson
data: {.dockerconfigjson: eyJhdXRocyI6e319}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: settings}
data: {mode: "yes", empty: ""}
`}},
	"a large file": {"a.yaml": {loadtest.SecretValues, dbSecret + "---\n" +
		strings.Replace(dbSecret, "db", "big", 1) + "  padding: " + strings.Repeat("x", 40<<10) + "\n"}},
	"a List in JSON": {"a.json": {loadtest.SecretValues, `{"apiVersion": "v1", "kind": "List", "items": [
		{"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "a"}, "stringData": {"p": "` + password + `"}}]}`}},
	"typed values and references": {
		"db.yaml": {"^stringData$", dbSecret},
		"a.yaml": {"^(replicas|containers|ports|hostNetwork)$", `apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  replicas: 3
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      hostNetwork: true
      containers:
      - name: web
        image: nginx
        args:
        # a comment becomes an encrypted list item
        - --password=` + password + `
        resources: {requests: {cpu: 0.5, memory: 1Gi}, limits: {memory: 2Gi}}
        env: [{name: P, valueFrom: {secretKeyRef: {name: db, key: password}}}]
---
apiVersion: v1
kind: Service
metadata: {name: web}
spec:
  type: NodePort
  selector: {app: web}
  ports: [{name: http, port: 80, nodePort: 30080}, {name: https, port: 443, nodePort: 30443, protocol: TCP}]
`},
		"ingress.yaml": {"", `apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: web}
spec: {defaultBackend: {service: {name: web, port: {number: 80}}}}
`}},
	"a custom resource": {
		"crd.yaml": {"", `apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: logins.example.com}
spec:
  group: example.com
  names: {kind: Login, plural: logins}
  scope: Namespaced
  versions:
  - name: v1
    served: true
    storage: true
    schema:
      openAPIV3Schema:
        type: object
        properties:
          spec: {type: object, properties: {word: {type: string, pattern: ^hunter}, tries: {type: integer, minimum: 2}}}
`},
		"a.yaml": {"^spec$", "apiVersion: example.com/v1\nkind: Login\nmetadata: {name: a}\n" +
			"spec: {word: " + password + ", tries: 3}\n"}},
	"a hook that a Pod needs": {
		"db.yaml": {loadtest.SecretValues,
			strings.Replace(dbSecret, "db}", "db, annotations: {helm.sh/hook: test}}", 1)},
		"pod.yaml": {"", podWithEnv + "    envFrom: [{secretRef: {name: db}}]\n"}},
	"resources and patches": {
		"kustomization.yaml": {"", "namePrefix: a-\nresources: [db.yaml, pod.yaml]\npatches: [{path: patch.yaml}]\n"},
		"db.yaml":            {loadtest.SecretValues, dbSecret},
		"pod.yaml":           {"", podWithEnv},
		"patch.yaml":         {"^value$", strings.Replace(podWithEnv, "app:", "app:"+password, 1)}},
	"generators": {
		"kustomization.yaml": {"", keepNames + `secretGenerator:
- {name: db, envs: [db.env], files: [key.bin, app=config.yaml]}
configMapGenerator:
- {name: settings, envs: [db.env], files: [config.yaml]}
`},
		"db.env":      {".", "# comment\nPASSWORD=" + password + "\nLINES=a\\nb\nEMPTY=\n"},
		"key.bin":     {".", "\x00\xff\xfe binary"},
		"config.yaml": {".", "password: " + password + "\nport: 5432\n"}},
	"replacements": {
		"kustomization.yaml": {"", keepNames + `resources: [db.yaml, pod.yaml]
secretGenerator: [{name: generated, envs: [db.env]}]
replacements:
- source: {kind: Secret, name: db, fieldPath: stringData.password}
  targets:
  - select: {kind: Pod}
    fieldPaths: [spec.containers.0.env.0.value]
    options: {delimiter: "@", index: 0}
- source: {kind: Secret, name: generated, fieldPath: data.PASSWORD}
  targets: [{select: {kind: Pod}, fieldPaths: [spec.containers.0.env.1.value]}]
`},
		"db.yaml":  {loadtest.SecretValues, dbSecret},
		"db.env":   {".", "PASSWORD=" + password + "\n"},
		"pod.yaml": {"", podWithEnv + "    - {name: ENCODED, value: x}\n"}},
}

func TestDecryptedTreeEqualsPlainTree(t *testing.T) {
	key := loadtest.NewKey(t)
	for name, files := range encryptedTrees {
		t.Run(name, func(t *testing.T) {
			plain, encrypted := encryptAll(t, key, files)
			want := resultOf(t)(new(load.Loader).Load(t.Context(), treeOf(plain)))
			got := resultOf(t)(serverLoader(key).LoadDecrypted(t.Context(), treeOf(encrypted)))
			if len(want.problems)+len(got.problems) > 0 {
				t.Fatalf("plain: %v\nencrypted: %v", want.problems, got.problems)
			}
			if diff := cmp.Diff(want.declared(), got.declared()); diff != "" {
				t.Errorf("-want +got:\n%s", diff)
			}
		})
	}
}

// The server's Loader also plans pull requests, before and after it has decrypted the same files.
func TestP11LoadAcceptsEncryptedTreesAndNeverDecrypts(t *testing.T) {
	key := loadtest.NewKey(t)
	for name, files := range encryptedTrees {
		t.Run(name, func(t *testing.T) {
			_, encrypted := encryptAll(t, key, files)
			l := serverLoader(key)
			keyless := resultOf(t)(new(load.Loader).Load(t.Context(), treeOf(encrypted)))
			decrypted := resultOf(t)(l.LoadDecrypted(t.Context(), treeOf(encrypted)))
			before := l.Stats().Decrypted
			again := resultOf(t)(l.Load(t.Context(), treeOf(encrypted)))
			if len(keyless.problems) > 0 || len(keyless.Objects) != len(decrypted.Objects) {
				t.Fatalf("%d objects, want %d: %v", len(keyless.Objects), len(decrypted.Objects), keyless.problems)
			}
			if diff := cmp.Diff(keyless.declared(), again.declared()); diff != "" || l.Stats().Decrypted != before {
				t.Errorf("the key changes what Load returns:\n%s", diff)
			}
			if text := fmt.Sprint(again.declared(), again.messages(), decrypted.messages()); hasPassword(text) {
				t.Errorf("the password is in:\n%s", text)
			}
			fields := keyless.encryptedFields()
			if diff := cmp.Diff(fields, decrypted.encryptedFields()); diff != "" || len(fields) == 0 {
				t.Errorf("%d encrypted fields; -keyless +decrypted:\n%s", len(fields), diff)
			}
		})
	}
}

func TestEncryptedFieldsHavePathsAndDigests(t *testing.T) {
	key := loadtest.NewKey(t)
	fieldsOf := func() []object.EncryptedField {
		_, files := encryptAll(t, key, encryptedTrees["resources and patches"])
		return resultOf(t)(new(load.Loader).Load(t.Context(), treeOf(files))).encryptedFields()
	}
	first, second := fieldsOf(), fieldsOf()
	var paths []string
	for i, f := range first {
		paths = append(paths, strings.Join(f.Path, "."))
		if f.Digest == second[i].Digest {
			t.Errorf("%s has the same digest for two ciphertexts, so a guess can be confirmed", f.Path)
		}
	}
	slices.Sort(paths)
	if diff := cmp.Diff([]string{"data.password", "spec.containers.0.env.0.value"}, paths); diff != "" {
		t.Errorf("-want +got:\n%s", diff)
	}
}

func TestP11GeneratedNameDoesNotDependOnPlaintext(t *testing.T) {
	key := loadtest.NewKey(t)
	namesOf := func() [2]string {
		_, files := encryptAll(t, key, map[string]plainFile{
			"kustomization.yaml": {"", "secretGenerator: [{name: db, envs: [db.env]}]\n"},
			"db.env":             {".", "PASSWORD=" + password + "\n"},
		})
		keyless := resultOf(t)(new(load.Loader).Load(t.Context(), treeOf(files)))
		decrypted := resultOf(t)(serverLoader(key).LoadDecrypted(t.Context(), treeOf(files)))
		return [2]string{keyless.Objects[0].ID.Name, decrypted.Objects[0].ID.Name}
	}
	if first, second := namesOf(), namesOf(); first[0] != first[1] || first == second {
		t.Errorf("names without and with the key: %q, and after encrypting again: %q", first, second)
	}
}

func TestUnchangedFilesAreNotDecryptedAgain(t *testing.T) {
	key := loadtest.NewKey(t)
	_, files := encryptAll(t, key, map[string]plainFile{
		"db.yaml":                {loadtest.SecretValues, dbSecret},
		"pod.yaml":               {"", podWithEnv},
		"app/kustomization.yaml": {"", "namePrefix: a-\nresources: [db.yaml, pod.yaml]\n"},
		"app/db.yaml":            {loadtest.SecretValues, dbSecret},
		"app/pod.yaml":           {"", podWithEnv},
	})
	l := serverLoader(key)
	resultOf(t)(l.Load(t.Context(), treeOf(files)))
	for _, step := range []struct {
		file, text        string
		parsed, decrypted int64
	}{
		{"pod.yaml", podWithEnv, 0, 2}, // Load has parsed everything
		{"pod.yaml", podWithEnv + "# changed\n", 1, 0},
		{"app/pod.yaml", podWithEnv + "# changed\n", 1, 0},
		{"app/db.yaml", loadtest.Encrypt(t, key, "db.yaml", loadtest.SecretValues, dbSecret), 1, 1},
	} {
		files[step.file] = step.text
		before := l.Stats()
		got := resultOf(t)(l.LoadDecrypted(t.Context(), treeOf(files)))
		parsed, decrypted := l.Stats().Parsed-before.Parsed, l.Stats().Decrypted-before.Decrypted
		if parsed != step.parsed || decrypted != step.decrypted || !hasPassword(fmt.Sprint(got.declared())) {
			t.Errorf("%s: parsed %d and decrypted %d files, want %d and %d: %v",
				step.file, parsed, decrypted, step.parsed, step.decrypted, got.problems)
		}
	}
}

func TestMissingKeyIsOneProblemPerRecipient(t *testing.T) {
	key, other := loadtest.NewKey(t), loadtest.NewKey(t)
	files := map[string]string{}
	for i := range 3 {
		secret := strings.Replace(dbSecret, "db", fmt.Sprint("db", i), 1)
		files[fmt.Sprint(i, ".yaml")] = loadtest.Encrypt(t, key, "a.yaml", loadtest.SecretValues, secret)
	}
	for remedy, l := range map[string]*load.Loader{
		"the server has no key: restart every server with --key-file": serverLoader(nil),
		"the server's key is for " + other.Recipients()[0]:            serverLoader(other),
	} {
		planned := resultOf(t)(l.Load(t.Context(), treeOf(files)))
		got := resultOf(t)(l.LoadDecrypted(t.Context(), treeOf(files)))
		if len(got.problems) != 1 || !slices.Equal(got.problems, planned.problems) {
			t.Fatalf("activation: %v\nplan: %v", got.problems, planned.problems)
		}
		p, want := got.problems[0], "0.yaml:6:13: is encrypted for "+key.Recipients()[0]+", but "+remedy
		if p.Code != object.CodeMissingKey || p.Subject != key.Recipients()[0] ||
			!strings.HasPrefix(p.String(), want) || !strings.HasSuffix(p.Message, "(and 2 more)") {
			t.Errorf("got %s %q: %s\nwant %s", p.Code, p.Subject, p, want)
		}
	}
}

func TestFileThatWasEditedByHandIsRejected(t *testing.T) {
	key := loadtest.NewKey(t)
	original := loadtest.Encrypt(t, key, "a.yaml", loadtest.SecretValues, dbSecret)
	renamed := strings.Replace(original, "name: db", "name: x", 1)
	for name, others := range map[string]map[string]string{
		"manifest": {},
		"resource": {"kustomization.yaml": "resources: [db.yaml]\n"},
	} {
		files := map[string]string{"db.yaml": renamed}
		maps.Copy(files, others)
		l := serverLoader(key)
		for range 2 { // the failure must not be cached as a success
			got := resultOf(t)(l.LoadDecrypted(t.Context(), treeOf(files)))
			if len(got.problems) != 1 || got.problems[0].Code != object.CodeDecryptionFailed ||
				got.problems[0].Path != "db.yaml" || len(got.Objects) > 0 {
				t.Errorf("%s: %d objects, %v", name, len(got.Objects), got.problems)
			}
		}
	}
}

func TestP11ProblemsRepeatNoDecryptedValue(t *testing.T) {
	const hidden = "is rejected after decryption"
	key := loadtest.NewKey(t)
	for name, tc := range map[string]struct {
		files map[string]plainFile
		want  string
	}{
		"validation": {
			map[string]plainFile{"a.yaml": {"^restartPolicy$", podWithEnv + "  restartPolicy: " + password + "\n"}},
			"Pod default/web: spec.restartPolicy: " + hidden,
		},
		"reference": {
			map[string]plainFile{
				"a.yaml": {"^envFrom$", podWithEnv + "    envFrom: [{secretRef: {name: " + password + "}}]\n"},
			},
			"spec.containers[0].envFrom[0].secretRef: " + hidden,
		},
		"a Secret keeps its message": {
			map[string]plainFile{"a.yaml": {"^data$", strings.Replace(dbSecret, "stringData", "data", 1)}},
			"a.yaml:6:13: Secret default/db: data[password]: must be base64 text",
		},
		"binary data": {
			map[string]plainFile{
				"kustomization.yaml": {"", "configMapGenerator: [{name: a, files: [a.bin]}]\n"},
				"a.bin":              {".", "\xff" + password},
			},
			"a.bin:1: decrypts to binary data",
		},
		"a wrong type is never excused": {
			map[string]plainFile{"a.yaml": {"^hostname$", podWithEnv + "  hostname: 5\n"}},
			"spec.hostname: must be text, not a number",
		},
	} {
		_, files := encryptAll(t, key, tc.files)
		got := resultOf(t)(serverLoader(key).LoadDecrypted(t.Context(), treeOf(files)))
		if text := got.messages(); len(got.problems) != 1 || !strings.Contains(text, tc.want) || hasPassword(text) {
			t.Errorf("%s: got\n%swant %q", name, text, tc.want)
		}
	}
}

func TestEncryptedCertificateIsCheckedOnActivation(t *testing.T) {
	key := loadtest.NewKey(t)
	_, files := encryptAll(t, key, map[string]plainFile{"a.yaml": {loadtest.SecretValues, `apiVersion: v1
kind: Secret
metadata: {name: tls}
type: kubernetes.io/tls
stringData: {tls.crt: "-----BEGIN ` + password + `-----\n-----END ` + password + `-----\n", tls.key: b}
---
apiVersion: v1
kind: Service
metadata: {name: web}
spec: {selector: {app: web}, ports: [{port: 80}]}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: web}
spec: {tls: [{secretName: tls}], defaultBackend: {service: {name: web, port: {number: 80}}}}
`}})
	const note = "browsers will warn"
	if text := resultOf(t)(new(load.Loader).Load(t.Context(), treeOf(files))).messages(); strings.Contains(text, note) {
		t.Errorf("without the key: %s", text)
	}
	text := resultOf(t)(serverLoader(key).LoadDecrypted(t.Context(), treeOf(files))).messages()
	if !strings.Contains(text, note) || hasPassword(text) {
		t.Errorf("with the key: %s", text)
	}
}
