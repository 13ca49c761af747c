// Package agentproxy serves the subresources that need a Pod's agent: logs, exec, attach, port-forward, debug
// containers and the HTTP proxy. Requests are already authorized when they get here, and nothing is written to the
// store. Start at Handler.ServeLogs and Handler.SessionHandler.
package agentproxy

import (
	"net/http"

	"github.com/mainstay-cluster/mainstay/apiserver/auth"
	"github.com/mainstay-cluster/mainstay/apiserver/podlogs"
	"github.com/mainstay-cluster/mainstay/apiserver/replica"
)

// Handler passes requests to agents. Safe for concurrent use.
type Handler struct {
	Replica *replica.Replica
	Authz   *auth.Authorizer
	Logs    *podlogs.Index
	// Transport sends requests to agents, at https://<node name>. If nil, logs and sessions are unavailable.
	Transport http.RoundTripper
	// AdmitDebug applies policies to debug containers. If nil, none apply.
	AdmitDebug AdmitFunc

	sessions sessionLimiter
}
