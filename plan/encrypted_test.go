package plan_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/esapi"
	"github.com/mainstay-cluster/mainstay/internal/object/retention"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/plan/effect"
	"github.com/mainstay-cluster/mainstay/plan/fielddiff"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

// secretAndUser returns withLogin with other fields in the Secret db.
func secretAndUser(fields string) tree {
	files := withLogin("")
	files[1][1] = "{apiVersion: v1, kind: Secret, metadata: {name: db, namespace: shop}, " + fields + "}"
	return files
}

func withPassword(value string) tree {
	return secretAndUser("data: {user: ENC u ada, password: " + value + "}")
}

func withImmutable(value string) tree {
	return secretAndUser("immutable: true, data: {a: " + value + "}")
}

func withContainer(fields string) tree {
	return tree{{"ns.yaml", namespaceShop}, {"web.yaml", strings.Replace(webShop, `"web:1"`, `"web:1", `+fields, 1)}}
}

func withEnv(variables string) tree { return withContainer("env: [" + variables + "]") }

const (
	restart   = "Deployment: metadata.annotations[mainstay.dev/config-change]"
	container = "Deployment: spec.containers[name=web]."
)

func TestKeylessPlanComparesCiphertexts(t *testing.T) {
	passwordChanges := []string{"Secret: data.password (encrypted); placeholders", restart}
	for name, tc := range map[string]struct {
		before, after tree
		want          []string
	}{
		"unchanged":       {withPassword("ENC a hunter2"), withPassword("ENC a hunter2"), nil},
		"changed":         {withPassword("ENC a hunter2"), withPassword("ENC b hunter3"), passwordChanges},
		"encrypted again": {withPassword("ENC a hunter2"), withPassword("ENC b hunter2"), passwordChanges},
		"encrypted":       {withPassword("hunter2"), withPassword("ENC a hunter2"), passwordChanges},
		"decrypted":       {withPassword("ENC a hunter2"), withPassword("hunter2"), passwordChanges},
		"a key that no Pod uses": {
			withPassword("ENC a hunter2"),
			secretAndUser("data: {user: ENC v bob, password: ENC a hunter2}"),
			[]string{"Secret: data.user (encrypted); placeholders"},
		},
		"immutable and encrypted again": {
			withImmutable("ENC a hunter2"),
			withImmutable("ENC b hunter2"),
			[]string{"Secret: data.a (encrypted); placeholders; may be rejected"},
		},
		"immutable with a new key": {
			withImmutable("ENC a hunter2"),
			withImmutable("ENC b hunter2, b: ENC c hunter3"),
			[]string{"Secret: data.a (encrypted); data.b (encrypted); placeholders; may be rejected"},
		},
		"a plain field next to an encrypted one": {
			withEnv("{name: A, value: ENC a hunter2}, {name: B, value: x}"),
			withEnv("{name: A, value: ENC a hunter2}, {name: B, value: z}"),
			[]string{container + "env[name=B].value"},
		},
		"a variable before an encrypted one": {
			withEnv("{name: A, value: ENC a hunter2}"),
			withEnv("{name: B}, {name: A, value: ENC a hunter2}"),
			[]string{container + "env[name=B].name; placeholders"},
		},
		"a removed variable": {
			withEnv("{name: B}, {name: A, value: ENC a hunter2}"),
			withEnv("{name: B}"),
			[]string{container + "env[name=A].name; spec.containers[name=web].env[name=A].value (encrypted)"},
		},
		"a new field for which a placeholder is invalid": {
			withEnv(""),
			withContainer("imagePullPolicy: ENC a Always"),
			[]string{container + "imagePullPolicy (encrypted); placeholders"},
		},
		"an encrypted name": {
			withEnv("{name: ENC a hunter2}"),
			withEnv("{name: ENC b hunter3}"),
			[]string{container + "env (encrypted); placeholders"},
		},
		"an argument after an encrypted one": {
			withContainer("args: [ENC a hunter2]"),
			withContainer("args: [ENC a hunter2, x]"),
			[]string{container + "args (encrypted)"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := currentStore(t)
			activateDecrypted(t, s, tc.before)
			report := planKeyless(t, s, tc.after)
			if diff := cmp.Diff(tc.want, summary(report)); diff != "" {
				t.Errorf("plan (-want +got):\n%s", diff)
			}
			shown := toJSON(report)
			if len(report.Problems) == 0 {
				before := s.View()
				p := activateDecrypted(t, s, tc.after)
				shown += string(effect.RecordObjects(&p, before))
			}
			for _, hidden := range []string{"hunter", "aHVudGVy", `placeholdera`, `placeholderb`} {
				if strings.Contains(shown, hidden) {
					t.Errorf("P11: %q is in the plan or its record: %s", hidden, shown)
				}
			}
		})
	}
}

