package logins

import (
	"context"
	"encoding/base64"
	"errors"
	"regexp"
	"slices"
	"strings"

	"github.com/distribution/reference"
	"github.com/docker/docker/api/types/registry"
	corev1 "k8s.io/api/core/v1"
)

// Secrets fetches the Secrets whose credentials may be used for a pull.
type Secrets func(context.Context) ([]corev1.Secret, error)

// Pull calls pull with each login in turn, and finally without credentials, until one is not refused. secrets may be
// nil. If all are refused, the error says whose credentials were tried, and what to do.
func (n Node) Pull(ctx context.Context, image string, secrets Secrets, pull func(registry.AuthConfig) error) error {
	named, err := reference.ParseNormalizedNamed(image)
	if err != nil {
		return pull(registry.AuthConfig{}) // the engine says what is wrong with the name
	}
	t := tries{image: named}
	var given []corev1.Secret
	if secrets != nil {
		if given, err = secrets(ctx); err != nil {
			t.troubles = append(t.troubles, "the Secrets in imagePullSecrets cannot be fetched: "+err.Error())
		}
	}
	for _, l := range n.logins(named, given) {
		auth, err := l.read(ctx)
		switch {
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case errors.Is(err, errNone):
			t.without = append(t.without, l.from)
			continue
		case err != nil:
			t.troubles = append(t.troubles, l.from+": "+err.Error())
			continue
		}
		err = conceal(pull(auth), auth, named)
		if !refused(err) {
			return err
		}
		t.refused(l.from, err)
	}
	err = conceal(pull(registry.AuthConfig{}), registry.AuthConfig{}, named)
	if !refused(err) {
		return err
	}
	return t.explain(err)
}

// Registries and engines share no error codes, so errors are classified by their text.
var (
	// denials mean that credentials are missing or not sufficient.
	denials = []string{"unauthorized", "denied", "forbidden", "unauthenticated", "authentication required",
		"authorization failed", "no basic auth credentials", "insufficient_scope"}
	// personal lists answers that depend on the account: registries say that a private image does not exist, and each
	// account has limits of its own.
	personal = []string{"manifest unknown", "name unknown", "not known to registry", "not found", "toomanyrequests",
		"too many requests"}
)

// refused reports whether a pull may succeed with other credentials.
func refused(err error) bool { return says(err, denials) || says(err, personal) }

// says reports whether an error contains one of the words, in any letter case.
func says(err error, words []string) bool {
	if err == nil {
		return false
	}
	text := strings.ToLower(err.Error())
	return slices.ContainsFunc(words, func(word string) bool { return strings.Contains(text, word) })
}

// query matches the part of a URL that may contain the user's name.
var query = regexp.MustCompile(`\?[^\s"']+`)

// conceal removes credentials from an error, because a registry may echo them.
func conceal(err error, auth registry.AuthConfig, image reference.Named) error {
	if err == nil {
		return nil
	}
	message := query.ReplaceAllString(err.Error(), "")
	// The image's own name may equal the user's, and is no secret.
	rest := strings.NewReplacer(reference.Path(image), "", reference.Domain(image), "").Replace(message)
	sent := base64.StdEncoding.EncodeToString([]byte(auth.Username + ":" + auth.Password))
	for _, secret := range []string{auth.Password, sent, auth.IdentityToken, auth.RegistryToken} {
		if secret != "" && strings.Contains(rest, secret) {
			return redacted(err)
		}
	}
	user := regexp.MustCompile(`(^|\W)` + regexp.QuoteMeta(auth.Username) + `(\W|$)`)
	if auth.Username != "" && user.MatchString(rest) {
		return redacted(err)
	}
	if message == err.Error() {
		return err
	}
	return errors.New(message)
}

// redacted reduces an error that repeats credentials to the word that classifies it.
func redacted(err error) error {
	for _, word := range slices.Concat(denials, personal) {
		if says(err, []string{word}) {
			return errors.New(word + " (the rest of the answer would repeat the credentials)")
		}
	}
	return errors.New("the pull failed, and the answer would repeat the credentials")
}
