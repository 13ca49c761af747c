// Package sealed turns SealedSecrets into the Secrets that their controller would create. Convert needs no key, and
// yields a manifest with placeholders. An Opener finds their real values with the controller's keys. Start at Convert.
package sealed

import (
	"cmp"
	"encoding/base64"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/apifield"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
	"github.com/mainstay-cluster/mainstay/manifest/encrypted"
	"github.com/mainstay-cluster/mainstay/manifest/gotemplate"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

const (
	// Kind and Definition are the names of the kind and of its CustomResourceDefinition.
	Kind       = "SealedSecret"
	Definition = "sealedsecrets.bitnami.com"

	apiVersion    = "bitnami.com/v1alpha1"
	clusterWide   = Definition + "/cluster-wide"
	namespaceWide = Definition + "/namespace-wide"
)

// Secret is what is needed to open a SealedSecret. It holds no secret value, and is never modified.
type Secret struct {
	Placeholders encrypted.Placeholders // each stands for a value in base64

	scope     string // the label of RSA-OAEP, which binds the values to a name
	values    []entry
	texts     []entry // all of spec.template.data, unless a value has the same key
	templates []entry // those of texts that are not literal
}

// entry is a key of spec.encryptedData or spec.template.data.
type entry struct {
	key         string
	pos         yamltree.Position
	content     []byte // the ciphertext or the template
	placeholder string
}

// Convert returns the manifest of the Secret for a SealedSecret. Its values keep their positions. See decode.Addon.
func Convert(v *yamltree.Value, problems *yamltree.Problems) *decode.Conversion {
	if yamltree.StringOf(v.Get("kind")) != Kind || yamltree.StringOf(v.Get("apiVersion")) != apiVersion {
		return nil
	}
	c := converter{problems: problems, Secret: &Secret{Placeholders: encrypted.Placeholders{}, scope: scopeOf(v)}}
	c.object(v, "", "apiVersion", "kind", "metadata", "spec", "status")
	spec := c.object(v.Get("spec"), "spec", "encryptedData", "template", "data")
	template := c.object(spec.Get("template"), "spec.template", "metadata", "type", "immutable", "data")
	if old := spec.Get("data"); old != nil && old.Type != yamltree.Null {
		c.report(object.CodeUnsupportedField, old.Position, "spec.data",
			"has a format that is no longer supported: convert it with `kubeseal --re-encrypt`")
	}
	out := &yamltree.Value{Type: yamltree.Object, Position: v.Position}
	out.Set("apiVersion", yamltree.NewString("v1", v.Position))
	out.Set("kind", yamltree.NewString("Secret", v.Position))
	out.Set("metadata", c.metadata(v, template))
	copyFields(out, template, "type", "immutable")
	data := c.data(spec.Get("encryptedData"), template.Get("data"))
	data.Position = v.Position
	out.Set("data", data)
	return &decode.Conversion{
		Value:        out,
		Placeholders: c.Placeholders,
		IsEncrypted:  len(c.values) > 0,
		Data:         c.Secret,
	}
}

func scopeOf(v *yamltree.Value) string {
	meta := v.Get("metadata")
	namespace := cmp.Or(yamltree.StringOf(meta.Get("namespace")), corev1.NamespaceDefault)
	switch annotations := meta.Get("annotations"); "true" {
	case yamltree.StringOf(annotations.Get(clusterWide)):
		return ""
	case yamltree.StringOf(annotations.Get(namespaceWide)):
		return namespace
	}
	return namespace + "/" + yamltree.StringOf(meta.Get("name"))
}

func copyFields(to, from *yamltree.Value, names ...string) {
	for _, name := range names {
		if value := from.Get(name); value != nil {
			to.Set(name, value)
		}
	}
}

type converter struct {
	*Secret
	problems *yamltree.Problems
}

func (c *converter) report(code object.ProblemCode, pos yamltree.Position, field, message string) {
	c.problems.Add(object.Problem{Code: code, Line: pos.Line, Column: pos.Column, Field: field, Message: message})
}

// object returns v, or an empty object if v is not an object. If fields are given, it reports any other field.
func (c *converter) object(v *yamltree.Value, path string, fields ...string) *yamltree.Value {
	if v == nil || v.Type != yamltree.Object {
		if v != nil && v.Type != yamltree.Null {
			c.report(object.CodeInvalidValue, v.Position, path, fmt.Sprintf("must be an object, not %s", v.Type))
		}
		return &yamltree.Value{Type: yamltree.Object}
	}
	for _, k := range v.Keys {
		if len(fields) > 0 && !slices.Contains(fields, k.Name) {
			c.report(object.CodeUnknownField, k.Position, path,
				"has an unknown field: remove "+apifield.DescribeKey(k.Name))
		}
	}
	return v
}

// metadata takes the name from the SealedSecret, and the rest from its template.
func (c *converter) metadata(v, template *yamltree.Value) *yamltree.Value {
	meta := c.object(template.Get("metadata"), "spec.template.metadata")
	meta = meta.WithoutKeys("name", "namespace").WithoutKeys(serverFields...)
	meta.Position = v.Position
	copyFields(meta, v.Get("metadata"), "name", "namespace")
	for _, field := range []string{"annotations", "labels"} {
		merged := yamltree.CloneOf(c.object(meta.Get(field), "spec.template.metadata."+field))
		if copyFields(merged, v.Get("metadata").Get(field), protections...); len(merged.Keys) > 0 {
			meta.Set(field, merged)
		}
	}
	return meta
}

// protections keep an object from being deleted. In Kubernetes, protecting a SealedSecret also protects its Secret.
var protections = []string{
	"argocd.argoproj.io/sync-options", "kustomize.toolkit.fluxcd.io/prune", "helm.sh/resource-policy",
}

// serverFields are what `kubectl get` adds to metadata.
var serverFields = []string{
	"creationTimestamp", "generateName", "generation", "managedFields", "ownerReferences", "resourceVersion", "uid",
}

// data returns the Secret's data. Like the controller, it prefers an encrypted value to a template with the same key,
// and omits a key whose template is null.
func (c *converter) data(values, texts *yamltree.Value) *yamltree.Value {
	values, texts = c.object(values, "spec.encryptedData"), c.object(texts, "spec.template.data")
	omitted := c.readTexts(texts, c.readValues(values))
	data := &yamltree.Value{Type: yamltree.Object}
	add := func(e entry, text string) {
		if !omitted[e.key] {
			data.Keys = append(data.Keys, yamltree.Key{Name: e.key, Position: e.pos})
			data.Items = append(data.Items, yamltree.NewString(text, e.pos))
		}
	}
	for _, e := range c.values {
		add(e, e.placeholder)
	}
	// A template's output may change with any value or text.
	inputs := encrypted.Digest(c.scope + string(texts.AppendJSON(values.AppendJSON(nil))))
	for _, e := range c.texts {
		if gotemplate.IsLiteral(string(e.content)) {
			add(e, base64.StdEncoding.EncodeToString(e.content))
			continue
		}
		e.placeholder = c.newPlaceholder("template", inputs+e.key)
		c.templates = append(c.templates, e)
		add(e, e.placeholder)
	}
	return data
}

func (c *converter) newPlaceholder(role, content string) string {
	placeholder := encrypted.PlaceholderFor(fmt.Sprintf("sealed %s %q %s", role, c.scope, content))
	c.Placeholders[placeholder] = encrypted.Shape{Type: yamltree.String, Size: len(content)}
	return placeholder
}

// readValues fills in c.values, and returns their keys.
func (c *converter) readValues(values *yamltree.Value) map[string]bool {
	keys := map[string]bool{}
	for i, k := range values.Keys {
		text, pos := yamltree.StringOf(values.Items[i]), values.Items[i].Position
		ciphertext, err := base64.StdEncoding.DecodeString(text)
		if _, _, ok := split(ciphertext); err != nil || !ok {
			c.report(object.CodeInvalidValue, pos, "spec.encryptedData",
				"has a value that kubeseal did not write: restore it from Git, or seal it again")
		}
		keys[k.Name] = true
		c.values = append(c.values, entry{k.Name, pos, ciphertext, c.newPlaceholder("value", string(ciphertext))})
	}
	return keys
}

// readTexts fills in c.texts, and returns the keys that are null.
func (c *converter) readTexts(texts *yamltree.Value, isValue map[string]bool) map[string]bool {
	const field = "spec.template.data"
	nulls := map[string]bool{}
	for i, k := range texts.Keys {
		switch v := texts.Items[i]; {
		case v.Type == yamltree.Null:
			nulls[k.Name] = true
		case v.Type != yamltree.String:
			c.report(object.CodeInvalidValue, v.Position, field, "has a value that is not a string: put it in quotes")
		case !isValue[k.Name]:
			if err := gotemplate.Check(v.Text); err != nil {
				c.report(object.CodeInvalidValue, v.Position, field, "has a value that "+err.Error())
			}
			c.texts = append(c.texts, entry{key: k.Name, pos: v.Position, content: []byte(v.Text)})
		}
	}
	return nulls
}