// The same pull request must get the same plan, whatever the live value is.
func TestP11KeylessPlanDoesNotDependOnLiveValues(t *testing.T) {
	config := func(value string) tree {
		const text = "{apiVersion: v1, kind: ConfigMap, metadata: {name: c, namespace: default}, " +
			"immutable: true, data: {a: %s}}"
		return tree{{"c.yaml", fmt.Sprintf(text, value)}}
	}
	variable := func(value string) tree { return withEnv("{name: A, value: " + value + "}") }
	argument := func(value string) tree { return withContainer("args: [x, " + value + "]") }
	usedConfig := func(fields string) tree {
		files := secretAndUser(fields)
		files[1][1] = strings.Replace(files[1][1], "Secret", "ConfigMap", 1)
		files[3][1] = strings.Replace(files[3][1], "secretKeyRef", "configMapKeyRef", 1)
		return files
	}
	for name, tc := range map[string]struct {
		live  func(value string) tree
		after tree
	}{
		"a guess in a Secret":               {withPassword, withPassword("guess")},
		"a guess in an immutable Secret":    {withImmutable, withImmutable("guess")},
		"a guess in an immutable ConfigMap": {config, config("guess")},
		"a guess in a variable":             {variable, variable("guess")},
		"a guess at another index":          {variable, withEnv("{name: B}, {name: A, value: guess}")},
		"a guess in an argument":            {argument, argument("guess")},
		"a guess in binaryData": {
			func(value string) tree { return usedConfig("data: {password: " + value + "}") },
			usedConfig("binaryData: {password: Z3Vlc3M=}"),
		},
		"a ciphertext that is moved onto a guess": {
			func(value string) tree { return secretAndUser("data: {user: " + value + ", password: guess}") },
			secretAndUser("data: {password: ENC a unknown}"),
		},
	} {
		t.Run(name, func(t *testing.T) {
			var reports []effect.Report
			for _, value := range []string{"guess", "other"} {
				s := currentStore(t)
				activateDecrypted(t, s, tc.live("ENC a "+value))
				reports = append(reports, planKeyless(t, s, tc.after))
			}
			if diff := cmp.Diff(reports[0], reports[1]); diff != "" || len(reports[0].Objects) == 0 {
				t.Errorf("plan %v (-right guess +wrong guess):\n%s", summary(reports[0]), diff)
			}
		})
	}
}

func TestKeylessPlanSeesChangeOfEncryptedBoolean(t *testing.T) {
	for _, live := range []string{"true", "false"} {
		s := currentStore(t)
		activateDecrypted(t, s, withContainer("tty: ENC a "+live))
		got := planKeyless(t, s, withContainer("tty: ENC b true"))
		want := []fielddiff.Change{{
			Path:      "spec.template.spec.containers[name=web].tty",
			Old:       fielddiff.Redacted,
			New:       fielddiff.Redacted,
			Encrypted: true,
		}}
		if len(got.Objects) != 1 || !cmp.Equal(got.Objects[0].Fields, want) {
			t.Errorf("live %s: %s", live, toJSON(got))
		}
	}
}

