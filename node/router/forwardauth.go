package router

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/ingress"
)

const (
	// authTimeout limits one request to an authentication service, as in Traefik.
	authTimeout = 30 * time.Second
	// maxAuthBody limits the body of a response from an authentication service. It is usually a short page.
	maxAuthBody = 1 << 20
	// authDepthHeader has one value for each authentication request that has led to this one.
	authDepthHeader = "Mainstay-Auth-Depth"
	// maxAuthDepth ends the loop that arises if the URL of an authentication service is guarded by that service.
	maxAuthDepth = 3
)

var errAuthLoop = errors.New("its URL needs authentication itself")

// connectionHeaders belong to one connection or one body, so they are not passed to or from an authentication service.
var connectionHeaders = []string{
	"Connection", "Keep-Alive", "Proxy-Connection", "Te", "Trailer", "Transfer-Encoding", "Upgrade",
	"Content-Length", "Expect",
}

// authTransports reach authentication services outside the cluster.
type authTransports struct{ verified, insecure http.Transport }

func newAuthTransports() *authTransports {
	t := &authTransports{}
	t.insecure.TLSClientConfig = &tls.Config{InsecureSkipVerify: true} // only if the middleware asks for it
	for _, transport := range []*http.Transport{&t.verified, &t.insecure} {
		transport.DisableCompression = true
		transport.MaxIdleConnsPerHost = maxIdleConns
		transport.IdleConnTimeout = upstreamIdleTimeout
		transport.MaxResponseHeaderBytes = maxResponseHeaderBytes
	}
	return t
}

// authRequest is the request of its own with which an exchange asks an authentication service.
type authRequest struct{ *exchange }

// forwardAuth asks an authentication service about the request. Unless the service allows it, forwardAuth responds and
// returns false.
func (a authRequest) forwardAuth(m *middleware) bool {
	auth := m.ForwardAuth
	response, body, err := a.askAuthService(m)
	switch {
	case err != nil && a.in.Context().Err() != nil:
		a.handleProxyError(a.exchange, a.in, err)
	case err != nil:
		a.failAuth(err)
	case response.StatusCode/100 == 2:
		a.adoptAuthResponse(m, response)
		return true
	case response.StatusCode == http.StatusUnauthorized && auth.SignIn != "":
		a.Header()["Set-Cookie"] = response.Header["Set-Cookie"]
		a.Header().Set("Location", a.expand(auth, auth.SignIn))
		a.respond(http.StatusFound)
	case !auth.Nginx && response.StatusCode >= http.StatusOK:
		a.relayAuthResponse(auth, response, body)
	case response.StatusCode == http.StatusUnauthorized, response.StatusCode == http.StatusForbidden:
		a.Header()["Www-Authenticate"] = response.Header["Www-Authenticate"]
		if auth.AlwaysCookies {
			a.Header()["Set-Cookie"] = response.Header["Set-Cookie"]
		}
		a.respond(response.StatusCode)
	default:
		a.failAuth(fmt.Errorf("unexpected status %d", response.StatusCode))
	}
	return false
}

// failAuth responds to a request about which the authentication service has not decided.
func (a authRequest) failAuth(err error) {
	a.err = fmt.Errorf("authentication service: %w", err)
	a.isForBackend = true // the host's health must show it
	a.respond(http.StatusInternalServerError)
}

// askAuthService returns the response of the authentication service, and its body.
func (a authRequest) askAuthService(m *middleware) (response *http.Response, body []byte, err error) {
	auth := m.ForwardAuth
	if len(a.in.Header[authDepthHeader]) >= maxAuthDepth {
		return nil, nil, errAuthLoop
	}
	ctx, cancel := context.WithTimeout(a.withTimeouts(a.in).Context(), authTimeout)
	defer cancel()
	out, err := http.NewRequestWithContext(ctx, cmp.Or(auth.Method, a.in.Method), a.expand(auth, auth.URL), nil)
	if err != nil {
		return nil, nil, errors.New("invalid URL") // the error would repeat the request's query
	}
	a.setAuthHeaders(out, auth)
	address := *out.URL
	switch {
	case m.auth != nil:
		call := &exchange{router: a.router, in: a.in, route: &route{Rule: &ingress.Rule{}}, backend: m.auth}
		response, err = call.RoundTrip(out)
		if call.endpoint != nil {
			defer call.endpoint.release()
		}
	case auth.Insecure:
		response, err = a.router.authTransports.insecure.RoundTrip(out)
	default:
		response, err = a.router.authTransports.verified.RoundTrip(out)
	}
	if err != nil {
		return nil, nil, err
	}
	defer response.Body.Close()
	response.Request = &http.Request{URL: &address} // for Location, without the address of a Pod
	if response.StatusCode >= http.StatusOK {
		body, err = io.ReadAll(http.MaxBytesReader(nil, response.Body, maxAuthBody))
	}
	return response, body, err
}

