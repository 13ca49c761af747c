package convert

import (
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/mainstay-cluster/mainstay/internal/redact"
	"github.com/mainstay-cluster/mainstay/manifest/encrypted"
	"github.com/mainstay-cluster/mainstay/manifest/source/compose/project"
)

// maxSettingLength is more than a host name or a path usually has.
const maxSettingLength = 80

// These patterns say which values of .env are clearly harmless. All others are hidden (P11).
var (
	publicVariableName = lazyPattern(`(?i)(^|_)(domain(name)?|e?mail|fqdn|host(name)?|ip|name|origin|port|prefix|` +
		`proto(col)?|scheme|subdomain|tld|tz|url|user(name)?)$`)
	// publicValue matches a name, a mail address, or a URL without a user, a path or a query.
	publicValue = lazyPattern(`^(\w+://)?[\w.-]*(:\d+)?/?$|^[\w.+-]+@[\w.-]+$|^/[a-z/-]*$`)
	// settingWord matches a word, a short number, or a term such as v2, 512m and utf8.
	settingWord = lazyPattern(`^([A-Z]?[a-z]{1,15}|[A-Z]{1,10}|\d{1,5}|[A-Za-z]{0,3}\d{1,4}[A-Za-z]{0,2})$`)
)

func lazyPattern(pattern string) func() *regexp.Regexp {
	return sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(pattern) })
}

// mayBeToken is false only if both the name and the value of a variable are those of an address or a name.
func mayBeToken(v project.Variable) bool {
	return !publicVariableName().MatchString(v.Name) || !publicValue().MatchString(v.Value)
}

// isPlainSetting reports whether a variable of a service is clearly no secret, although it uses .env or an env_file.
func isPlainSetting(name, value string, used []project.Variable) bool {
	mayBeSecret := func(v project.Variable) bool {
		return v.PlainFile == "" || redact.IsSecret(v.PlainFile, "") || !looksLikeSetting(v.Name, v.Value)
	}
	return looksLikeSetting(name, value) && !slices.ContainsFunc(used, mayBeSecret)
}

func looksLikeSetting(name, value string) bool {
	switch {
	case len(value) > maxSettingLength || encrypted.HasPlaceholder(value):
		return false
	case redact.MayBeSecret(name) || redact.MayBeSecret(value):
		return false
	case strings.ContainsAny(value, ":@") && !publicValue().MatchString(value): // a login, or a URL with a path
		return false
	}
	words := strings.FieldsFunc(value, func(c rune) bool { return strings.ContainsRune(" ,./:@_-", c) })
	return !slices.ContainsFunc(words, func(word string) bool { return !settingWord().MatchString(word) })
}