// P4
func TestEncryptingAgainChangesOnlyDigests(t *testing.T) {
	s := currentStore(t)
	activateDecrypted(t, s, withPassword("ENC a hunter2"))
	again := withPassword("ENC b hunter2")
	p := activateDecrypted(t, s, again)
	if !slices.Equal(steps(p), []string{"record Secret shop/db"}) || p.Counts != (plan.Counts{Untouched: 4}) {
		t.Errorf("steps %v, counts %+v", steps(p), p.Counts)
	}
	if got := summary(planKeyless(t, s, again)); got != nil {
		t.Errorf("the active commit plans as %v", got)
	}
}

func TestRollBackRestoresDigests(t *testing.T) {
	s := currentStore(t)
	good := withPassword("ENC a hunter2")
	activateDecrypted(t, s, good)
	p := activateDecrypted(t, s, withPassword("ENC b hunter3"))
	statetest.Update(t, s, func(tx *state.Txn) { p.SaveLastGood(tx, object.Scope{}) })
	statetest.Update(t, s, func(tx *state.Txn) {
		if _, problems := plan.RollBack(tx, object.Scope{}, rules, time.Unix(2000, 0)); len(problems) > 0 {
			t.Fatal(problems)
		}
	})
	if got := summary(planKeyless(t, s, good)); got != nil {
		t.Errorf("the restored commit plans as %v", got)
	}
}

func TestP11RetainedSecretKeepsItsDigests(t *testing.T) {
	s := currentStore(t)
	files := withPassword("ENC a hunter2")
	activateDecrypted(t, s, files)
	activateDecrypted(t, s, slices.Delete(slices.Clone(files), 1, 2))
	for password, want := range map[string][]string{
		"ENC a hunter2": {"Secret: "},
		"hunter2":       {"Secret: placeholders", restart},
		"hunter3":       {"Secret: placeholders", restart},
	} {
		if diff := cmp.Diff(want, summary(planKeyless(t, s, withPassword(password)))); diff != "" {
			t.Errorf("declared again with %s (-want +got):\n%s", password, diff)
		}
	}
}

func TestP11RetainedSecretFromStoreConfirmsNoGuess(t *testing.T) {
	s := currentStore(t)
	activateDecrypted(t, s, slices.Delete(withPassword("x"), 1, 2))
	fetched := &corev1.Secret{Data: map[string][]byte{"password": []byte("hunter2")}}
	fetched.Namespace, fetched.Name = "shop", "db"
	fetched.Annotations = map[string]string{esapi.ExternalSecretAnnotation: "db"}
	statetest.Update(t, s, func(tx *state.Txn) { tx.Create(retention.Retain(fetched)) })
	right := summary(planKeyless(t, s, secretAndUser("data: {password: hunter2}")))
	wrong := summary(planKeyless(t, s, secretAndUser("data: {password: hunter3}")))
	if !slices.Equal(right, wrong) {
		t.Errorf("the right guess plans as %v, and a wrong one as %v", right, wrong)
	}
}

func TestP11PodThatAwaitsReplacementKeepsItsDigests(t *testing.T) {
	pod := func(fields string) tree {
		text := strings.Replace(podShop, `"job:1"}]`, `"job:1", `+fields+"}], nodeName: n1", 1)
		return tree{{"ns.yaml", namespaceShop}, {"pod.yaml", text}}
	}
	s := currentStore(t)
	node := &corev1.Node{}
	node.Name = "n1"
	statetest.Update(t, s, func(tx *state.Txn) { tx.Create(node) })
	first := pod("args: [ENC a hunter2]")
	activateDecrypted(t, s, first)
	activateDecrypted(t, s, pod("args: [x]"))
	activateDecrypted(t, s, pod("args: [x, x]"))
	got := toJSON(planKeyless(t, s, pod("args: [z]")))
	if !strings.Contains(got, `"encrypted":true`) || strings.Contains(got, "hunter2") {
		t.Errorf("plan: %s", got)
	}
	if got := steps(activateDecrypted(t, s, first)); !slices.Equal(got, []string{"update Pod shop/job"}) {
		t.Errorf("a revert does %v", got)
	}
}

