package api

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
)

// callerHeader names the original caller of a request that a server forwards to the leader. Only servers may send it.
const callerHeader = "Mainstay-Asked-By"

const (
	// forwardTimeout limits the wait for the leader's answer. It must be shorter than the agent's timeout.
	forwardTimeout = 8 * time.Second
	// maxLeaderAnswer limits the size of the leader's answer. Answers to writes are small.
	maxLeaderAnswer = 4 << 20
)

// writeEndpoints are the endpoints below node/ that write. Only the leader can answer them.
var writeEndpoints = []string{"register", "report", "events", "renew"}

// caller is the identity and address of a request's original caller, as verified by the first server.
type caller struct {
	Identity
	From string `json:"from"` // as in http.Request.RemoteAddr
}

type passedKey struct{}

// passed returns the original caller of a request that another server has forwarded.
func passed(r *http.Request) (Identity, bool) {
	id, ok := r.Context().Value(passedKey{}).(Identity)
	return id, ok
}

// restoreCaller gives a forwarded request the identity and address of its original caller. The forwarding server is
// trusted, because a server's certificate gives full control of the cluster anyway.
func (a *API) restoreCaller(r *http.Request) (*http.Request, error) {
	header := r.Header.Get(callerHeader)
	if header == "" {
		return r, nil
	}
	if id, ok := identify(r); !ok || !id.in(GroupServers) {
		return nil, forbidden("only servers pass requests on, so only they may send the header " + callerHeader)
	}
	var by caller
	if err := json.Unmarshal([]byte(header), &by); err != nil {
		const why = "the header " + callerHeader + " is not understood: give all servers the same version"
		return nil, apierrors.NewBadRequest(why)
	}
	r = r.WithContext(context.WithValue(r.Context(), passedKey{}, by.Identity))
	r.RemoteAddr = by.From
	return r, nil
}

// passOn forwards a request to the leader and copies its answer. It returns false if this server is the leader. A
// forwarded request is never forwarded again, or it would loop between two servers that each take the other for the
// leader.
func (a *API) passOn(w http.ResponseWriter, r *http.Request, id Identity) (done bool, err error) {
	if a.Leader == nil {
		return false, nil
	}
	leader, err := a.Leader(r.Context())
	switch {
	case err != nil:
		return true, unavailable(err.Error())
	case leader == "":
		return false, nil
	}
	if _, ok := passed(r); ok {
		return true, unavailable("this server does not lead any more: try again")
	}
	return true, a.passTo(leader, w, r, id)
}

func (a *API) passTo(leader string, w http.ResponseWriter, r *http.Request, id Identity) error {
	late := fmt.Errorf("no answer within %s", forwardTimeout)
	ctx, cancel := context.WithTimeoutCause(r.Context(), forwardTimeout, late)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, r.Method, "https://"+leader+r.URL.Path, r.Body)
	if err != nil {
		return fmt.Errorf("pass on to the server that leads: %w", err)
	}
	by, err := json.Marshal(caller{Identity: id, From: r.RemoteAddr})
	if err != nil {
		return fmt.Errorf("pass on to the server that leads: %w", err)
	}
	req.ContentLength = r.ContentLength
	req.Header.Set("Content-Type", r.Header.Get("Content-Type"))
	req.Header.Set(callerHeader, string(by))
	resp, err := a.Peers.RoundTrip(req)
	if err != nil {
		return unanswered(ctx, leader, err)
	}
	defer resp.Body.Close()
	answer, err := io.ReadAll(io.LimitReader(resp.Body, maxLeaderAnswer))
	if err != nil {
		return unanswered(ctx, leader, err)
	}
	for _, name := range []string{"Content-Type", "Retry-After"} {
		if value := resp.Header.Get(name); value != "" {
			w.Header().Set(name, value)
		}
	}
	w.WriteHeader(resp.StatusCode)
	_, _ = w.Write(answer) // an error means that the client has disconnected
	return nil
}

// unanswered returns the client's error if the leader did not answer. The leader may have carried out the request.
func unanswered(ctx context.Context, leader string, err error) error {
	var tooLarge *http.MaxBytesError
	if errors.As(err, &tooLarge) {
		return err
	}
	if cause := context.Cause(ctx); cause != nil {
		err = cause
	}
	if errors.Is(err, context.Canceled) || errors.Is(err, errEnding) {
		return err
	}
	return unavailable(fmt.Sprintf("the server that leads, at %s, did not answer: %v. "+
		"Whether it did what was asked is not known: try again", leader, err))
}

// soon is the number of seconds after which a client should retry while the servers elect a leader.
const soon = 1

// unavailable returns an error that asks the client to retry, here or on another server.
func unavailable(why string) *apierrors.StatusError {
	err := apierrors.NewServiceUnavailable(why)
	err.ErrStatus.Details = apierrors.NewTimeoutError(why, soon).ErrStatus.Details
	return err
}

// writes reports whether only the leader can answer an endpoint below node/.
func writes(endpoint string) bool { return slices.Contains(writeEndpoints, endpoint) }
