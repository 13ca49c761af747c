package registryauth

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

// Pull calls pull with each login in turn, and finally without credentials. It stops at the first call that the
// registry does not reject. secrets may be nil. If all calls are rejected, the error says whose credentials were tried,
// and what to do.
func (n Node) Pull(ctx context.Context, image string, secrets Secrets, pull func(registry.AuthConfig) error) error {
	named, err := reference.ParseNormalizedNamed(image)
	if err != nil {
		return pull(registry.AuthConfig{}) // the engine says what is wrong with the name
	}
	attempts := pullAttempts{image: named}
	var pullSecrets []corev1.Secret
	if secrets != nil {
		if pullSecrets, err = secrets(ctx); err != nil {
			attempts.readErrors = append(attempts.readErrors,
				"cannot fetch the Secrets in imagePullSecrets: "+err.Error())
		}
	}
	for _, source := range n.sources(named, pullSecrets) {
		auth, err := source.read(ctx)
		switch {
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case errors.Is(err, errNoCredentials):
			attempts.emptySources = append(attempts.emptySources, source.name)
			continue
		case err != nil:
			attempts.readErrors = append(attempts.readErrors, source.name+": "+err.Error())
			continue
		}
		err = redactCredentials(pull(auth), auth, named)
		if !isRejected(err) {
			return err
		}
		attempts.addRejection(source.name, err)
	}
	err = redactCredentials(pull(registry.AuthConfig{}), registry.AuthConfig{}, named)
	if !isRejected(err) {
		return err
	}
	return attempts.explain(err)
}

// registryResponse begins any error that a registry has sent to an engine with containerd's image store. That engine
// drops the error's code, and the rest of the text is the registry's own.
const registryResponse = "error from registry"

// Registries and engines share no error codes, so errors are classified by their text.
var (
	// denials mean that credentials are missing or not sufficient.
	denials = []string{"unauthorized", "denied", "forbidden", "unauthenticated", "authentication required",
		"authorization failed", "no basic auth credentials", "insufficient_scope"}
	// accountSpecific lists responses that depend on the account: registries say that a private image does not exist,
	// and each account has limits of its own.
	accountSpecific = []string{"manifest unknown", "name unknown", "not known to registry", "not found",
		"toomanyrequests", "too many requests", registryResponse}
)

// isRejected reports whether a pull may succeed with other credentials.
func isRejected(err error) bool {
	return containsAny(err, denials) || containsAny(err, accountSpecific)
}

// containsAny reports whether an error contains one of the words, in any letter case.
func containsAny(err error, words []string) bool {
	if err == nil {
		return false
	}
	text := strings.ToLower(err.Error())
	return slices.ContainsFunc(words, func(word string) bool { return strings.Contains(text, word) })
}

// urlQuery matches the part of a URL that may contain the user's name.
var urlQuery = regexp.MustCompile(`\?[^\s"']+`)

// redactCredentials removes credentials from an error, because a registry may echo them.
func redactCredentials(err error, auth registry.AuthConfig, image reference.Named) error {
	if err == nil {
		return nil
	}
	message := urlQuery.ReplaceAllString(err.Error(), "")
	// The image's own name may contain the user name, and is not secret.
	rest := strings.NewReplacer(reference.Path(image), "", reference.Domain(image), "").Replace(message)
	sent := base64.StdEncoding.EncodeToString([]byte(auth.Username + ":" + auth.Password))
	for _, secret := range []string{auth.Password, sent, auth.IdentityToken, auth.RegistryToken} {
		if secret != "" && strings.Contains(rest, secret) {
			return summarize(err)
		}
	}
	user := regexp.MustCompile(`(^|\W)` + regexp.QuoteMeta(auth.Username) + `(\W|$)`)
	if auth.Username != "" && user.MatchString(rest) {
		return summarize(err)
	}
	if message == err.Error() {
		return err
	}
	return errors.New(message)
}

// summarize reduces an error that repeats credentials to the word that classifies it.
func summarize(err error) error {
	for _, word := range slices.Concat(denials, accountSpecific) {
		if containsAny(err, []string{word}) {
			return errors.New(word + " (rest of the response redacted: it contains credentials)")
		}
	}
	return errors.New("the pull failed (response redacted: it contains credentials)")
}