func TestMaskSecretsComparesOnlyEncryptedSecrets(t *testing.T) {
	for fields, want := range map[string]int{
		"data: {user: ENC u ada, password: ENC a hunter2, empty: ''}": 1, // only the Secret "other"
		"data: {user: ada, password: ENC a hunter2}":                  2,
	} {
		s := currentStore(t)
		activateDecrypted(t, s, secretAndUser(fields))
		desired := secretAndUser(fields).load(t, withoutKey)
		plan.MaskSecrets(desired, nil, s.View())
		plan.MaskEncrypted(desired, rules, s.View())
		if p, _ := plan.Compute(desired, rules, s.View()); !p.Empty() || p.Counts.NotCompared != want {
			t.Errorf("%s: steps %v, counts %+v", fields, steps(p), p.Counts)
		}
	}
}

func TestP11UpdateProblemsOmitEncryptedValues(t *testing.T) {
	class := func(value string) tree {
		return tree{{"c.yaml", "{apiVersion: storage.k8s.io/v1, kind: StorageClass, metadata: {name: c}, " +
			"provisioner: " + value + "}"}}
	}
	s := currentStore(t)
	activateDecrypted(t, s, class("ENC a hunter2"))
	p, _ := plan.Compute(class("ENC b hunter3").load(t, withKey), rules, s.View())
	if hold := plan.HoldOf(&p, s.View(), ""); hold == nil || strings.Contains(toJSON(hold), "hunter") {
		t.Errorf("hold = %+v", hold)
	}
	statetest.Update(t, s, func(tx *state.Txn) { // an object that was never declared cannot be replaced
		for _, source := range slices.Collect(state.List[*object.Source](tx, "")) {
			tx.Delete(source)
		}
	})
	_, problems := plan.Compute(class("ENC b hunter3").load(t, withKey), rules, s.View())
	if len(problems) == 0 || strings.Contains(toJSON(problems), "hunter") {
		t.Errorf("problems = %v", problems)
	}
}

func TestPlainSecretsOmitsEncryptedAndUndeclaredValues(t *testing.T) {
	fetched := &corev1.Secret{Data: map[string][]byte{"token": []byte("from a secret store")}}
	fetched.Namespace, fetched.Name = "shop", "fetched"
	s := currentStore(t)
	statetest.Update(t, s, func(tx *state.Txn) { tx.Create(fetched) })
	activateDecrypted(t, s, secretAndUser("data: {user: plain-user, password: ENC a hunter2}"))
	contains := plan.SecretFinder(plan.PlainSecrets(nil, s.View()))
	for text, want := range map[string]bool{"plain-user": true, "hunter2": false, "from a secret store": false} {
		if got := contains(text); got != want {
			t.Errorf("found %q = %v, want %v", text, got, want)
		}
	}
}

func TestHideOmitsValuesThatCannotBeText(t *testing.T) {
	d := withContainer("tty: ENC a true, resources: {limits: {cpu: ENC b 123m}}").load(t, withKey)[1]
	if got := toJSON(plan.Hide(d.Object, d.Encrypted, d.Encrypted)); strings.Contains(got, "123m") ||
		strings.Contains(got, "tty") || !strings.Contains(got, "web:1") {
		t.Errorf("hidden object: %s", got)
	}
}

func TestWithoutEncryptedImagesKeepsPlainGuess(t *testing.T) {
	files := withContainer("tty: false}, {name: a, image: ENC a private}, " +
		"{name: b, image: ENC b guess}, {name: c, image: guess")
	got := plan.WithoutEncryptedImages([]string{"guess", "private", "web:1"}, files.load(t, withKey))
	if want := []string{"guess", "web:1"}; !slices.Equal(got, want) {
		t.Errorf("images = %v, want %v", got, want)
	}
}
