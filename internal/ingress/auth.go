package ingress

import (
	"errors"
	"net/netip"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// serviceSuffix follows the name and the namespace in the DNS name of a Service.
const serviceSuffix = ".svc.cluster.local"

// AuthBackend returns the Service that the URL of an authentication service names, or nil if the host is outside the
// cluster. Routers do not use the cluster's DNS. A Service is NAME in namespace, or NAME.NAMESPACE.svc with or without
// the cluster's domain. With http, so is NAME.NAMESPACE. Errors do not quote the URL.
func AuthBackend(address, namespace string) (*Backend, error) {
	u, err := url.Parse(address)
	if err != nil || u.Scheme != HTTP && u.Scheme != HTTPS || u.Hostname() == "" {
		return nil, errors.New("must be a URL, such as http://auth.default.svc:9091/verify")
	}
	if u.User != nil {
		return nil, errors.New("must not contain a user name or a password")
	}
	port := map[string]uint64{HTTP: 80, HTTPS: 443}[u.Scheme]
	if u.Port() != "" {
		if port, err = strconv.ParseUint(u.Port(), 10, 16); err != nil || port == 0 {
			return nil, errors.New("must have a port from 1 to 65535")
		}
	}
	host := strings.ToLower(u.Hostname())
	short, qualified := strings.CutSuffix(strings.TrimSuffix(host, "."), serviceSuffix)
	if !qualified {
		short, qualified = strings.CutSuffix(host, ".svc")
	}
	labels := strings.Split(short, ".")
	_, notAddress := netip.ParseAddr(host)
	switch {
	case qualified && len(labels) != 2:
		return nil, errors.New("must name a Service as NAME.NAMESPACE.svc")
	case qualified, len(labels) == 2 && labels[1] != "" && u.Scheme == HTTP && notAddress != nil:
		namespace = labels[1]
	case len(labels) > 1, notAddress == nil, host == "localhost":
		return nil, nil
	}
	return &Backend{Namespace: namespace, Service: labels[0], Port: int32(port), Protocol: u.Scheme, Weight: 1}, nil
}

// Variables are the variables of nginx that a ForwardAuth may use. So is http_NAME, for a header of the request.
var Variables = []string{
	"best_http_host", "escaped_request_uri", "host", "pass_access_scheme", "pass_port", "proxy_add_x_forwarded_for",
	"remote_addr", "request_method", "request_uri", "scheme", "server_port", "uri",
}

var variablePattern = regexp.MustCompile(`\$(\w+|\{\w+\})`)

// ExpandVariables replaces each $name and ${name} in text.
func ExpandVariables(text string, value func(name string) string) string {
	return variablePattern.ReplaceAllStringFunc(text, func(v string) string { return value(strings.Trim(v, "${}")) })
}

// IsVariable reports whether routers know a variable.
func IsVariable(name string) bool {
	return slices.Contains(Variables, name) || strings.HasPrefix(name, "http_")
}
