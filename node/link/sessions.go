package link

import (
	corev1 "k8s.io/api/core/v1"
)

// PathSessions is the path below an agent's address where servers open sessions: PathSessions{uid of the Pod}/{kind}.
// The kinds are exec, attach and portforward, whose connections are upgraded to Kubernetes' streaming protocols, and
// debug, which takes a DebugRequest. The query has the user's name in the parameter user. For exec and attach it has
// container, command, and input, output, error and tty with the value 1, as the kubelet takes them.
const PathSessions = "/mainstay/v1/sessions/"

// StreamHeader is set in an agent's answer if it has applied the parameter stream to a log. Old agents ignore the
// parameter.
const StreamHeader = "Mainstay-Log-Stream"

// DebugRequest asks an agent to start a debug container. The server has checked it and filled in its defaults.
type DebugRequest struct {
	Container corev1.EphemeralContainer `json:"container"`
}
