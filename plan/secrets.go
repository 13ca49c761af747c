package plan

import (
	"bytes"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/plan/fielddiff"
	"github.com/mainstay-cluster/mainstay/state"
)

// ChangedKeys returns the keys that are in both versions of a Secret, with different values.
func ChangedKeys(before, after *corev1.Secret) (keys []string) {
	for key, value := range after.Data {
		if old, had := before.Data[key]; had && !bytes.Equal(old, value) {
			keys = append(keys, key)
		}
	}
	slices.Sort(keys)
	return keys
}

// IsEncryptedSecret reports whether obj is a Secret whose values are all encrypted. SOPS never encrypts an empty value.
func IsEncryptedSecret(obj object.Object, fields []object.EncryptedField) bool {
	secret, ok := obj.(*corev1.Secret)
	if !ok || len(fields) == 0 {
		return false
	}
	encrypted := fielddiff.TreeOf(fields)
	for key, value := range secret.Data {
		if len(value) > 0 && encrypted.At("data", key) == nil {
			return false
		}
	}
	return true
}

// MaskSecrets prepares desired for a caller who must not learn whether a guess of a Secret's value is correct. The plan
// then never depends on the declared values of a live Secret. Instead the caller states which Secrets change: changed
// maps each such Secret's namespace/name to its ChangedKeys. Other Secrets are not compared, unless all their
// values are encrypted: MaskEncrypted compares those by their ciphertexts.
func MaskSecrets(desired []Desired, changed map[string][]string, r state.Reader) {
	for i := range desired {
		d := &desired[i]
		d.NotCompared = d.Kind.Redact != nil && !IsEncryptedSecret(d.Object, d.Encrypted)
		declared, isSecret := d.Object.(*corev1.Secret)
		if !isSecret || !d.NotCompared {
			continue
		}
		keys, isChanged := changed[state.KeyOf(declared).String()]
		if live, exists := state.Get[*corev1.Secret](r, state.KeyOf(declared)); isChanged && exists {
			d.Object, d.NotCompared = placeholderSecret(declared, live, keys), false
			d.public, d.Declared = d.Declared, marshal(d.Object)
		}
	}
}

// placeholderSecret returns a declared Secret with values that differ from the live values in exactly the changed keys.
// The values stay valid JSON or PEM, as some types of Secrets need.
func placeholderSecret(declared, live *corev1.Secret, changed []string) *corev1.Secret {
	out := declared.DeepCopy()
	for key := range out.Data {
		value, exists := live.Data[key]
		switch {
		case !exists:
			value = []byte("{}")
		case slices.Contains(changed, key):
			value = append(slices.Clip(value), '\n')
		}
		out.Data[key] = value
	}
	return out
}
