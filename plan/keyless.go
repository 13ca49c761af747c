package plan

import (
	"encoding/json"
	"maps"
	"reflect"
	"slices"
	"strconv"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/mainstay-cluster/mainstay/cluster/conceal"
	"github.com/mainstay-cluster/mainstay/internal/jsontree"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/certapi"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/esapi"
	"github.com/mainstay-cluster/mainstay/internal/object/retention"
	"github.com/mainstay-cluster/mainstay/plan/fielddiff"
	"github.com/mainstay-cluster/mainstay/state"
)

const (
	// unknownDigest marks a value that is secret, but has no ciphertext to compare.
	unknownDigest = "unknown"
	// guessDigest marks a plain value that replaces a secret one.
	guessDigest = "plain"
	// alteredPrefix makes a text differ from any real value. Eight digits keep base64, names and quantities valid.
	alteredPrefix = "73920516"
)

// MaskEncrypted prepares declarations that were loaded without a key, and so have placeholders. Every plan that is not
// an activation needs it, even if nothing in desired is encrypted. Call it after MaskSecrets.
//
// A field that still has its recorded ciphertext gets its recorded value, so it is unchanged. Any other field that is
// or was encrypted gets a value that differs from the recorded one. So a plan never confirms a guess.
func MaskEncrypted(desired []Desired, rules Rules, r state.Reader) {
	for i, source := range SourcesOf(desired, r) {
		d := &desired[i]
		recorded, fields := recordedDeclaration(d, source, r)
		d.markGenerated()
		d.hasPlaceholders = len(d.Encrypted) > 0
		if d.Hidden.Digest != "" { // the hidden values decide what is generated
			d.Generated = recordOf(source, generatedRecord)
		}
		d.isIncomparable = hasFormerSecrets(d, fields, r)
		if d.NotCompared || recorded == nil || len(fields)+len(d.Encrypted) == 0 {
			continue
		}
		m := &masker{
			recorded:  recorded,
			before:    parseDocument(d.Kind, recorded),
			changed:   parseDocument(d.Kind, d.Declared),
			unchanged: parseDocument(d.Kind, d.Declared),
			oldFields: fielddiff.TreeOf(fields),
			newFields: fielddiff.TreeOf(d.Encrypted),
		}
		if hasSameValues(recordOf(source, hiddenRecord)[d.Hidden.Application], d.Hidden.Digest) {
			d.Encrypted = slices.Concat(d.Encrypted, m.unchangedRendered(d, fields))
		}
		m.newFields = fielddiff.TreeOf(d.Encrypted)
		d.hasPlaceholders = m.maskEncrypted(d.Encrypted)
		if decrypted := m.maskDecrypted(fields); len(decrypted) > 0 {
			d.Encrypted, d.hasPlaceholders = slices.Concat(d.Encrypted, decrypted), true
		}
		if err := m.redeclare(d, rules); err != nil {
			d.NotCompared = true // a field with a strict format, such as a time, cannot be altered
		}
	}
}

// markGenerated marks the entries of a ConfigMap that have stand-ins for generated values, as an activation does.
func (d *Desired) markGenerated() {
	configMap, ok := d.Object.(*corev1.ConfigMap)
	if !ok {
		return
	}
	for _, key := range slices.Sorted(maps.Keys(d.Generated)) {
		if fielddiff.TreeOf(d.Encrypted).At("data", key) == nil {
			generated := object.EncryptedField{Path: []string{"data", key}}
			generated.Digest = object.RenderedDigest(configMap.Data[key])
			d.Encrypted = append(slices.Clip(d.Encrypted), generated)
		}
	}
}

// hasFormerSecrets reports whether a declaration's live object is a Pod that awaits replacement, and whose encrypted
// values differ from the recorded ones.
func hasFormerSecrets(d *Desired, recorded []object.EncryptedField, r state.Reader) bool {
	if _, isPod := d.Object.(*corev1.Pod); !isPod {
		return false
	}
	live, exists := state.Get[*corev1.Pod](r, state.KeyOf(d.Object))
	return exists && awaitsReplacement(live) &&
		HasOtherCiphertext(conceal.Fields(live.Annotations[encryptedAnnotation]), recorded)
}

// replaceWithoutComparing plans the replacement of a Pod, even if the declaration matches it.
func (c *planner) replaceWithoutComparing(d *Desired, change *Change) {
	after := c.merged(d.Object, change).(*corev1.Pod)
	after.Spec.EphemeralContainers = change.Before.(*corev1.Pod).Spec.EphemeralContainers
	c.admissionPolicy().Admit(after)
	change.Action, change.After = Replace, after
}

// recordedDeclaration returns the JSON that a declaration is compared with, and its secret fields. The JSON is nil if
// there is nothing to compare with.
func recordedDeclaration(d *Desired, source *object.Source, r state.Reader) ([]byte, []object.EncryptedField) {
	if source != nil {
		return source.Spec.Declared, EncryptedFields(source)
	}
	live, exists := state.GetKind(r, d.Kind, state.KeyOf(d.Object))
	if !exists {
		return nil, nil
	}
	var fields []object.EncryptedField
	if retention.IsRetained(live) && !esapi.IsFetched(live) && !certapi.IsIssued(live) {
		fields = conceal.Fields(live.GetAnnotations()[encryptedAnnotation])
	} else if secret, ok := live.(*corev1.Secret); ok { // its values come from elsewhere, such as a secret store
		for key := range secret.Data {
			fields = append(fields, object.EncryptedField{Path: []string{"data", key}, Digest: unknownDigest})
		}
	}
	return marshal(live), fields
}

