package restic

import (
	"path"
	"regexp"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/redact"
)

// hiddenTarget replaces the target's address in errors. Users who may not read spec.backups see the errors, too.
const hiddenTarget = "<target>"

var (
	anyURL = regexp.MustCompile(`(\w+:)?\w+://[^\s"']*[^\s"':,)]`)
	// anyIP includes the port. Go's network errors name the addresses that a host name resolves to.
	anyIP = regexp.MustCompile(`(\b\d{1,3}(\.\d{1,3}){3}\b|\[[0-9a-f]*:[0-9a-f:.]+\]|\b[0-9a-f:]*::[0-9a-f:]+)(:\d+)?`)
	// certificateNames matches the other names of a server in an error of package x509.
	certificateNames = regexp.MustCompile(`valid for .*, not `)
)

// scrub removes the password, the credentials and the target's address from a message of restic or of the target.
func (r *Repo) scrub(text string) string {
	secrets := []string{r.cfg.Password.Reveal()}
	for _, key := range []string{keyS3Token, keyS3Secret, keyS3ID, keyRESTPassword} {
		secrets = append(secrets, r.cfg.credential(key))
	}
	text = anyURL.ReplaceAllString(strings.ReplaceAll(text, openTargetPath, hiddenTarget), hiddenTarget)
	text = redact.Values(text, secrets...)
	text = certificateNames.ReplaceAllString(text, "not valid for ")
	text = addressPattern(r.cfg.Target).ReplaceAllString(text, "${1}"+hiddenTarget+"${3}")
	return anyIP.ReplaceAllString(text, hiddenTarget)
}

// addressPattern matches the parts of a valid target as whole words, and the characters around them.
func addressPattern(location string) *regexp.Regexp {
	parsed, _ := parseTarget(location)
	parts := []string{regexp.QuoteMeta(strings.TrimRight(location, "/"))}
	if host := parsed.url.Hostname(); host != "" {
		parts = append(parts, `(?:\S+@|[\w.-]+\.)?`+regexp.QuoteMeta(host)+`(?::\d+)?`) // a user or a bucket may lead
	}
	if dir := path.Clean(parsed.url.Path); len(dir) > 1 {
		parts = append(parts, regexp.QuoteMeta(dir))
	}
	return regexp.MustCompile(`(^|[^\w/-])(` + strings.Join(parts, "|") + `)($|[^\w-])`)
}
