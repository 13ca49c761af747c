package webui_test

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"

	"github.com/mainstay-cluster/mainstay/apiserver/overview"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// customService returns an object with its definition and its Source. Its kind has the name of a built-in one, and its
// field spec.token is encrypted in Git.
func customService() []object.Object {
	d := &object.Definition{ObjectMeta: meta("", "services.example.com", nil)}
	d.Spec.Group, d.Spec.Scope = "example.com", apiextensionsv1.NamespaceScoped
	d.Spec.Names = apiextensionsv1.CustomResourceDefinitionNames{Kind: "Service", Plural: "services"}
	d.Spec.Versions = []apiextensionsv1.CustomResourceDefinitionVersion{
		{Name: "v1", Served: true, Storage: true}, {Name: "v1beta1", Served: true},
	}
	custom := &object.Custom{ObjectMeta: meta("shop", "checkout", nil), Resource: "services"}
	custom.APIVersion, custom.Kind = "example.com/v1", "Service"
	custom.UID += "-custom"
	custom.Fields, _ = json.Marshal(map[string]any{"spec": map[string]any{"note": markup, "token": "hunter2"}})
	declared := source("Service", "shop", "checkout", 5)
	declared.Name = object.SourceName(object.KindOf(custom), custom.Name)
	declared.Spec.APIVersion, declared.Spec.Path = custom.APIVersion, "shop/custom.yaml"
	declared.Spec.Author = "Ada Lovelace <ada@example.com>"
	declared.Annotations = map[string]string{object.EncryptedAnnotation: `{"spec": {"token": "digest"}}`}
	return []object.Object{d, custom.Wrap(), declared, event(custom, "Normal", "Synced", "The service is in sync")}
}

const customPath = "object?kind=Service&group=example.com&namespace=shop&name=checkout"

func yamlText(page overview.ObjectPage) (text string) {
	for _, line := range page.YAML.Lines.Items {
		text += line.Text + "\n"
	}
	return text
}

func TestObjectPageHasYAMLEventsAndOrigin(t *testing.T) {
	c := start(t, slices.Concat(demo(t, "healthy"), customService(), grant("bob", "shop", "*"))...)
	page := read[overview.ObjectPage](c, "bob", customPath)
	wantEqual(t, "file", page.Object.File, &overview.File{Path: "shop/custom.yaml", Line: 1})
	wantEqual(t, "commit", page.Object.Commit, commitHash(5)[:12])
	wantEqual(t, "Event", page.Events.Items[0].Reason, "Synced")
	if got := yamlText(page); !strings.HasPrefix(got, "apiVersion: example.com/v1\nkind: Service\n") {
		t.Errorf("the YAML is %s", got)
	}
	builtIn := read[overview.ObjectPage](c, "bob", "object?kind=Service&namespace=shop&name=checkout")
	if got := yamlText(builtIn); !strings.HasPrefix(got, "apiVersion: v1\nkind: Service\n") {
		t.Errorf("the YAML is %s", got)
	}
}

func TestP14ObjectPageNeedsEachPermission(t *testing.T) {
	onlyList, onlyCore := grant("eve", "shop", "services"), grant("joe", "shop", "services")
	onlyList[0].(*rbacv1.Role).Rules[0].Verbs = []string{"list"}
	onlyCore[0].(*rbacv1.Role).Rules[0].APIGroups = []string{""}
	c := start(t, slices.Concat(demo(t, "healthy"), customService(), onlyList, onlyCore)...)
	page := read[overview.ObjectPage](c, "eve", customPath)
	if page.Object == nil || page.YAML != nil || page.Object.File != nil || len(page.Events.Items) > 0 {
		t.Errorf("Eve sees %+v", page)
	}
	wantEqual(t, "Joe's page", read[overview.ObjectPage](c, "joe", customPath).Object, nil)
	wantEqual(t, "Joe's results", searchNames(c, "joe", "checkout"), []string{"Service shop/checkout"})
	wantEqual(t, "Eve's results for a file", searchNames(c, "eve", "custom.yaml"), nil)
}

func TestP11ObjectPageAndSearchShowNoSecret(t *testing.T) {
	declared := source("Secret", "shop", "payment-key", 5)
	declared.Spec.Declared, _ = json.Marshal(paymentKey("hunter2"))
	worker := deployment("shop", "worker", "hunter2", corev1.EnvVar{Name: "DB_PASSWORD", Value: "hunter2"})
	encrypted := source("Deployment", "shop", "worker", 5)
	encrypted.Annotations = map[string]string{
		object.EncryptedAnnotation: `{"spec": {"template": {"spec": {"containers": {"0": {"image": "digest"}}}}}}`,
	}
	objects := []object.Object{paymentKey("hunter2"), declared, worker, encrypted}
	c := startUpgraded(t, slices.Concat(objects, customService(), grant("bob", "shop", "*"))...)
	for path, text := range map[string]string{
		"object?kind=Secret&namespace=shop&name=payment-key":         "kind: Secret",
		"object?kind=Source&namespace=shop&name=secrets.payment-key": "kind: Source",
		"object?kind=Deployment&namespace=shop&name=worker":          "DB_PASSWORD",
		customPath:            "token",
		"search?text=payment": "payment-key",
	} {
		got := c.get("/ui/data/"+path, c.signIn("bob")).Body.String()
		hasSecret := strings.Contains(got, "hunter") || strings.Contains(got, "aHVudGVy")
		if hasSecret || strings.Contains(got, "declared:") || !strings.Contains(got, text) {
			t.Errorf("%s: %s", path, got)
		}
	}
	wantEqual(t, "results for a secret", searchNames(c, "bob", "hunter2"), nil)
}

func TestSecretsInObjectPageAndSearchAreAudited(t *testing.T) {
	for _, path := range []string{"object?kind=Secret&namespace=shop&name=payment-key", "search?text=payment"} {
		c := startUpgraded(t, append(grant("bob", "shop", "*"), paymentKey("hunter2"))...)
		c.get("/ui/data/"+path, c.signIn("bob"))
		log, err := os.ReadFile(filepath.Join(c.auditDir, "secrets.jsonl"))
		if err != nil || !strings.Contains(string(log), `"secrets":["shop/payment-key"]`) {
			t.Errorf("%s: the audit log: %s, %v", path, log, err)
		}
	}
}

func searchNames(c *cluster, user, text string) (names []string) {
	for _, found := range read[overview.Results](c, user, "search?text="+text).Objects.Items {
		names = append(names, found.String())
	}
	return names
}

func TestSearchFindsObjectsHostsCommitsAndEvents(t *testing.T) {
	c := start(t, slices.Concat(demo(t, "broken"), customService(), grant("bob", "shop", "*"))...)
	for text, want := range map[string][]string{
		"SERVICE+checkout":        {"Service shop/checkout", "Service shop/checkout"},
		"custom.yaml":             {"Service shop/checkout"},
		"deployment+checkout:2.4": {"Deployment shop/checkout"},
		"shop/db":                 {"Service shop/db", "StatefulSet shop/db", "Pod shop/db-0"},
		"+":                       nil,
	} {
		wantEqual(t, text, searchNames(c, "bob", text), want)
	}
	search := func(text string) overview.Results { return read[overview.Results](c, "ada", "search?text="+text) }
	wantEqual(t, "host", search("pay.example").Hosts.Items[0].Host, "pay.example.com")
	wantEqual(t, "commit", search(commitHash(4)[:7]).Commits.Items[0].Subject, "Add the search index")
	wantEqual(t, "Event", search("back-off").Events.Items[0].Reason, "BackOff")
}
