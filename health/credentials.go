package health

import (
	"crypto/x509"
	"encoding/pem"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
)

const (
	day = 24 * time.Hour
	// tokenWarning is how long before its expiry a token is reported.
	tokenWarning = 7 * day
	// minTokenLifetime is the lifetime from which a token is reported. Shorter ones are meant to expire.
	minTokenLifetime = 28 * day
	// caWarning leaves time for a rotation, which must reach every node and user.
	caWarning = 90 * day
)

const reasonCredentialExpiring = "CredentialExpiring"

// expiring checks a credential, from warning before its expiry until it has expired. The Step's Text names it.
func expiring(now time.Time, credential Step, expires time.Time, warning time.Duration) verdict {
	warnAt := expires.Add(-warning)
	switch {
	case now.Before(warnAt):
		return verdict{recheckAt: warnAt}
	case !now.Before(expires):
		return verdict{}
	}
	text := credential.Text + " expires on " + formatDate(expires)
	v := newAdvisory(credential.Ref, reasonCredentialExpiring, text, credential.Command)
	v.Since, v.recheckAt = warnAt, expires
	return v
}

// judgeAuthority checks the cluster's CA. The first certificate is the one that signs.
func judgeAuthority(in *inputs, subject Ref) verdict {
	authority, ok := state.Get[*object.Authority](in.view, state.Key{Name: object.AuthorityName})
	if !ok {
		return verdict{}
	}
	block, _ := pem.Decode(authority.Spec.Certificates)
	if block == nil {
		return verdict{}
	}
	certificate, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		return verdict{} // the server would not have started
	}
	ca := Step{Ref: subject, Text: "the cluster's CA", Command: "mainstay ca rotate"}
	return expiring(in.now, ca, certificate.NotAfter, caWarning)
}

// judgeUserTokens checks the token of a user that expires last. The subject's name is the user's.
func judgeUserTokens(in *inputs, subject Ref) verdict {
	var last *object.UserToken
	for token := range state.List[*object.UserToken](in.view, "") {
		if token.Spec.User == subject.Name && (last == nil || last.Spec.Expires.Before(&token.Spec.Expires)) {
			last = token
		}
	}
	if last == nil || last.Spec.Expires.Sub(last.CreationTimestamp.Time) < minTokenLifetime {
		return verdict{}
	}
	name := "the token of user " + display.OneLine(subject.Name)
	credential := Step{Ref: subject, Text: name, Command: "mainstay user list"}
	return expiring(in.now, credential, last.Spec.Expires.Time, tokenWarning)
}

// judgeGitToken checks a token for the cluster's own repository. Tokens for joining are needed only once.
func judgeGitToken(in *inputs, token *object.JoinToken) verdict {
	spec := &token.Spec
	isForGit := spec.Role == object.RolePush || spec.Role == object.RolePull
	if !isForGit || spec.Revoked || spec.Expires.Sub(token.CreationTimestamp.Time) < minTokenLifetime {
		return verdict{}
	}
	name := "the " + spec.Role + " token " + token.Name
	credential := Step{Ref: RefOf(token), Text: name, Command: "mainstay token list"}
	return expiring(in.now, credential, spec.Expires.Time, tokenWarning)
}
