package convert

import (
	"bytes"
	"regexp"
	"slices"
	"sync"

	"github.com/mainstay-cluster/mainstay/manifest/source/compose/project"
)

// These patterns guess what is secret. A file that is wrongly taken for a secret is only hidden in plans.
var (
	secretFileName = lazyPattern(`(?i)(^|/)(\.env\.[^/]*$|\.?secrets/|acme\.json$)|` +
		`(^|[./_-])(env|key|p12|pfx|jks|keytab|netrc|pgpass|(ht)?passw(or)?d|credentials|secret|token)(\.txt)?$`)
	secretMountOption  = lazyPattern(`(^|,)(pass\w*|secret)=|(^|,)user(name)?=[^,]*%`)
	secretVariableName = lazyPattern(`(?i)((^|_)pass|passw(or)?d|secret|token|(api|secret|access|private)_?key)$`)
	secretHeaderName   = lazyPattern(`(?i)(authorization|auth|cookie|key|pass(word)?|secret|signature|token)$`)
	publicVariableName = lazyPattern(`(?i)(^|_)(domain(name)?|e?mail|fqdn|host(name)?|ip|name|origin|port|prefix|` +
		`proto(col)?|scheme|subdomain|tld|tz|url|user(name)?)$`)
	// publicValue matches a name, a mail address, or a URL without a user, a path or a query.
	publicValue = lazyPattern(`^(\w+://)?[\w.-]*(:\d+)?/?$|^[\w.+-]+@[\w.-]+$|^/[a-z/-]*$`)

	// credentialLine matches a line in lower case. A value that begins with $ or { refers to a variable.
	credentialLine = lazyPattern(`private key-----|age-secret-key-|kind"?: *"?secret\b|` +
		`(pass(w(or)?d|phrase)?|secret|token|(api|secret|access|private|encryption)[_-]?key)(_?hash)?["']?\s*` +
		`(=>|[:=>]|,\s*["'])\s*["']?[^\s"'${<]|` + // a setting
		`^\s*(password|requirepass)\s+\S|(password|identified by)\s+'|` + // Redis and the like; SQL
		`://[^\s/:@]*:[^\s/@${][^\s/@]*@`) // a URL
)

// credentialHints has a part of each match of credentialLine, which is too slow to try on every line.
var credentialHints = []string{"pass", "secret", "token", "key", "identified", "@"}

func lazyPattern(pattern string) func() *regexp.Regexp {
	return sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(pattern) })
}

// hasCredentials reports whether a file seems to hold a password, a token or a private key.
func hasCredentials(data []byte) bool {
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

// isCredential reports whether a variable is named like a password, a token or a key.
func isCredential(v project.Variable) bool { return secretVariableName().MatchString(v.Name) }

// isCredentialHeader reports whether a header is named like one that carries a credential.
func isCredentialHeader(name string) bool { return secretHeaderName().MatchString(name) }

// mayBeToken is false only if both the name and the value of a variable are those of an address or a name.
func mayBeToken(v project.Variable) bool {
	return !publicVariableName().MatchString(v.Name) || !publicValue().MatchString(v.Value)
}
