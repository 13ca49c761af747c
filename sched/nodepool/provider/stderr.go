package provider

import (
	"regexp"
	"strings"
	"unicode"

	"github.com/mainstay-cluster/mainstay/internal/redact"
)

const (
	// maxTailBytes is how much of a program's standard error is kept.
	maxTailBytes = 16 << 10
	// maxMessageBytes is how much of it an error quotes. The error is shown in Events and health reports.
	maxMessageBytes = 400
	// minRandomLength is the length from which a word with a digit counts as a secret, or as a piece of one.
	minRandomLength = 20
	// secretLength is the length of a join token's secret. Such a word counts as a secret even without a digit.
	secretLength = 32
)

// tailBuffer keeps the end of what is written to it.
type tailBuffer struct {
	data      []byte
	truncated bool
}

func (b *tailBuffer) Write(p []byte) (int, error) {
	b.data = append(b.data, p...)
	if excess := len(b.data) - maxTailBytes; excess > 0 {
		b.data, b.truncated = b.data[excess:], true
	}
	return len(p), nil
}

// message returns the text for an error.
func (b *tailBuffer) message() string {
	text := string(b.data)
	if b.truncated { // the first word may be the rest of a secret, too short to be recognized
		text = strings.TrimLeftFunc(text, func(r rune) bool { return unicode.IsLetter(r) || unicode.IsDigit(r) })
	}
	return sanitize(text)
}

// sanitize returns the end of a program's text as one printable line without secrets. It recognizes them by their
// form, because a program may print the token of an earlier call, a token in Base64, or its own credentials.
func sanitize(text string) string {
	text = regexp.MustCompile(`[A-Za-z0-9]+`).ReplaceAllStringFunc(text, func(word string) string {
		if len(word) >= secretLength || len(word) >= minRandomLength && strings.ContainsAny(word, "0123456789") {
			return redact.Hidden
		}
		return word
	})
	isSeparator := func(r rune) bool { return r == ' ' || !unicode.IsPrint(r) }
	text = strings.Join(strings.FieldsFunc(text, isSeparator), " ")
	if len(text) > maxMessageBytes {
		text = "…" + text[len(text)-maxMessageBytes:]
	}
	return strings.ToValidUTF8(text, "")
}
