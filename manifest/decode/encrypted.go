package decode

import (
	"regexp"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/kube"
	"github.com/mainstay-cluster/mainstay/manifest/encrypted"
	"github.com/mainstay-cluster/mainstay/manifest/limits"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// An object with encrypted values is first decoded with placeholders. Manifest.Decrypted decodes it a second time.

// undecrypted is the manifest of an object with placeholders.
type undecrypted struct {
	value        *yamltree.Value // never modified
	placeholders encrypted.Placeholders
	addons       []Addon
}

// HasPlaceholders reports whether the object has placeholders instead of the values of its Encrypted fields.
func (d *Declaration) HasPlaceholders() bool { return d.undecrypted != nil }

// declare decodes an object that may have placeholders.
func (d *Decoder) declare(v *yamltree.Value) {
	for _, a := range d.Addons {
		if a.Convert != nil && d.declareConverted(a, v) {
			return
		}
		if a.Trim != nil {
			v = a.Trim(v)
		}
	}
	d.rejectEncryptedKey(v)
	size := d.placeholders.SizeIn(v)
	if size == 0 {
		d.declareObject(v)
		return
	}
	if !d.acceptEncrypted(v, size) {
		return
	}
	marked := d.placeholders.Mark(v)
	setting := firstEncryptedSetting(marked)
	before := len(d.declarations)
	d.unverified = setting != nil
	d.declareObject(marked)
	d.unverified = false
	if len(d.declarations) == before {
		return
	}
	declared := &d.declarations[before]
	declared.undecrypted = &undecrypted{value: v, placeholders: d.placeholders, addons: d.Addons}
	if setting != nil {
		const text = "is encrypted, so its object is checked fully only when the commit is activated"
		declared.Unverified = true
		declared.Notes = append(declared.Notes, Note{Pos: setting.Position, Message: text})
	}
}

// rejectEncryptedKey reports a key that is made from an encrypted value. Like a name, it could not be hidden.
func (d *Decoder) rejectEncryptedKey(v *yamltree.Value) {
	at, found := d.placeholders.FirstKeyIn(v)
	if !found {
		return
	}
	p := at.Problem(object.CodeInvalidValue, "a key is made from an encrypted value, "+
		"but keys are shown to everyone who may read the object: use the value only as a value, or do not encrypt it")
	p.Object = source.TitleOf(v)
	d.Problems.Add(p)
}

// acceptEncrypted reports an object that must not be encrypted as it is. size is the total of its encrypted values.
func (d *Decoder) acceptEncrypted(v *yamltree.Value, size int) bool {
	if !d.placeholders.AcceptIdentity(v, &d.Problems) {
		return false
	}
	d.encryptedBytes += size
	kind := yamltree.StringOf(v.Get("kind"))
	isCustom := source.MayBeCustom(yamltree.StringOf(v.Get("apiVersion")), kind)
	switch {
	case !isCustom && (kind == "Cluster" || kind == "CustomResourceDefinition"):
		d.Problems.FailFile(object.CodeInvalidManifest, v.Position,
			"a %s is needed to check the other objects, so it cannot be encrypted: move it to a plain file", kind)
	case size > limits.ObjectBytes || d.encryptedBytes > limits.TreeBytes:
		const text = "has too much encrypted data: the limit is %d bytes for an object, and %d for all objects"
		d.Problems.FailFile(object.CodeLimitExceeded, v.Position, text, limits.ObjectBytes, limits.TreeBytes)
	default:
		return true
	}
	return false
}

// encryptedFields returns the value of Declaration.Encrypted.
func (d *Decoder) encryptedFields(v *yamltree.Value) (fields []object.EncryptedField) {
	if len(d.placeholders) == 0 {
		return nil
	}
	for path, value := range v.All {
		if value.Encrypted != nil {
			fields = append(fields, object.EncryptedField{Path: slices.Clone(path), Digest: *value.Encrypted})
		}
	}
	slices.SortFunc(fields, func(a, b object.EncryptedField) int { return slices.Compare(a.Path, b.Path) })
	return fields
}

// firstEncryptedSetting returns the first encrypted value that Mainstay interprets, or nil if there is none.
func firstEncryptedSetting(v *yamltree.Value) *yamltree.Value {
	kind := yamltree.StringOf(v.Get("kind"))
	isCustom := source.MayBeCustom(yamltree.StringOf(v.Get("apiVersion")), kind)
	for path, value := range v.All {
		if value.Encrypted != nil && !isFreeAnnotation(path) && (isCustom || !isPayload(kind, path)) {
			return value
		}
	}
	return nil
}

// interpretedAnnotation matches the keys of all annotations whose values Mainstay may act on.
var interpretedAnnotation = regexp.MustCompile(
	`(^|\.)(mainstay\.dev|kubernetes\.io|k8s\.io|helm\.sh|argoproj\.io|fluxcd\.io|bitnami\.com)/`)

// isFreeAnnotation reports whether a field is an annotation that Mainstay only stores.
func isFreeAnnotation(path []string) bool {
	n := len(path)
	return n >= 3 && path[n-3] == "metadata" && path[n-2] == "annotations" &&
		!interpretedAnnotation.MatchString(path[n-1])
}

// isPayload reports whether a field is only passed on to a container, so that no other field depends on its value.
func isPayload(kind string, path []string) bool {
	if kind == "Secret" || kind == "ConfigMap" {
		return path[0] == "data" || path[0] == "stringData" || path[0] == "binaryData"
	}
	fromEnd := func(i int) string { return path[max(0, len(path)-1-i)] }
	return fromEnd(1) == "args" || fromEnd(1) == "command" ||
		fromEnd(0) == "value" && (fromEnd(2) == "env" || fromEnd(2) == "httpHeaders")
}

// mayBeDueToPlaceholder reports whether an error about a field of v may be caused by a placeholder.
func (d *Decoder) mayBeDueToPlaceholder(v *yamltree.Value, err *field.Error) bool {
	if len(d.placeholders) == 0 {
		return false
	}
	if bad, isText := err.BadValue.(string); isText && strings.HasSuffix(err.Field, "["+bad+"]") {
		return false // the error is about the key
	}
	value, _, _ := v.Lookup(err.Field)
	code, _ := kube.Classify("", err)
	if (code == object.CodeUnsupportedField || code == object.CodeUnsupportedValue) && !hasEncrypted(value) {
		return false // support does not depend on other fields
	}
	return d.unverified || value.Encrypted != nil
}

func hasEncrypted(v *yamltree.Value) bool {
	return v.Encrypted != nil || slices.ContainsFunc(v.Items, hasEncrypted)
}

// Decrypted returns a copy of m with the real values in place of all placeholders. m must have no problems. The
// messages of the copy's problems may repeat decrypted values. An object keeps its placeholders if a value is missing.
func (m *Manifest) Decrypted(values encrypted.Plaintexts) *Manifest {
	out := *m
	out.Problems = slices.Clip(m.Problems)
	out.Declarations = slices.Clone(m.Declarations)
	for i := range out.Declarations {
		if d := &out.Declarations[i]; d.canDecrypt(values) {
			out.Problems = append(out.Problems, d.decrypt(values)...)
		}
	}
	out.Hooks = slices.Clone(m.Hooks)
	for i, d := range out.Hooks {
		if d.Hook.Usable == nil {
			continue
		}
		hook, usable := *d.Hook, *d.Hook.Usable
		hook.Usable = &usable
		if usable.canDecrypt(values) && len(usable.decrypt(values)) > 0 {
			hook.Usable = nil
		}
		out.Hooks[i].Hook = &hook
	}
	return &out
}

func (d *Declaration) canDecrypt(values encrypted.Plaintexts) bool {
	return d.undecrypted != nil && d.undecrypted.placeholders.CanFill(d.undecrypted.value, values)
}

// decrypt replaces a declaration that has placeholders, and returns the problems of the real values. It never panics.
func (d *Declaration) decrypt(values encrypted.Plaintexts) (problems []object.Problem) {
	if d.undecrypted == nil {
		return nil
	}
	decoder := Decoder{Addons: d.undecrypted.addons, file: d.File, madeOf: d.MadeOf}
	decoder.isDecrypting = true
	defer func() {
		if reason := recover(); reason != nil {
			decoder.Problems.Addf(object.CodeInternalError, d.Pos, source.BugMessage, reason)
		}
		problems = decoder.Problems.Finish()
		if d.File.Renderer != nil {
			locateProblems(d.File.Renderer, problems)
		}
	}()
	decoder.declareObject(d.undecrypted.placeholders.Fill(d.undecrypted.value, values, &decoder.Problems))
	if len(decoder.declarations) != 1 {
		panic("the object has no declaration") // acceptEncrypted ensures that its identity is the same
	}
	decrypted := decoder.declarations[0]
	decrypted.Encrypted, decrypted.Notes = d.Encrypted, d.Notes
	decrypted.Release, decrypted.Generated = d.Release, d.Generated
	decrypted.Event, decrypted.Kept = d.Event, d.Kept
	decrypted.Facts.PlainValue = d.Facts.PlainValue
	*d = decrypted
	return nil
}

// plainValueOf returns the position of the first value of a Secret that is not encrypted, or the zero position.
func plainValueOf(secret *yamltree.Value) yamltree.Position {
	for _, value := range yamltree.ListField(secret, "data") {
		if value.Encrypted == nil && value.Text != "" {
			return value.Position
		}
	}
	return yamltree.Position{}
}

// plainValueOfChart is plainValueOf for a Secret that a chart has rendered. Only the values that a user has written
// count, and not what the chart generates or brings along.
func plainValueOfChart(secret *yamltree.Value, doc source.Document) yamltree.Position {
	locate := doc.File.Renderer.Locate
	own := locate(doc.Value.Position)
	for _, value := range yamltree.ListField(secret, "data") {
		at := locate(value.Position)
		isChart := strings.Contains("/"+at.Path, "/templates/") || at.Path == own.Path && at.Line == own.Line
		if value.Encrypted == nil && value.Text != "" && !isChart {
			return value.Position
		}
	}
	return yamltree.Position{}
}
