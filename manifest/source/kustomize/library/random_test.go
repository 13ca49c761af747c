package library

import (
	"fmt"
	"math/rand/v2"
	"strings"
)

// randomTree writes kustomizations whose objects often refer to each other, and sometimes collide.
type randomTree struct {
	*rand.Rand
	files map[string]string
	count int // of directories
}

// written is an object as its file declares it.
type written struct{ kind, name, namespace string }

func (r *randomTree) pick(from ...string) string { return from[r.IntN(len(from))] }

func (r *randomTree) name() string {
	return r.pick("", "", "", "", "p-") + r.pick("a", "b", "c", "d", "e", "f")
}

func (r *randomTree) namespace() string { return r.pick("", "", "", "default", "one", "two") }

// fill replaces each NAME and SPACE in a text by a random name or namespace.
func (r *randomTree) fill(text string) string {
	for strings.Contains(text, "NAME") || strings.Contains(text, "SPACE") {
		text = strings.Replace(text, "NAME", r.name(), 1)
		text = strings.Replace(text, "SPACE", r.pick("default", "one", "two"), 1)
	}
	return text
}

const randomSubjects = "subjects: [{kind: ServiceAccount, name: NAME, namespace: SPACE}, {name: NAME}]\n"

var randomBodies = map[string]string{
	"ConfigMap": "data:\n  text: |+\n    NAME\n",
	"Deployment": podSpec("serviceAccountName: NAME, volumes: [{name: v, secret: {secretName: NAME}}], " +
		"containers: [{name: c, image: app, envFrom: [{configMapRef: {name: NAME}}]}]"),
	"Ingress":            "spec: {defaultBackend: {service: {name: NAME}}}",
	"Role":               "rules: [{resourceNames: [NAME, NAME]}]",
	"ClusterRole":        "rules: [{resourceNames: [NAME]}]",
	"RoleBinding":        randomSubjects + "roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: NAME}",
	"ClusterRoleBinding": randomSubjects,
}

// resources returns the text of a file, and its objects.
func (r *randomTree) resources() (text string, objects []written) {
	for range 1 + r.IntN(4) {
		kind := r.pick("ConfigMap", "Secret", "Service", "ServiceAccount", "ServiceAccount", "Deployment",
			"Deployment", "Ingress", "Role", "ClusterRole", "RoleBinding", "ClusterRoleBinding", "Namespace")
		o := written{kind, r.name(), r.namespace()}
		annotations := r.pick(`, annotations: {`+ChartAnnotation+`: "true"}`,
			`, annotations: {config.kubernetes.io/local-config: "true"}`, "", "", "", "", "", "", "", "")
		text += manifest(kind, o.name+annotations, o.namespace, r.fill(randomBodies[kind]))
		objects = append(objects, o)
	}
	if r.IntN(8) == 0 {
		text += r.fill("{apiVersion: v1, kind: List, items: [{apiVersion: v1, kind: Secret, metadata: {name: NAME}}]}")
	}
	return text, objects
}

// layer writes a kustomization with bases and components of at most the given depth. A component also changes the
// objects that it is given.
func (r *randomTree) layer(depth int, kind string, objects []written) (dir string, all []written) {
	r.count++
	dir = fmt.Sprint("d", r.count)
	text, own := r.resources()
	r.files[dir+"/a.yaml"] = text
	objects = append(objects, own...)
	k := "kind: " + kind + "\nresources:\n- a.yaml\n"
	for range r.IntN(depth + 1) {
		base, more := r.layer(depth-1, "Kustomization", nil)
		objects = append(objects, more...)
		k += "- ../" + base + "\n"
		if r.IntN(4) == 0 {
			r.files[base+"-again/kustomization.yaml"] = "resources: [../" + base + "]\nnameSuffix: -again\n" +
				r.pick("", "namespace: three")
			k += "- ../" + base + "-again\n"
		}
	}
	if depth > 0 && r.IntN(3) == 0 {
		var component string
		component, objects = r.layer(depth-1, "Component", objects)
		k += "components: [../" + component + "]\n"
	}
	k += r.pick("", "namePrefix: p-\n", "namePrefix: "+dir+"-\n") + r.pick("", "", "nameSuffix: -s\n") +
		r.pick("", "", "namespace: one\n", "namespace: "+dir+"\n") +
		r.pick("", "labels: [{pairs: {in: "+dir+"}, includeSelectors: true}]\n", "images: [{name: app, newTag: v}]\n") +
		r.pick("", "secretGenerator: [{name: NAME, literals: [in="+dir+"]}]\n")
	r.files[dir+"/kustomization.yaml"] = r.fill(k + r.change(dir, objects[r.IntN(len(objects))]))
	return dir, objects
}

// change returns fields of a kustomization that change an object, or that copy from it.
func (r *randomTree) change(dir string, o written) string {
	r.files[dir+"/patch.yaml"] = manifest(o.kind, o.name, o.namespace,
		r.pick("$patch: delete", r.fill(randomBodies[o.kind]), "patched: "+dir))
	switch {
	case o.kind == "ConfigMap":
		return fmt.Sprintf("configMapGenerator: [{name: %s, namespace: %q, behavior: %s, literals: [in=%s]}]\n",
			o.name, o.namespace, r.pick("merge", "replace"), dir)
	case o.kind == "Deployment" && r.IntN(2) == 0:
		return "replicas: [{name: " + o.name + ", count: 7}]\n"
	}
	return r.pick(
		"configMapGenerator: [{name: NAME, literals: [in="+dir+"]}]\n",
		"patches: [{path: patch.yaml}]\n",
		"patches: [{path: patch.yaml, target: {kind: "+o.kind+", name: '[a-c]'}}]\n",
		"patches:\n- target: {kind: Deployment}\n  patch: |\n"+
			"    - {op: add, path: /spec/template/spec/imagePullSecrets, value: [{name: NAME}]}\n",
		fmt.Sprintf("replacements: [{source: {kind: %s, name: %s}, targets: [{select: {kind: Deployment}, "+
			"fieldPaths: [spec.template.spec.volumes.0.secret.secretName]}]}]\n", o.kind, o.name),
	)
}
