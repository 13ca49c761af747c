package peers

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/mainstay-cluster/mainstay/api"
	"github.com/mainstay-cluster/mainstay/state"
)

const (
	// askTimeout bounds one request to one server. A Raft membership change may take that long.
	askTimeout = 15 * time.Second
	// maxBody and maxAnswer bound the size of request and response bodies between servers.
	maxBody   = 64 << 10
	maxAnswer = 1 << 20
)

// Permanent errors: asking another server would not help.
var (
	// ErrNotAdmitted refuses a server that never joined with a token, or was removed. That server sees ErrRemoved.
	ErrNotAdmitted = errors.New("no such server was let in, or it was removed")
	// ErrRemoved ends a server that was removed from the cluster.
	ErrRemoved = errors.New("this server was removed from the cluster: its data directory is of no more use. " +
		"To make this machine a server again, move the directory away, " +
		"make a token by `mainstay token create --role server`, and start it with --join and --token")
	// ErrOlder ends a server that cannot read the format in which the cluster may write.
	ErrOlder = errors.New("this server is of an older version than the cluster has gone over to: " +
		"upgrade it, and start it again")
)

// errElsewhere means that none of the servers asked is the leader.
var errElsewhere = errors.New("no leader was found")

// AtLeader runs do if this server is the leader. Otherwise it sends the named request to the leader, which runs the
// function registered with Handle. During an election it waits briefly for the new leader.
func AtLeader[Q, A any](
	ctx context.Context, p *Peers, request string, q Q, do func(context.Context, Q) (A, error),
) (answer A, err error) {
	_, _ = p.Leader(ctx) // if there is none, AskLeader's error says more
	if p.leads() == nil {
		return do(ctx, q)
	}
	err = p.AskLeader(ctx, request, q, &answer)
	if errors.Is(err, errElsewhere) {
		err = p.noQuorum(ctx, err)
	}
	return answer, err
}

// ByLeader is like AtLeader for a function that takes a name and has no answer.
func (p *Peers) ByLeader(
	ctx context.Context, request, name string, do func(ctx context.Context, name string) error,
) error {
	_, err := AtLeader(ctx, p, request, name, answering(do))
	return err
}

// HandleName is like Handle for a function that takes a name and has no answer.
func (p *Peers) HandleName(request string, do func(ctx context.Context, name string) error) {
	Handle(p, request, answering(do))
}

// answering wraps do so that it answers true, which older servers expect.
func answering(do func(context.Context, string) error) func(context.Context, string) (bool, error) {
	return func(ctx context.Context, name string) (bool, error) { return true, do(ctx, name) }
}

// Handle registers do for the named request from other servers. It runs only while this server is the leader. Call
// Handle before the API is served.
func Handle[Q, A any](p *Peers, request string, do func(context.Context, Q) (A, error)) {
	HandleFrom(p, request, func(ctx context.Context, _ string, q Q) (A, error) { return do(ctx, q) })
}

// HandleFrom is like Handle for a function that needs to know which server asks.
func HandleFrom[Q, A any](p *Peers, request string, do func(ctx context.Context, from string, q Q) (A, error)) {
	p.requests.HandleFunc("POST "+api.ServerPrefix+request, func(w http.ResponseWriter, r *http.Request) {
		var q Q
		if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxBody)).Decode(&q); err != nil {
			http.Error(w, "the request is not understood: give all servers the same version", http.StatusBadRequest)
			return
		}
		if err := p.leads(); err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
			return
		}
		answer, err := do(r.Context(), r.TLS.PeerCertificates[0].Subject.CommonName, q)
		if err != nil {
			http.Error(w, err.Error(), statusOf(err))
			return
		}
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(answer) // the other server may have left
	})
}

// Requests returns the handler for requests from other servers.
func (p *Peers) Requests() http.Handler { return &p.requests }

// statusOf returns the HTTP status for an error. See decodeAnswer for the other side.
func statusOf(err error) int {
	switch {
	case errors.Is(err, ErrNotAdmitted):
		return http.StatusGone
	case errors.Is(err, ErrOlder):
		return http.StatusUpgradeRequired
	case errors.Is(err, state.ErrNotLeader), errors.Is(err, state.ErrUnknown):
		return http.StatusServiceUnavailable
	}
	return http.StatusConflict
}

// decodeAnswer decodes what HandleFrom wrote. The error is errElsewhere if another server may answer.
func decodeAnswer(status int, content []byte, answer any) error {
	switch status {
	case http.StatusOK:
		return json.Unmarshal(content, answer)
	case http.StatusGone:
		return ErrRemoved
	case http.StatusUpgradeRequired:
		return ErrOlder
	case http.StatusConflict:
		return errors.New(strings.TrimSpace(string(content)))
	}
	return fmt.Errorf("%w: it says: %s", errElsewhere, strings.TrimSpace(string(content)))
}

// AskLeader sends a request to the leader, whichever server that is, and decodes its answer.
func (p *Peers) AskLeader(ctx context.Context, request string, q, answer any) error {
	body, err := json.Marshal(q)
	if err != nil {
		return fmt.Errorf("encode the request: %w", err)
	}
	var reasons []string
	if trouble := p.Raft.Trouble(); trouble != "" {
		reasons = append(reasons, "this one writes nothing: "+trouble)
	}
	for _, address := range p.Others(ctx) {
		err := p.ask(ctx, address, request, body, answer)
		if err == nil || !errors.Is(err, errElsewhere) {
			return err
		}
		reasons = append(reasons, address+": "+strings.TrimPrefix(err.Error(), errElsewhere.Error()+": "))
	}
	return fmt.Errorf("%w: %s", errElsewhere, strings.Join(reasons, "; "))
}

// ask sends a request to one server and decodes its answer. The error is errElsewhere if another server may answer.
func (p *Peers) ask(ctx context.Context, address, request string, body []byte, answer any) error {
	ctx, cancel := context.WithTimeoutCause(ctx, askTimeout, fmt.Errorf("it did not answer within %s", askTimeout))
	defer cancel()
	client := &http.Client{Transport: &http.Transport{
		DialContext:       p.dial,
		TLSClientConfig:   p.Self.ToServers(),
		DisableKeepAlives: true,
	}}
	req, err := NewRequest(ctx, address, request, body)
	if err != nil {
		return err
	}
	resp, err := client.Do(req)
	if err != nil {
		var failed *url.Error // its text would repeat the address
		if errors.As(err, &failed) {
			err = failed.Err
		}
		return fmt.Errorf("%w: %w", errElsewhere, err)
	}
	defer resp.Body.Close()
	content, err := io.ReadAll(io.LimitReader(resp.Body, maxAnswer))
	if err != nil {
		return fmt.Errorf("%w: read its answer: %w", errElsewhere, err)
	}
	return decodeAnswer(resp.StatusCode, content, answer)
}

// NewRequest returns the HTTP request that a server's Handle answers.
func NewRequest(ctx context.Context, address, request string, body []byte) (*http.Request, error) {
	url := "https://" + address + api.ServerPrefix + request
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, url, bytes.NewReader(body))
	if err != nil {
		return nil, fmt.Errorf("make the request: %w", err)
	}
	return req, nil
}
