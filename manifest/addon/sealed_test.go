package addon_test

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/child"
	"github.com/mainstay-cluster/mainstay/manifest/gotemplate"
	"github.com/mainstay-cluster/mainstay/manifest/gotemplate/render"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/loadtest"
)

func TestMain(m *testing.M) {
	load.ServeChild()
	child.Serve(map[string]child.Job{gotemplate.Job: render.Serve})
	os.Exit(m.Run())
}

// The values in testdata/values.txt are sealed with the first key for default/db, except:
//
//	$ROTATED    with the second key
//	$NAMESPACE  for the namespace default
//	$CLUSTER    cluster-wide
const planted = "hunter2-planted" // the plaintext of $STRICT

func fixture(t *testing.T, name string) string {
	text, err := os.ReadFile("testdata/" + name)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// sealedSecret has its spec on line 4.
func sealedSecret(metadata, spec string) string {
	return "apiVersion: bitnami.com/v1alpha1\nkind: SealedSecret\nmetadata: {" + metadata + "}\nspec: {" + spec + "}\n"
}

func db(spec string) string { return sealedSecret("name: db", spec) }

const password = "encryptedData: {password: $STRICT}"

// repo is a repository whose keys.yaml has the controller's keys in a SOPS file.
type repo struct {
	*load.Loader
	t     *testing.T
	files map[string]string
}

func newRepo(t *testing.T, manifest string) *repo {
	r := &repo{t: t, files: map[string]string{"db.yaml": manifest}}
	r.Loader = &load.Loader{Server: &load.Server{Key: loadtest.NewKey(t)}}
	r.setKeys(fixture(t, "keys.yaml"))
	return r
}

func (r *repo) setKeys(text string) {
	r.files["keys.yaml"] = loadtest.Encrypt(r.t, r.Server.Key, "keys.yaml", loadtest.SecretValues, text)
}

func (r *repo) tree() load.Tree {
	files := map[string][]byte{}
	for name, text := range r.files {
		for line := range strings.Lines(fixture(r.t, "values.txt")) {
			variable, ciphertext, _ := strings.Cut(strings.TrimSpace(line), " ")
			text = strings.ReplaceAll(text, "$"+variable, ciphertext)
		}
		files[name] = []byte(text)
	}
	return load.Files(files, "")
}

// result has the Secret in the namespace default, if there is one.
type result struct {
	load.Object
	secret          *corev1.Secret
	problems, notes string
}

func (r *repo) result(set load.Set, problems []object.Problem, err error) (out result) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
	for _, p := range problems {
		out.problems += p.String() + "\n"
	}
	for _, p := range set.Notes {
		out.notes += p.String() + "\n"
	}
	if strings.Contains(out.problems+out.notes, planted) {
		r.t.Errorf("a message repeats a value:\n%s%s", out.problems, out.notes)
	}
	for _, o := range set.Objects {
		if secret, ok := o.Object.(*corev1.Secret); ok && secret.Namespace == "default" {
			out.Object, out.secret = o, secret
		}
	}
	return out
}

func (r *repo) lint() result     { return r.result(r.Load(r.t.Context(), r.tree())) }
func (r *repo) activate() result { return r.result(r.LoadDecrypted(r.t.Context(), r.tree())) }

func (r result) wantData(t *testing.T, want map[string]string) {
	t.Helper()
	if r.secret == nil || r.notes != "" {
		t.Fatalf("problems and notes:\n%s%s", r.problems, r.notes)
	}
	got := map[string]string{}
	for key, value := range r.secret.Data {
		got[key] = string(value)
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("data (-want +got):\n%s", diff)
	}
}

func (r result) wantProblem(t *testing.T, pattern string) {
	t.Helper()
	if !regexp.MustCompile(`^` + pattern + `.*\n$`).MatchString(r.problems) {
		t.Errorf("want one problem like %q, got:\n%s", pattern, r.problems)
	}
}

func TestOpensWhatKubesealWrote(t *testing.T) {
	const scope = "name: other, annotations: {sealedsecrets.bitnami.com/%s-wide: 'true'}"
	for name, tc := range map[string]struct {
		manifest string
		want     map[string]string
	}{
		"strict, with two keys": {
			db("encryptedData: {a: $STRICT, b: $ROTATED, c: $EMPTY}"),
			map[string]string{"a": planted, "b": "rotated-planted", "c": ""},
		},
		"namespace-wide": {
			sealedSecret(fmt.Sprintf(scope, "namespace"), "encryptedData: {a: $NAMESPACE}"),
			map[string]string{"a": "\xff\x00binary"},
		},
		"cluster-wide": {
			sealedSecret(fmt.Sprintf(scope, "cluster"), "encryptedData: {a: $CLUSTER}"),
			map[string]string{"a": "everywhere"},
		},
		"templates": {
			db(password + ", template: {data: " +
				"{user: app, url: '{{ .user }}:{{ .password | upper }}', password: null}}"),
			map[string]string{"user": "app", "url": "app:HUNTER2-PLANTED"},
		},
		"a value hides a template": {
			db(password + ", template: {data: {password: other}}"),
			map[string]string{"password": planted},
		},
	} {
		t.Run(name, func(t *testing.T) { newRepo(t, tc.manifest).activate().wantData(t, tc.want) })
	}
}

