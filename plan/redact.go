package plan

import (
	"encoding/base64"
	"maps"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/plan/fielddiff"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// Secrets also hold ports and names, such as 5432 and postgres. Such short values must not hide every field that
// mentions them.
const (
	minExactMatchBytes = 6  // minimum bytes for a value to be redacted when it is the whole text
	minSubstringBytes  = 12 // minimum bytes for a value to be redacted as a substring too
	maxMatchBytes      = 64 // only this many bytes of a value are compared, which bounds the work
)

// SecretFinder returns a function that reports whether a text contains a value of these Secrets, plain or in base64.
func SecretFinder(secrets []*corev1.Secret) func(text string) bool {
	var pairs []string
	for _, secret := range secrets {
		for _, value := range secret.Data {
			if len(value) < minExactMatchBytes {
				continue
			}
			for _, form := range []string{string(value), base64.StdEncoding.EncodeToString(value)} {
				pattern := strconv.Quote(strings.ToValidUTF8(form[:min(len(form), maxMatchBytes)], ""))
				if len(pattern) >= minSubstringBytes+len(`""`) {
					pattern = pattern[1 : len(pattern)-1]
				}
				if len(pattern) > minExactMatchBytes { // binary data may be too short once invalid UTF-8 is dropped
					pairs = append(pairs, pattern, "")
				}
			}
		}
	}
	remover := strings.NewReplacer(pairs...) // searches for all values in one pass
	return func(text string) bool {
		quoted := `"` + text + `"`
		return remover.Replace(quoted) != quoted
	}
}

// PlainSecrets returns the declared and the live Secrets with only those values that are plain in Git. A plan for
// somebody who can only read Git must search for no others: redacting a guess would confirm it.
func PlainSecrets(desired []Desired, r state.Reader) (secrets []*corev1.Secret) {
	add := func(secret *corev1.Secret, fields []object.EncryptedField) {
		encrypted, plain := fielddiff.TreeOf(fields), &corev1.Secret{Data: maps.Clone(secret.Data)}
		maps.DeleteFunc(plain.Data, func(key string, _ []byte) bool { return encrypted.At("data", key) != nil })
		secrets = append(secrets, plain)
	}
	for i := range desired {
		if secret, ok := desired[i].Object.(*corev1.Secret); ok {
			add(secret, desired[i].Encrypted)
		}
	}
	for secret := range state.List[*corev1.Secret](r, "") {
		if source := tables.SourceOf(r, secret); source != nil {
			add(secret, EncryptedFields(source))
		}
	}
	return secrets
}

// redactor redacts copies of Secrets' values in the fields of a plan. It looks only at the Secrets in the object's own
// namespace. Otherwise a user could confirm a guess of a Secret in another namespace by seeing whether the guess is
// redacted.
type redactor struct {
	live     state.Reader
	declared map[string][]*corev1.Secret       // the new and changed Secrets, by namespace
	finders  map[string]func(text string) bool // by namespace, built on first use
}

func newRedactor(p *Plan, live state.Reader) *redactor {
	r := &redactor{live: live, declared: map[string][]*corev1.Secret{}, finders: map[string]func(string) bool{}}
	for i := range p.Changes {
		if secret, ok := p.Changes[i].After.(*corev1.Secret); ok {
			r.declared[secret.Namespace] = append(r.declared[secret.Namespace], secret)
		}
	}
	return r
}

// redact returns Redacted if value contains the value of a Secret in the namespace. Otherwise it returns value
// unchanged.
func (r *redactor) redact(namespace, value string) string {
	if namespace == "" {
		return value
	}
	if r.finders[namespace] == nil {
		secrets := slices.AppendSeq(r.declared[namespace], state.List[*corev1.Secret](r.live, namespace))
		r.finders[namespace] = SecretFinder(secrets)
	}
	if r.finders[namespace](value) {
		return fielddiff.Redacted
	}
	return value
}
