package load_test

import (
	"fmt"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/loadtest"
)

// withRelease adds a HelmRelease whose chart has one template.
func withRelease(files map[string]string, name, spec, template string) map[string]string {
	const release = `{apiVersion: helm.toolkit.fluxcd.io/v2, kind: HelmRelease,
metadata: {name: %s, namespace: default},
spec: {chart: {spec: {chart: ./%[1]s, sourceRef: {kind: GitRepository, name: flux-system}}}, %s}}`
	files[name+".yaml"] = fmt.Sprintf(release, name, spec)
	files[name+"/Chart.yaml"] = "{apiVersion: v2, name: " + name + ", version: 1.0.0}"
	files[name+"/templates/a.yaml"] = template
	return files
}

// showing returns a template that puts the result of an action into the ConfigMap "result".
func showing(action string) string {
	return "{apiVersion: v1, kind: ConfigMap, metadata: {name: result}, data: {text: '" + action + "'}}"
}

func treeOfTexts(files map[string]string) load.Tree {
	contents := map[string][]byte{}
	for name, text := range files {
		contents[name] = []byte(text)
	}
	return load.Files(contents, "")
}

func shownBy(t *testing.T) func(load.Set, []object.Problem, error) string {
	return func(set load.Set, problems []object.Problem, err error) string {
		t.Helper()
		if err != nil || len(problems) > 0 {
			t.Fatal(err, problems)
		}
		for _, o := range set.Objects {
			if configMap, ok := o.Object.(*corev1.ConfigMap); ok && configMap.Name == "result" {
				return configMap.Data["text"]
			}
		}
		return "no result"
	}
}

const (
	lookedUpSecret = "{apiVersion: v1, kind: Secret, metadata: {name: db, namespace: %s}, stringData: {password: %s}}"
	showPassword   = `{{ with lookup "v1" "Secret" "%s" "db" }}{{ b64dec .data.password }}{{ end }}`
)

func TestLookupFollowsTheCommit(t *testing.T) {
	loader := &load.Loader{}
	for _, password := range []string{"first", "second", ""} {
		files := withRelease(map[string]string{}, "app", "", showing(fmt.Sprintf(showPassword, "default")))
		if password != "" {
			files["db.yaml"] = fmt.Sprintf(lookedUpSecret, "default", password)
		}
		set, problems, err := loader.Load(t.Context(), treeOfTexts(files))
		if got := shownBy(t)(set, problems, err); got != password {
			t.Errorf("the chart has found %q, want %q", got, password)
		}
		isNoted := strings.Contains(fmt.Sprint(set.Notes), "lookup finds no Secret default/db")
		if isNoted != (password == "") {
			t.Errorf("P9: with the password %q, the notes are %v", password, set.Notes)
		}
	}
}

func TestLookupFindsListsAndOtherReleases(t *testing.T) {
	const service = "{apiVersion: v1, kind: Service, metadata: {name: %s}, spec: {ports: [{port: 80}]}}"
	const action = `{{ range (lookup "v1" "Service" "default" "").items }}{{ .metadata.name }} {{ end }}`
	files := map[string]string{"plain.yaml": fmt.Sprintf(service, "plain")}
	withRelease(files, "app", "", showing(action)+"\n---\n"+fmt.Sprintf(service, "own"))
	withRelease(files, "other", "", fmt.Sprintf(service, "other"))
	if got := shownBy(t)(new(load.Loader).Load(t.Context(), treeOfTexts(files))); got != "other plain " {
		t.Errorf("the chart has found %q", got)
	}
}

func TestChartsThatCreateAMissingObjectDoNotTakeTurns(t *testing.T) {
	template := `{{ if not (lookup "v1" "ConfigMap" "default" "result") }}` + showing("shared") + "{{ end }}"
	files := withRelease(withRelease(map[string]string{}, "a", "", template), "b", "", template)
	if got := shownBy(t)(new(load.Loader).Load(t.Context(), treeOfTexts(files))); got != "shared" {
		t.Errorf("got %q", got)
	}
}

