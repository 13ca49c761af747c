package join

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/mainstay-cluster/mainstay/node/link"
	"github.com/mainstay-cluster/mainstay/server/pki"
)

// Backoff between attempts to join, since the servers may not be up yet.
const (
	firstRetry = time.Second
	lastRetry  = 15 * time.Second
)

// defaultPort is the port of a server whose --listen names no other.
const defaultPort = "7443"

// WithPorts adds the default port to server addresses that have none.
func WithPorts(addresses []string) (complete []string) {
	for _, a := range addresses {
		if _, _, err := net.SplitHostPort(a); err != nil && !strings.Contains(a, "://") {
			a = net.JoinHostPort(strings.Trim(a, "[]"), defaultPort)
		}
		complete = append(complete, a)
	}
	return complete
}

// Client returns a client for the servers of the token's cluster. It recognises them by the token's pin.
func (t Token) Client(servers []string) *link.Client {
	pinned := &http.Transport{DialTLSContext: pki.DialPinned(t.Pin), DisableKeepAlives: true}
	return link.NewVia(pinned, servers...)
}

// Retry calls ask until a server admits the machine. It gives up when ctx ends or a server refuses. who is "server" or
// "agent", for the log.
func Retry(ctx context.Context, log *slog.Logger, who string, ask func(context.Context) error) error {
	for wait := firstRetry; ; wait = min(2*wait, lastRetry) {
		err := ask(ctx)
		switch {
		case err == nil:
			return nil
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case final(err):
			return Explain(err)
		}
		log.Warn("cannot join yet; the "+who+" keeps trying", "err", err, "in", wait)
		select {
		case <-time.After(wait):
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// final reports whether another attempt would fail in the same way.
func final(err error) bool {
	var status apierrors.APIStatus
	var host x509.HostnameError
	var authority x509.UnknownAuthorityError
	switch {
	case errors.Is(err, pki.ErrPin), errors.As(err, &host), errors.As(err, &authority):
		return true
	case errors.As(err, &status):
		code := status.Status().Code
		return code < http.StatusInternalServerError && code != http.StatusTooManyRequests
	}
	return false
}

// Explain rewords an error of joining for the person who started the machine.
func Explain(err error) error {
	var status apierrors.APIStatus
	var host x509.HostnameError
	switch {
	case errors.Is(err, pki.ErrPin):
		return pki.ErrPin
	case errors.As(err, &host):
		return fmt.Errorf("the server does not answer to the name %s: "+
			"start it with --advertise %s:PORT, or give --server as it is known", host.Host, host.Host)
	case errors.As(err, &status):
		return errors.New(status.Status().Message)
	}
	return err
}
