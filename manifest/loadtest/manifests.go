package loadtest

import (
	"fmt"
	"strings"

	"github.com/mainstay-cluster/mainstay/manifest/load"
)

func ConfigMap(name string) string {
	return "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: " + name + "}\ndata: {a: b}\n"
}

const DeploymentYAML = `apiVersion: apps/v1
kind: Deployment
metadata:
  name: web
  labels: {app: web}
spec:
  replicas: 3
  selector:
    matchLabels: {app: web}
  template:
    metadata:
      labels: {app: web}
    spec:
      containers:
      - name: web
        image: hello:1
        ports:
        - containerPort: 8080
`

// Numbered returns text, such as DeploymentYAML, with a number in its names and labels.
func Numbered(text string, i int) string {
	return strings.NewReplacer(
		"name: web\n  labels", fmt.Sprintf("name: web-%d\n  labels", i),
		"app: web", fmt.Sprintf("app: web-%d", i),
	).Replace(text)
}

// FourObjects returns a manifest with a Deployment, a Service, a ConfigMap and a Secret.
func FourObjects(i int) string {
	return Numbered(DeploymentYAML, i) + fmt.Sprintf(`---
apiVersion: v1
kind: Service
metadata: {name: web-%[1]d}
spec:
  selector: {app: web-%[1]d}
  ports:
  - port: 80
    targetPort: 8080
---
apiVersion: v1
kind: ConfigMap
metadata: {name: web-%[1]d}
data:
  greeting: hello
  motd: |
    a few lines
    of text
---
apiVersion: v1
kind: Secret
metadata: {name: web-%[1]d}
stringData: {token: t0k3n-%[1]d}
`, i)
}

// Deployment returns a Deployment on 12 lines.
func Deployment(name string) string {
	return "apiVersion: apps/v1\nkind: Deployment\nmetadata:\n  name: " + name + "\nspec:\n" +
		"  selector: {matchLabels: {app: x}}\n  template:\n    metadata: {labels: {app: x}}\n    spec:\n" +
		"      containers:\n      - name: main\n        image: nginx:1.27\n"
}

// PodWith returns a Pod whose container has one more field, on line 8.
func PodWith(field string) string {
	return `apiVersion: v1
kind: Pod
metadata: {name: p}
spec:
  containers:
  - name: a
    image: a
    ` + field + "\n"
}

// ManifestOf returns an object whose metadata and other fields are given in flow style.
func ManifestOf(apiVersion, kind, metadata, fields string) string {
	return fmt.Sprintf("apiVersion: %s\nkind: %s\nmetadata: {%s}\n%s\n", apiVersion, kind, metadata, fields)
}

// PodNamed returns a Pod with more metadata after its name, and more fields in its spec.
func PodNamed(metadata, spec string) string {
	return ManifestOf("v1", "Pod", "name: "+metadata, "spec: {containers: [{name: c, image: c}], "+spec+"}")
}

const RBACV1 = "rbac.authorization.k8s.io/v1"

func BindingTo(role, subject string) string {
	return ManifestOf(RBACV1, "RoleBinding", "name: b",
		"roleRef: {apiGroup: rbac.authorization.k8s.io, "+role+"}\nsubjects: [{"+subject+"}]")
}

// WidgetsWith returns a definition of Widgets whose spec has the given schema.
func WidgetsWith(spec string) string {
	return `apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: widgets.example.com}
spec:
  group: example.com
  scope: Namespaced
  names: {plural: widgets, kind: Widget}
  versions:
  - name: v1
    served: true
    storage: true
    schema: {openAPIV3Schema: {type: object, properties: {spec: ` + spec + "}}}\n"
}

func WidgetWith(spec string) string {
	return "apiVersion: example.com/v1\nkind: Widget\nmetadata: {name: a}\nspec: " + spec + "\n"
}

// WithRules returns the schema of a spec that has the given rules.
func WithRules(rules string) string {
	return `{type: object, x-kubernetes-validations: [` + rules + `], properties: {` +
		`size: {type: integer, default: 1}, text: {type: string, maxLength: 7000}, a: {type: string}, ` +
		`list: {type: array, maxItems: 1000, items: {type: integer}}, long: {type: array, items: {type: integer}}}}`
}

// TreeWithRule returns a Widget, and a definition whose second rule is the given one.
func TreeWithRule(rule, spec string) load.Tree {
	crd := WidgetsWith(WithRules(`{rule: "true"}, {rule: "` + rule + `"}`))
	return load.Files(map[string][]byte{"crd.yaml": []byte(crd), "a.yaml": []byte(WidgetWith(spec))}, "")
}
