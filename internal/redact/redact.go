// Package redact keeps secret values out of output. Secret holds a value that cannot be printed, and Values removes
// values from a text that another program wrote. guess.go has every rule for what is secret although it is plain text.
package redact

import (
	"cmp"
	"encoding/base64"
	"net/url"
	"slices"
	"strings"
	"unique"
)

// Hidden replaces a value that must not be shown, wherever a person reads it. It is not base64, so no cluster accepts
// it in a manifest as a Secret's data.
const Hidden = "(hidden)"

// Encrypted fields of objects need other words. kubectl decodes these objects, patches them and sends them back, so the
// words must be valid as base64 and as names.
const (
	HiddenField = "redacted"
	// ModifiedField is for a value whose ciphertext has changed, so that `kubectl diff` shows a difference.
	ModifiedField = "modified"
)

// Secret is a credential. Packages fmt, slog and json show it as Hidden, or as an address if its field is unexported.
// The zero value is empty. Secrets can be compared with ==, and a pointer to one can be a flag.
type Secret struct{ text unique.Handle[string] }

// NewSecret returns a Secret that holds text.
func NewSecret(text string) Secret {
	if text == "" {
		return Secret{}
	}
	return Secret{unique.Make(text)}
}

// IsZero reports whether the Secret is empty.
func (s Secret) IsZero() bool { return s == Secret{} }

// Reveal returns the text. Call it where the value is sent or used.
func (s Secret) Reveal() string {
	if s.IsZero() {
		return ""
	}
	return s.text.Value()
}

// String returns Hidden, or "" for an empty Secret.
func (s Secret) String() string {
	if s.IsZero() {
		return ""
	}
	return Hidden
}

// MarshalText implements encoding.TextMarshaler.
func (s Secret) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

// Set implements pflag.Value.
func (s *Secret) Set(text string) error {
	*s = NewSecret(text)
	return nil
}

// Type implements pflag.Value.
func (*Secret) Type() string { return "string" }

// Values replaces every occurrence of the values in a text with Hidden, including their base64-encoded and URL-escaped
// forms. Each line of a value is replaced separately, since the text may contain only some of the lines.
func Values[T string | []byte](text string, values ...T) string {
	return replacerOf(values).Replace(text)
}

func replacerOf[T string | []byte](values []T) *strings.Replacer {
	var forms []string
	for _, value := range values {
		forms = append(forms, formsOf(string(value))...)
	}
	slices.SortFunc(forms, func(a, b string) int { return cmp.Compare(len(b), len(a)) }) // longest match first
	var pairs []string
	for _, form := range forms {
		if form != "" {
			pairs = append(pairs, form, Hidden)
		}
	}
	return strings.NewReplacer(pairs...)
}

// formsOf returns how a value may appear in a text. Some forms may be empty.
func formsOf(value string) []string {
	forms := []string{base64.RawStdEncoding.EncodeToString([]byte(value))}
	for line := range strings.Lines(value) {
		line = strings.TrimSpace(line)
		forms = append(forms, line, url.QueryEscape(line), url.PathEscape(line))
	}
	return forms
}