func TestSecretHasTemplateAndLocation(t *testing.T) {
	got := newRepo(t, "# comment\n"+sealedSecret(
		"name: db, creationTimestamp: null, labels: {outer: a}, annotations: {helm.sh/resource-policy: keep}",
		"encryptedData: {.dockerconfigjson: $REGISTRY}, template: {type: kubernetes.io/dockerconfigjson, "+
			"immutable: true, metadata: {name: ignored, creationTimestamp: null, labels: {inner: b}}}",
	)).activate()
	if got.secret == nil {
		t.Fatal(got.problems)
	}
	const want = `"immutable":true,"kind":"Secret","metadata":{"annotations":{"helm.sh/resource-policy":"keep"},` +
		`"labels":{"inner":"b"},"name":"db","namespace":"default"},"type":"kubernetes.io/dockerconfigjson"}`
	if !strings.HasSuffix(string(got.Declared), want) || got.Path != "db.yaml" || got.Line != 2 {
		t.Errorf("%s:%d declares %s", got.Path, got.Line, got.Declared)
	}
}

func TestKustomizeBuildsSealedSecretsAndKeys(t *testing.T) {
	r := newRepo(t, db(password))
	r.files["kustomization.yaml"] = "resources: [keys.yaml, db.yaml]\n"
	r.activate().wantData(t, map[string]string{"password": planted})
	r.files["kustomization.yaml"] += "namePrefix: prod-\n"
	r.activate().wantProblem(t, "db.yaml:4:.*for the name default/prod-db")
}

func TestP11LoadNeverOpens(t *testing.T) {
	r := newRepo(t, db("encryptedData: {a: $STRICT, b: $EMPTY}, template: {data: {c: '{{ .a }}', d: literal}}"))
	active := r.activate()
	before := r.lint() // with everything in the caches
	if before.secret == nil || strings.Contains(fmt.Sprintf("%s", before.secret.Data), planted) {
		t.Fatalf("Load returned %v%s", before.secret, before.problems)
	}
	if diff := cmp.Diff(active.Encrypted, before.Encrypted); diff != "" || len(before.Encrypted) != 3 {
		t.Fatalf("encrypted fields = %v, want a, b and c in both modes:\n%s", before.Encrypted, diff)
	}
	r.files["db.yaml"] = strings.Replace(r.files["db.yaml"], "$STRICT", "$ROTATED", 1)
	var changed []string
	for i, field := range r.lint().Encrypted {
		if field.Digest != before.Encrypted[i].Digest {
			changed = append(changed, strings.Join(field.Path, "."))
		}
	}
	if !slices.Equal(changed, []string{"data.a", "data.c"}) {
		t.Errorf("changed fields = %q, want the value and the template", changed)
	}
	r.activate().wantData(t, map[string]string{"a": "rotated-planted", "b": "", "c": "rotated-planted", "d": "literal"})
}

func TestDecryptsOnlyWhatChanged(t *testing.T) {
	r := newRepo(t, db(password))
	r.activate()
	before := r.Stats().Unsealed
	r.files["db.yaml"] = "# another file\n" + db(password+", template: {metadata: {labels: {a: b}}}")
	r.setKeys(fixture(t, "keys.yaml")) // other ciphertext, same keys
	r.activate().wantData(t, map[string]string{"password": planted})
	if after := r.Stats().Unsealed; before == 0 || after != before {
		t.Errorf("%d attempts after the first load, and %d after the second", before, after)
	}
	r.setKeys(strings.Replace(fixture(t, "keys.yaml"), "active", "compromised", 1))
	r.activate().wantProblem(t, "db.yaml:5:.*none of the declared keys")
}

func TestP9LintFindsMistakes(t *testing.T) {
	pod := "---\n" + loadtest.PodWith("env: [{name: A, valueFrom: {secretKeyRef: {name: db, key: other}}}]")
	for want, manifest := range map[string]string{
		"db.yaml:4:.*kubeseal did not write": db("encryptedData: {other: "+planted+"}") + pod,
		"db.yaml:4:.*unknown field":          db("encryptedDatas: {}"),
		"db.yaml:4:.*kubeseal --re-encrypt":  db("data: $STRICT"),
		"db.yaml:4:.*must be an object":      db("template: []"),
		"db.yaml:4:.*function bcrypt":        db("template: {data: {a: '{{ bcrypt .b }}'}}"),
		"db.yaml:4:.*not a string":           db("template: {data: {a: 1}}"),

		`db.yaml:1:.*tls.key`: db("encryptedData: {tls.crt: $EMPTY}, template: {type: kubernetes.io/tls}"),

		"db.yaml:.*has no such key":                  db(password) + pod,
		"db.yaml:.*already declared at db.yaml:":     db(password) + "---\n" + db(password),
		`db.yaml:3:.*namespace "shop" is not declar`: sealedSecret("name: db, namespace: shop", password),
	} {
		newRepo(t, manifest).lint().wantProblem(t, want)
	}
}

