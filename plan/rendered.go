package plan

import (
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/cluster/conceal"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// A chart's real output depends on secrets that a plan does not have. So Sources record what it was rendered from.
// These records share encryptedAnnotation, under names that no manifest has.
const (
	generatedRecord = "$generated" // Desired.Generated
	hiddenRecord    = "$hidden"    // Desired.Hidden
)

// HiddenValues identifies the inputs of an application whose chart has values that are encrypted as a whole.
type HiddenValues struct {
	Application string
	Digest      string // of the encrypted values, a colon, and of all other inputs
}

// hasSameValues reports whether two digests of HiddenValues are for the same ciphertext.
func hasSameValues(a, b string) bool {
	a, _, _ = strings.Cut(a, ":")
	b, _, _ = strings.Cut(b, ":")
	return a == b
}

// annotation returns the value of encryptedAnnotation for the declaration's Source.
func (d *Desired) annotation() string {
	fields := slices.Clip(d.Encrypted)
	for key, digest := range d.Generated {
		fields = append(fields, object.EncryptedField{Path: []string{generatedRecord, key}, Digest: digest})
	}
	if h := d.Hidden; h.Digest != "" {
		fields = append(fields, object.EncryptedField{Path: []string{hiddenRecord, h.Application}, Digest: h.Digest})
	}
	return encodeEncrypted(fields)
}

// recordOf returns the entries of one of a Source's records. source may be nil.
func recordOf(source *object.Source, name string) map[string]string {
	if source == nil || !strings.Contains(source.Annotations[encryptedAnnotation], name) {
		return nil
	}
	entries := map[string]string{}
	for _, f := range conceal.Entries(source.Annotations[encryptedAnnotation]) {
		if len(f.Path) == 2 && f.Path[0] == name {
			entries[f.Path[1]] = f.Digest
		}
	}
	return entries
}

// KeepUnrendered completes declarations that were loaded without a key. An application with hidden values keeps its
// recorded objects if none of its inputs has changed. Otherwise it keeps those that only the hidden values declare.
// Call it before MaskEncrypted.
func KeepUnrendered(desired []Desired, rules Rules, r state.Reader) []Desired {
	digests := map[string]string{}
	for _, d := range desired {
		if d.Hidden.Digest != "" {
			digests[d.Hidden.Application] = d.Hidden.Digest
		}
	}
	if len(digests) == 0 {
		return desired
	}
	isDeclared := sourceKeys(desired)
	var recorded []Desired
	isUnchanged := map[string]bool{} // by application
	for source := range activeSources(r, "") {
		for app, digest := range recordOf(source, hiddenRecord) {
			isUnchanged[app] = digest == digests[app]
			isMissing := digests[app] != "" && !isDeclared[state.KeyOf(source)] && isOnlyReal(source)
			if d, ok := recordedDesired(source, rules); ok && (isUnchanged[app] || isMissing) {
				d.Hidden = HiddenValues{app, digests[app]}
				recorded = append(recorded, d)
			}
		}
	}
	desired = slices.DeleteFunc(desired, func(d Desired) bool { return isUnchanged[d.Hidden.Application] })
	isDeclared = sourceKeys(desired) // an object may have moved to another application
	return append(desired, slices.DeleteFunc(recorded, func(d Desired) bool { return isDeclared[SourceKeyOf(&d)] })...)
}

// isOnlyReal reports whether an object has fields that its chart rendered only with the hidden values.
func isOnlyReal(source *object.Source) bool {
	absent := object.RenderedDigest(nil)
	isAbsent := func(f object.EncryptedField) bool { return f.Digest == absent }
	return slices.ContainsFunc(EncryptedFields(source), isAbsent)
}

func sourceKeys(desired []Desired) map[state.Key]bool {
	keys := make(map[state.Key]bool, len(desired))
	for i := range desired {
		keys[SourceKeyOf(&desired[i])] = true
	}
	return keys
}

// SourceKeyOf returns the key of the Source that records a declaration.
func SourceKeyOf(d *Desired) state.Key {
	return tables.SourceKey(d.Kind, state.KeyOf(d.Object))
}

// recordedDesired returns the declaration that a Source records.
func recordedDesired(source *object.Source, rules Rules) (d Desired, ok bool) {
	kind, _, ok := DeclaredObject(source)
	if !ok {
		return d, false
	}
	obj, err := decodeDeclaration(kind, source.Namespace, source.Spec.Declared, rules)
	return Desired{
		Object:     obj,
		Kind:       kind,
		Declared:   source.Spec.Declared,
		Path:       source.Spec.Path,
		Line:       source.Spec.Line,
		Encrypted:  EncryptedFields(source),
		Generated:  recordOf(source, generatedRecord),
		Protection: protectionOf(source),
	}, err == nil
}
