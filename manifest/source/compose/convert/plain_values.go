package convert

import (
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/manifest/encrypted"
	"github.com/mainstay-cluster/mainstay/manifest/source/compose/project"
)

// maxSettingLength is more than a host name or a path usually has.
const maxSettingLength = 80

// These patterns say which values of .env a plan may show. When in doubt, they hide (P11).
var (
	mayNameSecret = lazyPattern(`(?i)pass|pwd|secret|token|key|salt|pepper|auth|cred|priv|cert|hash|seed|sign|crypt|` +
		`licen[sc]e|cookie|session|hook|jwt|otp|psk|bearer|mnemonic|phrase|claim|topic|login|` +
		`(^|[^a-z])(pw|pin|pat|sk|dsn|api|code|sid)\d*($|[^a-z])`)
	secretEnvFile = lazyPattern(`(?i)secret|credential|passw|token`)
	// settingWord matches a word, a short number, or a term such as v2, 512m and utf8.
	settingWord = lazyPattern(`^([A-Z]?[a-z]{1,15}|[A-Z]{1,10}|\d{1,5}|[A-Za-z]{0,3}\d{1,4}[A-Za-z]{0,2})$`)
)

// isPlainSetting reports whether a variable of a service is clearly no secret, although it uses .env or an env_file.
func isPlainSetting(name, value string, used []project.Variable) bool {
	mayBeSecret := func(v project.Variable) bool {
		return v.PlainFile == "" || secretEnvFile().MatchString(v.PlainFile) || !looksLikeSetting(v.Name, v.Value)
	}
	return looksLikeSetting(name, value) && !slices.ContainsFunc(used, mayBeSecret)
}

func looksLikeSetting(name, value string) bool {
	switch {
	case len(value) > maxSettingLength || encrypted.HasPlaceholder(value):
		return false
	case mayNameSecret().MatchString(name) || mayNameSecret().MatchString(value):
		return false
	case strings.ContainsAny(value, ":@") && !publicValue().MatchString(value): // a login, or a URL with a path
		return false
	}
	words := strings.FieldsFunc(value, func(c rune) bool { return strings.ContainsRune(" ,./:@_-", c) })
	return !slices.ContainsFunc(words, func(word string) bool { return !settingWord().MatchString(word) })
}
