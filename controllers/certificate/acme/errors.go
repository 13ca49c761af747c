package acme

import (
	"errors"
	"net/http"
	"strings"
	"time"

	"golang.org/x/crypto/acme"

	"github.com/mainstay-cluster/mainstay/internal/display"
)

// Error tells users why there is no certificate. Its flags decide when to retry.
type Error struct {
	Message          string
	CAProblem        bool          // the problem is with the CA or account, not with this certificate
	NoAccount        bool          // the CA does not know the account any more
	RateLimited      bool          // a rate limit was reached
	ValidationFailed bool          // validation found that a host does not point here
	RetryAfter       time.Duration // the CA's Retry-After; 0 if it sent none
}

func (e *Error) Error() string { return e.Message }

const unexpectedResponse = "unexpected response from the CA: "

// Classify converts an error from a CA into an Error. Its message may refer to the settings in mainstay.yaml.
func Classify(err error) *Error {
	var failure *Error
	var authzErr *acme.AuthorizationError
	var order *acme.OrderError
	var problem *acme.Error
	switch {
	case errors.As(err, &failure):
		return failure
	case errors.As(err, &authzErr):
		const text = ": validation failed: the host must point to this cluster, with port 80 open; the CA reported: "
		return &Error{Message: authzErr.Identifier + text + detailsOf(authzErr), ValidationFailed: true}
	case errors.As(err, &order) && order.Problem != nil:
		e := classifyProblem(order.Problem)
		e.CAProblem = false // the CA accepted the order, so it is available
		return e
	case errors.As(err, &order):
		return &Error{Message: "the CA marked the order invalid without giving a reason"}
	case errors.As(err, &problem):
		return classifyProblem(problem)
	}
	return &Error{Message: unexpectedResponse + display.OneLine(err.Error()), CAProblem: true}
}

// Explain is like Classify, but does not refer to the settings in mainstay.yaml.
func Explain(err error) Error {
	f := *Classify(err)
	_, isProblem := errors.AsType[*acme.Error](err)
	failed, isInvalid := errors.AsType[*acme.AuthorizationError](err)
	switch {
	case isInvalid:
		f.Message = failed.Identifier + ": validation failed: " + detailsOf(failed)
	case isProblem && !f.RateLimited:
		f.Message = "the CA rejected the request: " + detailOf(err)
	case !isProblem && f.CAProblem:
		f.Message = err.Error()
	}
	return f
}

func detailsOf(failed *acme.AuthorizationError) string {
	var details []string
	for _, err := range failed.Errors {
		details = append(details, detailOf(err))
	}
	return strings.Join(details, "; ")
}

// detailOf returns the human-readable part of a CA's error.
func detailOf(err error) string {
	var problem *acme.Error
	if !errors.As(err, &problem) {
		return display.OneLine(err.Error())
	}
	details := []string{problem.Detail}
	for _, sub := range problem.Subproblems {
		if sub.Identifier != nil {
			details = append(details, sub.Identifier.Value+": "+sub.Detail)
		}
	}
	return display.OneLine(strings.Join(details, "; "))
}

// classifyProblem converts a problem document (RFC 8555, 6.7) into an Error.
func classifyProblem(p *acme.Error) *Error {
	detail := detailOf(p)
	e := &Error{RetryAfter: retryAfter(p.Header)}
	switch kind := p.ProblemType[strings.LastIndexByte(p.ProblemType, ':')+1:]; kind {
	case "rateLimited":
		e.RateLimited = true
		e.Message = "the CA's rate limit was reached: " + detail
	case "userActionRequired":
		e.CAProblem = true
		e.Message = "the CA requires you to accept its new terms at " + display.OneLine(p.Instance) +
			": " + detail
	case "accountDoesNotExist":
		e.CAProblem = true
		e.NoAccount = true
		e.Message = "the CA no longer knows the cluster's ACME account: registering a new one"
	case "externalAccountRequired":
		e.CAProblem = true
		e.Message = "the CA requires external account binding: " +
			"declare a ClusterIssuer, or choose another CA in spec.certificates of mainstay.yaml"
	case "invalidContact", "unsupportedContact":
		e.CAProblem = true
		e.Message = "the CA rejected spec.certificates.contact of mainstay.yaml: " + detail
	case "", "badNonce", "serverInternal", "unauthorized":
		e.CAProblem = true
		e.Message = unexpectedResponse + http.StatusText(p.StatusCode) + " " + detail
	default:
		e.CAProblem = p.StatusCode >= http.StatusInternalServerError
		e.Message = "the CA rejected the request: " + detail
	}
	return e
}

// retryAfter returns the delay in a response's Retry-After header, or 0 if there is none.
func retryAfter(h http.Header) time.Duration {
	wait, _ := acme.RateLimit(&acme.Error{ProblemType: ":ratelimited", Header: h})
	return max(wait, 0)
}
