package certificates

import (
	"errors"
	"net/http"
	"strings"
	"time"

	"golang.org/x/crypto/acme"

	"github.com/mainstay-cluster/mainstay/object"
)

// refusal is an error that tells users why there is no certificate. Its flags decide when to retry.
type refusal struct {
	message   string
	authority bool          // the problem is with the authority or account, not with this certificate
	noAccount bool          // the authority does not know the account any more
	limited   bool          // a rate limit was reached
	hosts     bool          // validation found that a host does not point here
	after     time.Duration // the authority's Retry-After; 0 if it sent none
}

func (r *refusal) Error() string { return r.message }

const unexpected = "the authority does not answer as it should: "

// explain converts an error from an Authority into a refusal.
func explain(err error) *refusal {
	var own *refusal
	var checked *acme.AuthorizationError
	var order *acme.OrderError
	var problem *acme.Error
	switch {
	case errors.As(err, &own):
		return own
	case errors.As(err, &checked):
		var details []string
		for _, err := range checked.Errors {
			details = append(details, detailOf(err))
		}
		const text = ": it must lead to this cluster, with port 80 open; the authority found: "
		return &refusal{message: checked.Identifier + text + strings.Join(details, "; "), hosts: true}
	case errors.As(err, &order) && order.Problem != nil:
		r := explainProblem(order.Problem)
		r.authority = false // the authority accepted the order, so it is available
		return r
	case errors.As(err, &order):
		return &refusal{message: "the authority gave up the order and does not say why"}
	case errors.As(err, &problem):
		return explainProblem(problem)
	}
	return &refusal{message: unexpected + object.OneLine(err.Error()), authority: true}
}

// detailOf returns the human-readable part of an authority's error.
func detailOf(err error) string {
	var problem *acme.Error
	if !errors.As(err, &problem) {
		return object.OneLine(err.Error())
	}
	details := []string{problem.Detail}
	for _, sub := range problem.Subproblems {
		if sub.Identifier != nil {
			details = append(details, sub.Identifier.Value+": "+sub.Detail)
		}
	}
	return object.OneLine(strings.Join(details, "; "))
}

// explainProblem converts a problem document (RFC 8555, 6.7) into a refusal.
func explainProblem(p *acme.Error) *refusal {
	detail := detailOf(p)
	r := &refusal{after: retryAfter(p.Header)}
	switch kind := p.ProblemType[strings.LastIndexByte(p.ProblemType, ':')+1:]; kind {
	case "rateLimited":
		r.limited = true
		r.message = "a limit of the authority is reached: " + detail
	case "userActionRequired":
		r.authority = true
		r.message = "the authority wants the cluster's owner to accept its new terms at " + object.OneLine(p.Instance) +
			": " + detail
	case "accountDoesNotExist":
		r.authority = true
		r.noAccount = true
		r.message = "the authority has forgotten the cluster's account: making a new one"
	case "externalAccountRequired":
		r.authority = true
		r.message = "the authority serves only accounts that were made on its web site, which Mainstay cannot use: " +
			"name another one in spec.certificates of mainstay.yaml"
	case "invalidContact", "unsupportedContact":
		r.authority = true
		r.message = "the authority refuses spec.certificates.contact of mainstay.yaml: " + detail
	case "", "badNonce", "serverInternal", "unauthorized":
		r.authority = true
		r.message = unexpected + http.StatusText(p.StatusCode) + " " + detail
	default:
		r.authority = p.StatusCode >= http.StatusInternalServerError
		r.message = "the authority refuses: " + detail
	}
	return r
}

// retryAfter returns the delay in a response's Retry-After header, or 0 if there is none.
func retryAfter(h http.Header) time.Duration {
	wait, _ := acme.RateLimit(&acme.Error{ProblemType: ":ratelimited", Header: h})
	return max(wait, 0)
}
