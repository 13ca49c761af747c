package redact

import (
	"bytes"
	"regexp"
	"slices"
	"strings"
	"sync"
)

// These patterns guess which settings are secret, although they are not encrypted.
var (
	secretName = lazy(`(?i)pass|pwd|pswd|secret|token|credential|private|authorization|(api|access)_?key|` +
		`([_-]key|(?-i:KEY)|pw)\d*($|[_.-])|(^|_)(dsn|salt)($|_)|_(auth|cookie)$`)
	// doubtfulName has the words that many harmless names have too.
	doubtfulName = lazy(`(?i)key|salt|pepper|auth|cred|priv|cert|hash|seed|sign|crypt|licen[sc]e|cookie|session|` +
		`hook|jwt|otp|psk|bearer|mnemonic|phrase|claim|topic|login|` +
		`(^|[^a-z])(pin|pat|sk|pw|dsn|api|code|sid)\d*($|[^a-z])`)
	publicKeyName = lazy(`(?i)public_?key$`)
	switchValue   = lazy(`(?i)^"?(true|false|yes|no)"?$`)
)

// Parts of the patterns below. A text may be JSON, so a quote may be escaped. A value that begins with $ or { refers to
// a variable.
const (
	quote    = `(?:\\?["'])?`
	password = `[^\s;&,"'\\${(-][^\s;&"'\\]*`
	nextWord = `(?: +` + quote + `|", ?")` // of a command, or of a list of arguments
	sameLine = `(?:[^\n\\]{0,200}?[ "])??` // what comes before a flag

	secretFlag = `--(?:\w+[_.-])*(?:pass(?:w(?:or)?d|phrase)?|pwd|secret|token|credentials|(?:api|access)[_-]?key)`
)

// embeddedPasswords are the forms in which a text has a password. The first group comes before it, and the second after
// it. The hints spare most texts the slow patterns.
var embeddedPasswords = []struct {
	hint    string
	pattern func() *regexp.Regexp
}{
	{"@", lazy(`(://[^\s/:@"]*:)(?:[^\s/${"][^\s/"]*|[^\s\d${"][^\s"]*)(@)`)}, // a URL
	{"@", lazy(`(rediss?://)[^\s/:${"]+(@)`)},
	{"@", lazy(`(\w:)[^\s/${"][^\s"]*(@(?:tcp|unix)\()`)}, // Go's MySQL driver
	{"@", lazy(`(oracle:\w+:\w+/)[^\s${"]+(@)`)},
	{"='", lazy(`(?i)((?:password|pwd)=')[^'${][^'\n]*(')`)},
	{"=", lazy(`(?i)((?:passw(?:or)?d|pwd|secret|token|credentials|(?:api|access|account)[_-]?key)=` +
		quote + `)` + password)},
	{"--", lazy(`(?i)(` + secretFlag + nextWord + `)` + password)},
	{"pass", lazy(`(?i)(requirepass` + nextWord + `|<password>)[^\s;&,"'\\${(<-][^\s;&"'\\<]*`)},
	{" '", lazy(`(?i)((?:password|identified by) ')[^'${(][^'\n]*(')`)},                               // SQL
	{"pass", lazy(`(?i)(password` + quote + `\]? ?[:=] ` + quote + `|password\\?":\\?")` + password)}, // a file
	{"_secret", lazy(`(?i)(_secret` + quote + ` ?[:=] ?` + quote + `)` + password)},
	{"hook", lazy(`(://hooks\.[^\s/"]+/\w+/|/api/webhooks/|/webhookb2/)[^\s"'\\${]+`)}, // the path is the credential
	{"/bot", lazy(`(/bot\d+:)[\w-]+`)},
	{"bearer ", lazy(`(Bearer )` + password)},
	{"authorization: ", lazy(`(?i)(authorization: (?:basic|token) )` + password)},
	{"sqlcmd", lazy(`(sqlcmd[ "]` + sameLine + `-P` + nextWord + `)` + password)},
	{"mysql", lazy(`(\bmysql\w*[ "]` + sameLine + `-p)` + password)},
	{"redis-cli", lazy(`(redis-cli[ "]` + sameLine + `-a(?:` + nextWord + `)?)` + password)},
	{"sshpass", lazy(`(sshpass` + nextWord + `-p` + nextWord + `)` + password)},
	{"curl", lazy(`(curl[ "]` + sameLine + `(?:-u|--user)` + nextWord + `[^\s:"]+:)` + password)},
}

