package encrypted

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// A placeholder is prefix followed by a digest of the ciphertext. Its 48 letters and digits are valid as a name and as
// base64. Its own base64 encoding, which a secretGenerator produces, needs neither padding nor a line break.
const (
	prefix        = "encrypted"
	encodedPrefix = "ZW5jcnlwdGVk"
	length        = 48
)

var placeholderPattern = regexp.MustCompile(prefix + `[0-9a-f]{39}|` + encodedPrefix + `[0-9A-Za-z+/]{52}`)

// PlaceholderFor returns the placeholder of an encrypted value.
func PlaceholderFor(ciphertext string) string { return (prefix + Digest(ciphertext))[:length] }

// Digest returns the hash that placeholders and object.EncryptedField use.
func Digest(text string) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:20])
}

// HasPlaceholder reports whether text contains something that looks like a placeholder.
func HasPlaceholder(text string) bool {
	return (strings.Contains(text, prefix) || strings.Contains(text, encodedPrefix)) &&
		placeholderPattern.MatchString(text)
}

// IsPlaceholder reports whether text looks like one placeholder and nothing else.
func IsPlaceholder(text string) bool { return len(text) == length && HasPlaceholder(text) }

// Placeholders maps each placeholder to what is known about its value without a key.
type Placeholders map[string]Shape

// Shape is the type of an encrypted value, and an upper bound of its size in bytes.
type Shape struct {
	Type yamltree.Type
	Size int
}

// Plaintexts holds decrypted values, by placeholder. Numbers and booleans are written as in JSON.
type Plaintexts map[string]string

// replace replaces each placeholder of p in text. The callback gets the plain placeholder, even if it was in base64.
func (p Placeholders) replace(text string, with func(placeholder string) string) string {
	if !HasPlaceholder(text) {
		return text
	}
	return placeholderPattern.ReplaceAllStringFunc(text, func(found string) string {
		if _, ok := p[found]; ok {
			return with(found)
		}
		decoded, _ := base64.StdEncoding.DecodeString(found) // the pattern admits only base64
		if _, ok := p[string(decoded)]; ok {
			return base64.StdEncoding.EncodeToString([]byte(with(string(decoded))))
		}
		return found
	})
}

// SizeIn returns how many bytes the real values may add to v. It returns 0 if v has no placeholder.
func (p Placeholders) SizeIn(v *yamltree.Value) (size int) {
	if len(p) == 0 {
		return 0
	}
	p.replace(v.Text, func(placeholder string) string {
		size += max(1, p[placeholder].Size)
		return ""
	})
	for _, item := range v.Items {
		size += p.SizeIn(item)
	}
	return size
}

// FirstKeyIn returns the position of the first key in v that has a placeholder.
func (p Placeholders) FirstKeyIn(v *yamltree.Value) (at yamltree.Position, found bool) {
	if len(p) == 0 {
		return at, false
	}
	for i, item := range v.Items {
		if v.Type == yamltree.Object && HasPlaceholder(v.Keys[i].Name) {
			return v.Keys[i].Position, true
		}
		if at, found := p.FirstKeyIn(item); found {
			return at, true
		}
	}
	return at, false
}

// Mark returns a deep copy of v in which each value with a placeholder has Encrypted set. The placeholder of a number
// or a boolean becomes an arbitrary value of that type.
func (p Placeholders) Mark(v *yamltree.Value) *yamltree.Value {
	return v.Map(func(text *yamltree.Value) {
		if text.Type != yamltree.String || p.SizeIn(text) == 0 {
			return
		}
		text.Encrypted = new(Digest(text.Text))
		switch p[text.Text].Type {
		case yamltree.Number:
			text.Type, text.Text = yamltree.Number, "1"
		case yamltree.Bool:
			text.Type, text.Text = yamltree.Bool, "false"
		}
	})
}

// binarySubject is the Subject of the problems that Fill reports.
const binarySubject = "binary data"

// AlteredSubject is the Subject of problems about a secret value that would not arrive as it is written. Their messages
// must be constants, because they are shown even if only decryption reveals the problem.
const AlteredSubject = "secret value that would be altered"

// HasConstantMessage reports whether a problem about a decrypted value is known to repeat nothing of it.
func HasConstantMessage(p object.Problem) bool {
	return p.Code == object.CodeInvalidCharacter && p.Subject == binarySubject || p.Subject == AlteredSubject
}

// Fill returns a deep copy of v with the real values in place of the placeholders.
func (p Placeholders) Fill(v *yamltree.Value, values Plaintexts, problems *yamltree.Problems) *yamltree.Value {
	return v.Map(func(text *yamltree.Value) {
		if shape, ok := p[text.Text]; ok {
			text.Type = shape.Type
		}
		text.Text = p.replace(text.Text, func(placeholder string) string { return values[placeholder] })
		if !utf8.ValidString(text.Text) || strings.ContainsRune(text.Text, 0) {
			problem := text.Problem(object.CodeInvalidCharacter, "decrypts to binary data, but the field holds text: "+
				"use a secretGenerator, or base64 in a Secret's data")
			problem.Subject = binarySubject
			problems.Add(problem)
			text.Text = ""
		}
	})
}

// CanFill reports whether values has a value for each placeholder in v.
func (p Placeholders) CanFill(v *yamltree.Value, values Plaintexts) bool {
	complete := true
	p.replace(v.Text, func(placeholder string) string {
		_, ok := values[placeholder]
		complete = complete && ok
		return placeholder
	})
	isIncomplete := func(item *yamltree.Value) bool { return !p.CanFill(item, values) }
	return complete && !slices.ContainsFunc(v.Items, isIncomplete)
}

// A probe is a placeholder with delimiters in the middle. It stands for a real value that contains them.
const (
	probeStart = "probe" + prefix + "start"
	probeEnd   = "probe" + prefix + "end"
)

// Probe returns text with a probe in place of each placeholder, to find out whether a tool splits it at a delimiter.
func (p Placeholders) Probe(text string, delimiters string) string {
	return p.replace(text, func(string) string { return probeStart + delimiters + probeEnd })
}

// HasSplitProbe reports whether v contains only a part of a probe.
func HasSplitProbe(v *yamltree.Value, delimiters string) bool {
	rest := strings.ReplaceAll(v.Text, probeStart+delimiters+probeEnd, "")
	return strings.Contains(rest, probeStart) || strings.Contains(rest, probeEnd) ||
		slices.ContainsFunc(v.Items, func(item *yamltree.Value) bool { return HasSplitProbe(item, delimiters) })
}