// setAuthHeaders describes the request to an authentication service. What the service decides by never comes from a
// header of the client, not even through a trusted proxy, which may pass such headers on.
func (a authRequest) setAuthHeaders(out *http.Request, auth *ingress.ForwardAuth) {
	h := a.in.Header.Clone()
	out.Header = h
	for _, name := range connectionHeaders {
		delete(h, name)
	}
	maps.DeleteFunc(h, func(name string, _ []string) bool {
		name = http.CanonicalHeaderKey(hyphenate(name))
		isSame := func(listed string) bool { return strings.EqualFold(listed, name) }
		return isForwardingHeader(name) && !auth.TrustForwarded || strings.HasPrefix(name, "X-Original-") ||
			len(auth.RequestHeaders) > 0 && !slices.ContainsFunc(auth.RequestHeaders, isSame)
	})
	a.setForwardedHeaders(out)
	if !auth.TrustForwarded {
		h.Set("X-Forwarded-For", a.client.String())
		h.Del("Forwarded")
	}
	a.applyRequestEdits(h)
	h.Set("X-Forwarded-Proto", a.scheme())
	h.Set("X-Forwarded-Method", a.in.Method)
	h.Set("X-Forwarded-Host", a.authority())
	h.Set("X-Forwarded-Uri", a.requestURI())
	if auth.Nginx {
		h.Set("X-Original-Url", a.scheme()+"://"+a.authority()+a.requestURI())
		h.Set("X-Original-Uri", a.requestURI())
		h.Set("X-Original-Method", a.in.Method)
		h.Set("X-Auth-Request-Redirect", a.requestURI())
		h.Set("X-Scheme", a.scheme())
		h.Set("X-Sent-From", "nginx-ingress-controller")
	}
	for _, header := range auth.Set {
		if h.Del(header.Name); header.Value != "" {
			h.Set(header.Name, a.expand(auth, header.Value))
		}
	}
	if auth.Nginx && slices.ContainsFunc(auth.Set, isHostHeader) {
		out.Host = h.Get("Host")
	}
	if auth.Backend == nil { // the request may come back to a router
		h[authDepthHeader] = append(slices.Clone(a.in.Header[authDepthHeader]), "1")
	}
}

func isHostHeader(h ingress.Header) bool { return strings.EqualFold(h.Name, "Host") }

// adoptAuthResponse passes the identity in a 2xx response on to the backend, and its cookies to the client.
func (a authRequest) adoptAuthResponse(m *middleware, response *http.Response) {
	auth := m.ForwardAuth
	for _, pattern := range m.patterns {
		ignoringCase := func(name string) bool {
			name = hyphenate(name)
			return pattern.MatchString(http.CanonicalHeaderKey(name)) || pattern.MatchString(strings.ToLower(name))
		}
		for _, h := range []http.Header{a.in.Header, response.Header} {
			for name := range h {
				if ignoringCase(name) && !slices.Contains(connectionHeaders, name) {
					a.setRequestHeader(name, response.Header[name]...)
				}
			}
		}
	}
	for _, name := range auth.ResponseHeaders {
		a.setRequestHeader(name, response.Header.Values(name)...)
	}
	cookies := slices.DeleteFunc(slices.Clone(response.Header["Set-Cookie"]), func(cookie string) bool {
		name, _, _ := strings.Cut(cookie, "=")
		return !auth.Nginx && !slices.Contains(auth.Cookies, name)
	})
	if len(cookies) > 0 {
		a.responseEdits = append(a.responseEdits, func(h http.Header, status int) {
			if status < http.StatusBadRequest || !auth.Nginx || auth.AlwaysCookies {
				h["Set-Cookie"] = append(h["Set-Cookie"], cookies...) // a browser keeps the last one of a name
			}
		})
	}
}

// relayAuthResponse sends the client the response with which the authentication service has refused the request.
func (a authRequest) relayAuthResponse(auth *ingress.ForwardAuth, response *http.Response, body []byte) {
	if location, err := response.Location(); err == nil && !auth.KeepLocation {
		response.Header.Set("Location", location.String())
	}
	for name, values := range response.Header {
		if !slices.Contains(connectionHeaders, name) {
			a.Header()[name] = values
		}
	}
	a.isForBackend = response.StatusCode >= http.StatusInternalServerError
	a.WriteHeader(response.StatusCode)
	_, _ = a.Write(body) // fails if the client has disconnected, or the status allows no body
}

// expand replaces the variables of nginx in text, if auth has any.
func (a authRequest) expand(auth *ingress.ForwardAuth, text string) string {
	if !auth.Nginx {
		return text
	}
	return ingress.ExpandVariables(text, a.variable)
}

// variable returns the value of one of ingress.Variables.
func (a authRequest) variable(name string) string {
	switch name {
	case "host":
		return a.hostname
	case "http_host", "best_http_host":
		return a.authority()
	case "scheme", "pass_access_scheme":
		return a.scheme()
	case "server_port", "pass_port":
		return strconv.Itoa(int(a.clientPort()))
	case "remote_addr", "proxy_add_x_forwarded_for":
		return a.client.String()
	case "request_method":
		return a.in.Method
	case "uri":
		return a.editedPath
	case "request_uri":
		return a.requestURI()
	case "escaped_request_uri":
		return url.QueryEscape(a.requestURI())
	}
	header := http.CanonicalHeaderKey(hyphenate(strings.TrimPrefix(name, "http_")))
	if isForwardingHeader(header) && !a.viaTrustedProxy {
		return ""
	}
	return a.requestHeader(header)
}
