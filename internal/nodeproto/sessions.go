package nodeproto

import (
	"time"

	corev1 "k8s.io/api/core/v1"
)

// PathSessions is the path prefix on an agent at which servers open sessions: PathSessions{Pod UID}/{kind}.
// For the kinds exec, attach and portforward, the connection is upgraded to Kubernetes' streaming protocols. The kind
// debug takes a DebugRequest. See also SessionConnect. The user query parameter holds the user's name. exec and attach
// also take the kubelet's parameters: container, command, and the flags input, output, error and tty (1 means true).
const PathSessions = "/mainstay/v1/sessions/"

// SessionRun is like the kind exec, and also takes ParamFresh and ParamRunAs. An older agent would ignore those.
const SessionRun = "run"

// Query parameters that Mainstay adds to pods/exec. With any of the others, ParamRun takes the place of command.
// So an older server finds no command, and does not run one in the wrong container or as the wrong user.
const (
	ParamRun   = "run"
	ParamFresh = "fresh" // "true" for a one-off container
	ParamRunAs = "runAs" // USER[:GROUP]
	// ParamEntrypoint is "true" if the command of a one-off container is passed to its entrypoint. An empty command
	// then stands for the container's own.
	ParamEntrypoint = "entrypoint"
)

// MessageNoCommand is an agent's error for an exec without a command. Clients recognize an older server by it.
const MessageNoCommand = "exec needs a command"

// StreamHeader is set in an agent's response if the agent has applied the stream parameter to a log request. Old agents
// ignore the parameter.
const StreamHeader = "Mainstay-Log-Stream"

// DebugRequest asks an agent to start a debug container. The server has validated the request and filled in its
// defaults.
type DebugRequest struct {
	Container corev1.EphemeralContainer `json:"container"`
}

// PathOneOff is where a client posts a OneOffRequest to a server. The response is that request, with Pod set.
const PathOneOff = "/mainstay/v1/one-off"

// OneOffLease is how long a one-off Pod stays after the last request that names it.
const OneOffLease = time.Minute

// OneOffRequest asks for a Pod in which `exec --fresh` can run a Compose service that has no Pod of its own.
type OneOffRequest struct {
	Namespace string `json:"namespace"`
	Service   string `json:"service"`
	Pod       string `json:"pod,omitempty"`  // the Pod of an earlier request, which is to stay
	Done      bool   `json:"done,omitempty"` // that Pod is no longer needed
}