// masker compares the encrypted fields of one declaration with the recorded ones.
type masker struct {
	recorded []byte
	before   document // recorded, parsed
	// changed and unchanged are the new declaration. They differ in what they assume about the values that cannot be
	// compared.
	changed, unchanged   document
	oldFields, newFields *fielddiff.Tree
}

// unchangedRendered returns the recorded fields that a chart computes from secrets, and that it renders without the key
// as it did before.
func (m *masker) unchangedRendered(d *Desired, recorded []object.EncryptedField) (fields []object.EncryptedField) {
	public := m.changed
	if d.public != nil {
		public = parseDocument(d.Kind, d.public)
	}
	for _, f := range recorded {
		value := public.get(f.Path)
		if value != nil && m.newFields.At(f.Path...) == nil && f.Digest == object.RenderedDigest(value) {
			fields = append(fields, f)
		}
	}
	return fields
}

// maskEncrypted sets the values of the fields that are encrypted now. It reports whether any placeholders remain.
func (m *masker) maskEncrypted(fields []object.EncryptedField) (hasPlaceholders bool) {
	for _, f := range fields {
		old := m.before.get(f.Path)
		if m.oldFields.Has(f) && old != nil {
			m.changed.set(f.Path, old)
			m.unchanged.set(f.Path, old)
			continue
		}
		hasPlaceholders = true
		if !m.isSameField(f.Path) {
			continue
		}
		m.unchanged.set(f.Path, old)
		if reflect.DeepEqual(old, m.changed.get(f.Path)) { // likely for a Boolean
			m.changed.set(f.Path, altered(old))
		}
	}
	return hasPlaceholders
}

// maskDecrypted sets the values of the recorded fields that are plain now, and returns those fields.
func (m *masker) maskDecrypted(recorded []object.EncryptedField) (decrypted []object.EncryptedField) {
	for _, f := range recorded {
		if moved, ok := inOtherSection(f.Path); ok && m.newFields.At(moved...) == nil && m.changed.get(moved) != nil {
			decrypted = append(decrypted, object.EncryptedField{Path: moved, Digest: guessDigest})
			m.changed.set(moved, altered(m.changed.get(moved)))
		}
		if m.newFields.At(f.Path...) != nil || !m.isSameField(f.Path) {
			continue
		}
		decrypted = append(decrypted, object.EncryptedField{Path: f.Path, Digest: guessDigest})
		old, guess := m.before.get(f.Path), m.changed.get(f.Path)
		m.unchanged.set(f.Path, old)
		if _, isText := guess.(string); isText || reflect.DeepEqual(old, guess) {
			m.changed.set(f.Path, altered(guess))
		}
	}
	return decrypted
}

// inOtherSection returns the path in binaryData for a key in data, and vice versa. Pods see no difference between them.
func inOtherSection(path []string) (other []string, ok bool) {
	section, ok := map[string]string{"data": "binaryData", "binaryData": "data"}[path[0]]
	return append([]string{section}, path[1:]...), ok
}

// isSameField reports whether both declarations have a field. They do not if its path leads through list items with
// different names, as it does after an item was inserted.
func (m *masker) isSameField(path []string) bool {
	for i, step := range path {
		if _, err := strconv.Atoi(step); err != nil {
			continue
		}
		name := append(slices.Clone(path[:i+1]), "name")
		isPlain := m.oldFields.At(name...) == nil && m.newFields.At(name...) == nil
		if isPlain && !reflect.DeepEqual(m.before.get(name), m.changed.get(name)) {
			return false
		}
	}
	return m.before.get(path) != nil && m.changed.get(path) != nil
}

// altered returns a different value of the same type.
func altered(value any) any {
	switch value := value.(type) {
	case string:
		return alteredPrefix + value
	case bool:
		return !value
	case json.Number:
		n, _ := value.Int64() // 0 for a fraction
		return n + 1
	}
	return value
}

// redeclare replaces a declaration with the masked one.
func (m *masker) redeclare(d *Desired, rules Rules) error {
	declared := m.recorded // Compute compares bytes, and the loader may encode JSON differently
	if !reflect.DeepEqual(m.before.root, m.changed.root) {
		declared = marshal(m.changed.root)
	}
	namespace := d.Object.GetNamespace()
	obj, err := decodeDeclaration(d.Kind, namespace, declared, rules)
	if err != nil {
		return err
	}
	d.Object, d.Declared = obj, declared
	if d.hasPlaceholders {
		d.withOldValues, err = decodeDeclaration(d.Kind, namespace, marshal(m.unchanged.root), rules)
	}
	return err
}

// withoutPlaceholderErrors removes the errors about the values of encrypted fields. A new field has no old value that
// could be validated in place of its placeholder.
func withoutPlaceholderErrors(errs field.ErrorList, fields []object.EncryptedField) field.ErrorList {
	isEncrypted := map[string]bool{}
	for _, f := range fields {
		isEncrypted[jsontree.PathText(f.Path)] = true
	}
	return slices.DeleteFunc(errs, func(err *field.Error) bool { return isEncrypted[err.Field] })
}

// decodeDeclaration returns the object that a declaration's JSON describes, with defaults.
func decodeDeclaration(kind object.Kind, namespace string, declared []byte, rules Rules) (object.Object, error) {
	obj := kind.New()
	if err := json.Unmarshal(declared, obj); err != nil {
		return nil, err
	}
	obj.SetNamespace(namespace)
	rules.Default(obj)
	return obj, nil
}
