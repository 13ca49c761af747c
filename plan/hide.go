package plan

import (
	"encoding/json"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/jsontree"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/privilege"
	"github.com/mainstay-cluster/mainstay/internal/redact"
	"github.com/mainstay-cluster/mainstay/plan/fielddiff"
)

// HideInManifest returns a manifest's JSON without the values of its encrypted fields.
func HideInManifest(manifest []byte, fields []object.EncryptedField) []byte {
	if len(fields) == 0 {
		return manifest
	}
	doc := parseDocument(object.Kind{}, manifest)
	for _, f := range fields {
		doc.hide(f.Path, redact.HiddenField)
	}
	return marshal(doc.root)
}

// HideBySecretName returns a manifest's JSON without the settings that Diff hides, such as the value of the environment
// variable DB_PASSWORD.
func HideBySecretName(manifest []byte) []byte {
	root := jsontree.Decode(manifest)
	data, _ := jsontree.At(root, "data").(map[string]any)
	for key, value := range data {
		if fielddiff.IsVariableName(key) && redact.IsSecret(key, fmt.Sprint(value)) {
			data[key] = redact.HiddenField
		}
	}
	args, _ := jsontree.At(root, "spec", "args").(map[string]any) // of an ImageBuild
	for name, value := range args {
		if redact.IsSecret(name, fmt.Sprint(value)) {
			args[name] = redact.HiddenField
		}
	}
	return marshal(hideSettings(root))
}

func hideSettings(node any) any {
	switch node := node.(type) {
	case string:
		return redact.Passwords(node)
	case []any:
		for i, item := range node {
			node[i] = hideSettings(item)
		}
		return hideArguments(node)
	case map[string]any:
		if name, _ := node["name"].(string); node["value"] != nil && redact.IsSecret(name, fmt.Sprint(node["value"])) {
			node["value"] = redact.HiddenField
		}
		for key, child := range node {
			node[key] = hideSettings(child)
		}
	}
	return node
}

// hideArguments hides the passwords that only an earlier argument of a command identifies.
func hideArguments(list []any) any {
	if len(list) < 2 {
		return list
	}
	if _, isText := list[0].(string); !isText {
		return list
	}
	var hidden []any
	if json.Unmarshal([]byte(redact.Passwords(string(marshal(list)))), &hidden) != nil {
		return []any{redact.Hidden}
	}
	return hidden
}

// Hide returns a copy of an object without the values of its encrypted fields. Fields whose ciphertext is not the one
// in recorded get a different replacement text. Values that cannot be replaced with text are omitted.
func Hide(obj object.Object, fields, recorded []object.EncryptedField) object.Object {
	if len(fields) == 0 {
		return obj
	}
	old := fielddiff.TreeOf(recorded)
	doc := parseDocument(object.KindOf(obj), marshal(obj))
	_, isSecret := obj.(*corev1.Secret)
	for _, f := range fields {
		switch {
		case !old.Has(f):
			doc.hide(f.Path, redact.ModifiedField)
		case !isSecret || f.Path[0] != "data": // the API redacts the data of Secrets in its own way
			doc.hide(f.Path, redact.HiddenField)
		}
	}
	hidden := object.KindOf(obj).New()
	if json.Unmarshal(marshal(doc.root), hidden) == nil {
		return hidden
	}
	for _, f := range fields { // one of them has a format, as a quantity does
		doc.set(f.Path, nil)
	}
	hidden = object.KindOf(obj).New()
	if err := json.Unmarshal(marshal(doc.root), hidden); err != nil {
		panic(fmt.Sprintf("plan: an object with null fields cannot be decoded: %T", err))
	}
	return hidden
}

// hide replaces a field with text if it is a string, and otherwise with null.
func (d document) hide(path []string, text string) {
	if _, isText := d.get(path).(string); isText {
		d.set(path, text)
	} else {
		d.set(path, nil)
	}
}

// KeepHidden prepares a declaration that was made by patching the result of HideInManifest. The fields that are still
// hidden count as encrypted and unchanged. Call it before MaskEncrypted.
func KeepHidden(d *Desired, recorded []object.EncryptedField) {
	doc, declared := parseDocument(d.Kind, d.Declared), fielddiff.TreeOf(d.Encrypted)
	for _, f := range recorded {
		if declared.At(f.Path...) == nil && doc.get(f.Path) == redact.HiddenField {
			d.Encrypted = append(slices.Clip(d.Encrypted), f)
		}
	}
}

// WithoutEncryptedImages removes from images those that are declared only in encrypted fields, whether they are real
// values or placeholders.
func WithoutEncryptedImages(images []string, desired []Desired) []string {
	isHidden := map[string]bool{}
	for i := range desired {
		spec, specPath := privilege.PodSpec(desired[i].Object)
		if spec == nil {
			continue
		}
		encrypted := fielddiff.TreeOf(desired[i].Encrypted)
		for at, c := range privilege.Containers(spec, specPath) {
			hidden, seen := isHidden[c.Image]
			isHidden[c.Image] = (hidden || !seen) && encrypted.At(at.To("image")...) != nil
		}
	}
	return slices.DeleteFunc(images, func(image string) bool { return isHidden[image] })
}
