package nodestate

import corev1 "k8s.io/api/core/v1"

// NodeBooted is True since a node's host has booted, and False since it has begun to shut down. Unlike Ready, it keeps
// its value when the agent falls silent. Older agents do not report it.
const NodeBooted corev1.NodeConditionType = "Booted"