func TestP9ActivationFindsMistakes(t *testing.T) {
	for want, manifest := range map[string]string{
		"for the name default/moved": sealedSecret("name: moved", password),
		"none of the declared keys":  db("encryptedData: {a: $CLUSTER}"),
		"there is no key other":      db(password + ", template: {data: {a: '{{ .other }}'}}"),
		"the function fail failed":   db(password + ", template: {data: {a: '{{ fail .password }}'}}"),
		"dockerconfigjson": db("encryptedData: {.dockerconfigjson: $STRICT}, " +
			"template: {type: kubernetes.io/dockerconfigjson}"),
	} {
		r := newRepo(t, manifest)
		if got := r.lint(); got.problems != "" {
			t.Errorf("without a key: %s", got.problems)
		}
		r.activate().wantProblem(t, "db.yaml:4:.*"+want)
	}
}

func TestKeysMustBeDeclaredAndUsable(t *testing.T) {
	r := newRepo(t, db(password))
	r.setKeys(regexp.MustCompile(`tls.key: .*`).ReplaceAllString(fixture(t, "keys.yaml"), "tls.key: YQ=="))
	r.activate().wantProblem(t, `keys.yaml:\d+:.*not an RSA private key`)

	delete(r.files, "keys.yaml")
	r.lint().wantProblem(t, "db.yaml:1:.*none is declared.*kubectl get secret")
	r.activate().wantProblem(t, "db.yaml:1:.*none is declared")

	r.files["keys.yaml"] = fixture(t, "keys.yaml") // not encrypted
	if got := r.activate(); got.secret == nil || string(got.secret.Data["password"]) != planted {
		t.Errorf("with plain keys: %v%s", got.secret, got.problems)
	}

	var keys strings.Builder
	for i := range 501 {
		fmt.Fprintf(&keys, "---\n{apiVersion: v1, kind: Secret, metadata: {name: k%d, "+
			"labels: {sealedsecrets.bitnami.com/sealed-secrets-key: active}}}\n", i)
	}
	r.files["keys.yaml"] = keys.String()
	r.lint().wantProblem(t, "db.yaml:1:.*501 keys are declared")
}

func TestRefusesSOPSValuesInSealedSecret(t *testing.T) {
	r := newRepo(t, "")
	r.files["db.yaml"] = loadtest.Encrypt(t, r.Server.Key, "db.yaml", loadtest.SecretValues,
		db("template: {data: {a: b}}"))
	r.activate().wantProblem(t, "db.yaml:1:.*move it to a plain file")
}

const definition = `apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: sealedsecrets.bitnami.com}
spec:
  group: bitnami.com
  names: {kind: SealedSecret, plural: sealedsecrets}
  scope: Namespaced
  versions:
  - name: v1alpha1
    served: true
    storage: true
    schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}
`

func TestWithDefinition(t *testing.T) {
	r := newRepo(t, db(password))
	r.files["crd.yaml"] = definition
	if got := r.activate(); got.secret == nil || string(got.secret.Data["password"]) != planted {
		t.Errorf("with keys: %v%s", got.secret, got.problems)
	}
	delete(r.files, "keys.yaml")
	got := r.activate()
	if got.secret != nil || got.problems != "" || !strings.Contains(got.notes, "controller's keys") {
		t.Errorf("without keys, want a custom resource with a note; got %v\n%s%s", got.secret, got.problems, got.notes)
	}
}

// Otherwise a restart would reject the commit that is active.
func TestTemplateOutputIsLimitedWhateverIsCached(t *testing.T) {
	r := newRepo(t, "")
	for _, name := range []string{"a", "b", "c"} {
		r.files[name+".yaml"] = sealedSecret("name: "+name, `template: {data: {a: '{{ repeat 800000 "x" }}'}}`)
		if got := r.activate(); name == "c" {
			got.wantProblem(t, "c.yaml:4:.*all templates exceeds")
		} else if got.problems != "" {
			t.Fatal(got.problems)
		}
	}
}

func TestBrokenSealedSecretIsOneProblem(t *testing.T) {
	pod := loadtest.PodWith("envFrom: [{secretRef: {name: db}}]")
	newRepo(t, db("encryptedData: [")+"---\n"+pod).lint().wantProblem(t, "db.yaml:[1-5]:")
}