func TestP11LookupOfEncryptedSecretIsMarked(t *testing.T) {
	key := loadtest.NewKey(t)
	secret := fmt.Sprintf(lookedUpSecret, "default", "planted")
	files := map[string]string{"db.yaml": loadtest.Encrypt(t, key, "db.yaml", loadtest.SecretValues, secret)}
	action := strings.Replace(fmt.Sprintf(showPassword, "default"), "password", "password | upper", 1)
	withRelease(files, "app", "", showing(action))
	loader := &load.Loader{Server: &load.Server{Key: key}}
	set, problems, err := loader.LoadDecrypted(t.Context(), treeOfTexts(files))
	if got := shownBy(t)(set, problems, err); got != "PLANTED" {
		t.Errorf("the chart has found %q", got)
	}
	for _, o := range set.Objects {
		if o.Object.GetName() == "result" && len(o.Encrypted) != 1 {
			t.Errorf("the encrypted fields are %v, want data.text", o.Encrypted)
		}
	}
}

func TestP14TenantLooksUpOnlyItsNamespace(t *testing.T) {
	const account = `{apiVersion: v1, kind: ServiceAccount, metadata: {name: tenant}}
---
{apiVersion: rbac.authorization.k8s.io/v1, kind: RoleBinding, metadata: {name: tenant},
subjects: [{kind: ServiceAccount, name: tenant}], roleRef: {kind: ClusterRole, name: cluster-admin}}`
	for namespace, want := range map[string]string{"default": "found", "kube-system": ""} {
		files := map[string]string{"account.yaml": account, "db.yaml": fmt.Sprintf(lookedUpSecret, namespace, "found")}
		withRelease(files, "app", "serviceAccountName: tenant", showing(fmt.Sprintf(showPassword, namespace)))
		if got := shownBy(t)(new(load.Loader).Load(t.Context(), treeOfTexts(files))); got != want {
			t.Errorf("in %s, the chart has found %q, want %q", namespace, got, want)
		}
	}
}

func TestArgoHooksRunAgainWhenTheirApplicationChanges(t *testing.T) {
	const application = `{apiVersion: argoproj.io/v1alpha1, kind: Application,
metadata: {name: app, namespace: default},
spec: {project: default, source: {path: app}, destination: {name: in-cluster, namespace: default}}}`
	const hook = `{apiVersion: batch/v1, kind: Job, metadata: {name: hook, annotations: {%s}},
spec: {template: {spec: {restartPolicy: Never, containers: [{name: main, image: hook}]}}}}`
	runOf := func(files map[string]string, outside string) string {
		files["app.yaml"] = application
		files["outside.yaml"] = "{apiVersion: v1, kind: ConfigMap, metadata: {name: " + outside + "}}"
		set, problems, err := new(load.Loader).Load(t.Context(), treeOfTexts(files))
		if got := shownBy(t)(set, problems, err); strings.Contains(got, "true") {
			t.Errorf("Argo CD renders no upgrade, but got %q", got)
		}
		for _, o := range set.Objects {
			if o.Kind.Kind == "Job" {
				return string(o.Declared) + string(o.Event)
			}
		}
		return ""
	}
	for name, filesWith := range map[string]func(text string) map[string]string{
		"manifests": func(text string) map[string]string {
			return map[string]string{
				"app/a.yaml":    showing(text),
				"app/hook.yaml": fmt.Sprintf(hook, "argocd.argoproj.io/hook: PreSync"),
			}
		},
		"chart": func(text string) map[string]string {
			return map[string]string{
				"app/Chart.yaml":          "{apiVersion: v2, name: app, version: 1.0.0}",
				"app/values.yaml":         "text: " + text,
				"app/templates/a.yaml":    showing("{{ .Values.text }} {{ .Release.IsUpgrade }}"),
				"app/templates/hook.yaml": fmt.Sprintf(hook, "helm.sh/hook: post-install"),
			}
		},
	} {
		first := runOf(filesWith("one"), "a")
		if first != runOf(filesWith("one"), "b") || first == runOf(filesWith("two"), "a") {
			t.Errorf("%s: the hook does not run exactly when its application changes", name)
		}
		if strings.HasSuffix(first, "install") {
			t.Errorf("%s: the hook runs only at an install", name)
		}
	}
}
