package simulate

import (
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/encryption"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// encryptionNotes names the nodes that cannot follow when a commit turns encryption on or off.
func encryptionNotes(before, after state.Reader) (notes []object.Problem) {
	turnsOn := tables.Cluster(after).Network().IsEncrypted()
	if turnsOn == tables.Cluster(before).Network().IsEncrypted() {
		return nil
	}
	var down, unsupported, behindNAT []string
	for node := range state.List[*corev1.Node](before, "") {
		switch member := encryption.MemberOf(node); {
		case node.Spec.PodCIDR == "":
		case turnsOn && !object.HasFeature(node, encryption.Feature):
			unsupported = append(unsupported, node.Name)
		case member.Down:
			down = append(down, node.Name)
		case member.Status != nil && member.BehindNAT:
			behindNAT = append(behindNAT, node.Name)
		}
	}
	add := func(nodes []string, problem, effect string) {
		if len(nodes) > 0 {
			message := problem + " " + display.FirstNames(nodes, maxNamedNodes) + ": " + effect
			notes = append(notes, object.Problem{Code: object.CodeConflict, Message: message})
		}
	}
	add(unsupported, "WireGuard cannot run on", encryption.Remedy+"; until then, no traffic is encrypted")
	add(down, "no agent responds on", "Pods there are cut off from other nodes until it is back")
	add(behindNAT, "NAT hides", "without WireGuard, only nodes in the same network reach Pods there")
	return notes
}

// maxNamedNodes is how many nodes a note names.
const maxNamedNodes = 10
