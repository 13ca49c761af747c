package acme

import (
	"errors"
	"net/http"
	"strings"
	"time"

	"golang.org/x/crypto/acme"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// issueError is an error that tells users why there is no certificate. Its flags decide when to retry.
type issueError struct {
	message          string
	caProblem        bool          // the problem is with the CA or account, not with this certificate
	noAccount        bool          // the CA does not know the account any more
	rateLimited      bool          // a rate limit was reached
	validationFailed bool          // validation found that a host does not point here
	retryAfter       time.Duration // the CA's Retry-After; 0 if it sent none
}

func (e *issueError) Error() string { return e.message }

const unexpectedResponse = "unexpected response from the CA: "

// classifyError converts an error from a CA into an issueError.
func classifyError(err error) *issueError {
	var issueErr *issueError
	var authzErr *acme.AuthorizationError
	var order *acme.OrderError
	var problem *acme.Error
	switch {
	case errors.As(err, &issueErr):
		return issueErr
	case errors.As(err, &authzErr):
		var details []string
		for _, err := range authzErr.Errors {
			details = append(details, detailOf(err))
		}
		const text = ": validation failed: the host must point to this cluster, with port 80 open; the CA reported: "
		return &issueError{message: authzErr.Identifier + text + strings.Join(details, "; "), validationFailed: true}
	case errors.As(err, &order) && order.Problem != nil:
		e := classifyProblem(order.Problem)
		e.caProblem = false // the CA accepted the order, so it is available
		return e
	case errors.As(err, &order):
		return &issueError{message: "the CA marked the order invalid without giving a reason"}
	case errors.As(err, &problem):
		return classifyProblem(problem)
	}
	return &issueError{message: unexpectedResponse + object.OneLine(err.Error()), caProblem: true}
}

// detailOf returns the human-readable part of a CA's error.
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

// classifyProblem converts a problem document (RFC 8555, 6.7) into an issueError.
func classifyProblem(p *acme.Error) *issueError {
	detail := detailOf(p)
	e := &issueError{retryAfter: retryAfter(p.Header)}
	switch kind := p.ProblemType[strings.LastIndexByte(p.ProblemType, ':')+1:]; kind {
	case "rateLimited":
		e.rateLimited = true
		e.message = "the CA's rate limit was reached: " + detail
	case "userActionRequired":
		e.caProblem = true
		e.message = "the CA requires you to accept its new terms at " + object.OneLine(p.Instance) +
			": " + detail
	case "accountDoesNotExist":
		e.caProblem = true
		e.noAccount = true
		e.message = "the CA no longer knows the cluster's ACME account: registering a new one"
	case "externalAccountRequired":
		e.caProblem = true
		e.message = "the CA requires external account binding: " +
			"declare a ClusterIssuer, or choose another CA in spec.certificates of mainstay.yaml"
	case "invalidContact", "unsupportedContact":
		e.caProblem = true
		e.message = "the CA rejected spec.certificates.contact of mainstay.yaml: " + detail
	case "", "badNonce", "serverInternal", "unauthorized":
		e.caProblem = true
		e.message = unexpectedResponse + http.StatusText(p.StatusCode) + " " + detail
	default:
		e.caProblem = p.StatusCode >= http.StatusInternalServerError
		e.message = "the CA rejected the request: " + detail
	}
	return e
}

// retryAfter returns the delay in a response's Retry-After header, or 0 if there is none.
func retryAfter(h http.Header) time.Duration {
	wait, _ := acme.RateLimit(&acme.Error{ProblemType: ":ratelimited", Header: h})
	return max(wait, 0)
}
