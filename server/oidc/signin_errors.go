package oidc

import (
	"cmp"
	"fmt"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
)

const (
	// Limits on the issuer's text in a message, in characters.
	maxCodeLength        = 64
	maxDescriptionLength = 300

	checkClient = "An administrator must check --oidc-client-id and --oidc-client-secret-file, " +
		"and that the client may use the authorization code flow"
	tryLater = "Try again later, or sign in with `mainstay open`"
)

// remedies says what to do about the error codes of RFC 6749, 4.1.2.1 and 5.2.
var remedies = map[string]string{
	"access_denied": "Try again, or ask an administrator to give you access to this application at the provider",
	"invalid_scope": "An administrator must allow the scopes at the provider, or choose others with --oidc-scopes",
	"invalid_grant": "The sign-in took too long, or was used before: try again",

	"invalid_client":            checkClient,
	"invalid_request":           checkClient,
	"unauthorized_client":       checkClient,
	"unsupported_grant_type":    checkClient,
	"unsupported_response_type": checkClient,

	"server_error":            tryLater,
	"temporarily_unavailable": tryLater,
}

// refusal returns the error for an error response of the issuer.
func refusal(code, description string) error {
	said := fmt.Sprintf("%.*s", maxCodeLength, code)
	description = strings.Join(strings.Fields(description), " ")
	if description != "" {
		said += fmt.Sprintf(": %.*s", maxDescriptionLength, description)
	}
	remedy := cmp.Or(remedies[code], "Try again, or show this message to an administrator")
	return apierrors.NewUnauthorized(fmt.Sprintf("the identity provider refused the sign-in (%s). %s", said, remedy))
}

func invalidToken(why error) error {
	return apierrors.NewUnauthorized(fmt.Sprintf("the ID token is invalid: %.*s. An administrator must check that the "+
		"provider's settings match the servers' --oidc-* flags", maxDescriptionLength, why))
}
