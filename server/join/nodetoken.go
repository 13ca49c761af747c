package join

import (
	"context"
	"fmt"
	"net/http"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// nodeAnnotation of a JoinToken is the only node name that the token admits.
const nodeAnnotation = "mainstay.dev/node"

// CreateNodeToken creates a token that admits one agent, under the name of a Machine, until that Machine is deleted.
func (g *Gate) CreateNodeToken(ctx context.Context, node string, ttl time.Duration) (string, error) {
	return g.CreateToken(ctx, TokenRequest{
		Role: object.RoleAgent,
		TTL:  ttl,
		Once: true,
		For:  "node " + node,
		node: node,
	})
}

// isOrphaned reports whether a token is for a Machine that is gone, or about to be deleted.
func isOrphaned(r state.Reader, stored *object.JoinToken) bool {
	name, isBound := stored.Annotations[nodeAnnotation]
	if !isBound {
		return false
	}
	machine, exists := state.Get[*object.Machine](r, state.Key{Name: name})
	return !exists || machine.Status.Phase == object.MachineDeleting
}

// isRetry reports whether machine was the last to join with the token. If it asks again, it has not received the
// response. Nobody else gains from repeating its request, because the certificate is useless without its key.
func isRetry(stored *object.JoinToken, machine string) bool {
	return machine != "" && stored.Annotations[object.MachineAnnotation] == machine
}

// checkNodeName returns an error if the token does not give a machine this node name. Neither a token for one name nor
// a one-time token that has been used takes the name from another machine.
func checkNodeName(r state.Reader, stored *object.JoinToken, node, machine string) error {
	bound, isBound := stored.Annotations[nodeAnnotation]
	if isBound && bound != node {
		return withStatus(http.StatusForbidden, fmt.Errorf(
			"token %s is only for the node %s, not for %s: pass --node-name %[2]s", stored.Name, bound, node))
	}
	if isOrphaned(r, stored) {
		return withStatus(http.StatusForbidden, fmt.Errorf(
			"token %s has been revoked, because the cluster has deleted the machine %s", stored.Name, node))
	}
	existing, ok := state.Get[*corev1.Node](r, state.Key{Name: node})
	if !ok {
		return nil
	}
	holder := existing.Annotations[object.MachineAnnotation]
	if mayReplace := !isBound && !isUsedUp(&stored.Spec); !mayReplace && holder != "" && holder != machine {
		return withStatus(http.StatusConflict, fmt.Errorf(
			"another machine has joined as node %s, and token %s cannot replace it", node, stored.Name))
	}
	if object.NodeReady(existing) {
		return withStatus(http.StatusConflict, fmt.Errorf(
			"node %s already exists and is Ready: choose another name with --node-name; to replace that node, "+
				"stop it and wait until `mainstay get nodes` shows it NotReady", node))
	}
	return nil
}
