package nodeapi

import (
	"slices"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// challengeKind returns the networkKind for responses to ACME challenges. Every node gets all of them, because the CA
// may contact any node. They are not secret.
func challengeKind() networkKind {
	return networkKind{
		name: nodeproto.KindChallenge,
		follow: func(store *state.Store, from *state.Snapshot) networkFeed {
			return feedOf(state.Changes[*object.Certificate](store, from.Version), changedChallenges)
		},
		refs: func(r state.Reader) []nodeproto.NetworkRef {
			return challengesOf(slices.Collect(state.List[*object.Certificate](r, "")))
		},
		add: func(r state.Reader, ref nodeproto.NetworkRef, resp *nodeproto.NetworkResponse) bool {
			for certificate := range state.List[*object.Certificate](r, "") {
				if response := certificate.Status.ChallengeResponses[ref.Name]; response != "" {
					challenge := nodeproto.Challenge{Token: ref.Name, KeyAuthorization: response}
					resp.Challenges = append(resp.Challenges, challenge)
					return true
				}
			}
			return false
		},
	}
}

func changedChallenges(c state.Change[*object.Certificate]) []nodeproto.NetworkRef {
	return challengesOf(versionsOf(c))
}

func challengesOf(certificates []*object.Certificate) (refs []nodeproto.NetworkRef) {
	for _, certificate := range certificates {
		for token := range certificate.Status.ChallengeResponses {
			refs = append(refs, nodeproto.NetworkRef{Kind: nodeproto.KindChallenge, Name: token})
		}
	}
	return refs
}