// These patterns decide which objects a Compose project has, or whether it is rejected. So a change of one of them is a
// change of what a manifest does.
var (
	secretFileName = lazy(`(?i)(^|/)(\.env\.[^/]*$|\.?secrets/|acme\.json$)|` +
		`(^|[./_-])(env|key|p12|pfx|jks|keytab|netrc|pgpass|(ht)?passw(or)?d|credentials|secret|token)(\.txt)?$`)
	secretMountOption  = lazy(`(^|,)(pass\w*|secret)=|(^|,)user(name)?=[^,]*%`)
	secretVariableName = lazy(`(?i)((^|_)pass|passw(or)?d|secret|token|(api|secret|access|private)_?key)$`)
	secretHeaderName   = lazy(`(?i)(authorization|auth|cookie|key|pass(word)?|secret|signature|token)$`)

	// credentialLine matches a line in lower case. A value that begins with $ or { refers to a variable.
	credentialLine = lazy(`private key-----|age-secret-key-|kind"?: *"?secret\b|` +
		`(pass(w(or)?d|phrase)?|secret|token|(api|secret|access|private|encryption)[_-]?key)(_?hash)?["']?\s*` +
		`(=>|[:=>]|,\s*["'])\s*["']?[^\s"'${<]|` + // a setting
		`^\s*(password|requirepass)\s+\S|(password|identified by)\s+'|` + // Redis and the like; SQL
		`://[^\s/:@]*:[^\s/@${][^\s/@]*@`) // a URL
)

// credentialHints has a part of each match of credentialLine, which is too slow to try on every line.
var credentialHints = []string{"pass", "secret", "token", "key", "identified", "@"}

func lazy(pattern string) func() *regexp.Regexp {
	return sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(pattern) })
}

// IsSecret reports whether a setting is named like a password, a token or a key. A boolean is never secret.
func IsSecret(name, value string) bool {
	return secretName().MatchString(name) && !publicKeyName().MatchString(name) && !switchValue().MatchString(value)
}

// MayBeSecret reports whether a name has any word that a secret's name may have. It is for values that are hidden
// unless they are clearly harmless.
func MayBeSecret(name string) bool {
	return secretName().MatchString(name) || doubtfulName().MatchString(name)
}

// Passwords hides the passwords in the URLs, connection strings, commands and files of a text, which may be JSON.
func Passwords(text string) string {
	lower := strings.ToLower(text)
	for _, form := range embeddedPasswords {
		if strings.Contains(lower, form.hint) {
			text = form.pattern().ReplaceAllString(text, "${1}"+Hidden+"${2}")
		}
	}
	return text
}

// Setting returns the value of a setting as it may be shown. name is "" if the value has none.
func Setting(name, value string) string {
	if IsSecret(name, value) {
		return Hidden
	}
	return Passwords(value)
}

// IsSecretFile reports whether a file is named like one that holds a secret.
func IsSecretFile(path string) bool { return secretFileName().MatchString(path) }

// HasCredentials reports whether a file seems to hold a password, a token or a private key.
func HasCredentials(data []byte) bool {
	for line := range bytes.Lines(bytes.ToLower(data)) {
		hasHint := slices.ContainsFunc(credentialHints, func(hint string) bool {
			return bytes.Contains(line, []byte(hint))
		})
		if hasHint && credentialLine().Match(line) {
			return true
		}
	}
	return false
}

// HasMountPassword reports whether the options of a mount have a password.
func HasMountPassword(options string) bool { return secretMountOption().MatchString(options) }

// IsCredentialVariable reports whether a variable is so surely secret that a route must not use it.
func IsCredentialVariable(name string) bool { return secretVariableName().MatchString(name) }

// IsCredentialHeader reports whether a header is named like one that carries a credential.
func IsCredentialHeader(name string) bool { return secretHeaderName().MatchString(name) }
