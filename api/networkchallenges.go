package api

import (
	"iter"

	"github.com/mainstay-cluster/mainstay/node/link"
	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// challengeKind returns the networkKind for responses to ACME challenges. Every node gets all of them, because the CA
// may contact any node. They are not secret.
func challengeKind() networkKind {
	return networkKind{
		name: link.KindChallenge,
		follow: func(store *state.Store, from *state.Snapshot) networkFeed {
			return feedOf(state.Changes[*object.Certificate](store, from.Version), challengesOf)
		},
		refs: func(r state.Reader) iter.Seq[link.NetworkRef] {
			return func(yield func(link.NetworkRef) bool) {
				for certificate := range state.List[*object.Certificate](r, "") {
					for token := range certificate.Status.Answers {
						if !yield(challengeRef(token)) {
							return
						}
					}
				}
			}
		},
		add: func(r state.Reader, ref link.NetworkRef, resp *link.NetworkResponse) bool {
			for certificate := range state.List[*object.Certificate](r, "") {
				if answer := certificate.Status.Answers[ref.Name]; answer != "" {
					resp.Challenges = append(resp.Challenges, link.Challenge{Token: ref.Name, Answer: answer})
					return true
				}
			}
			return false
		},
	}
}

func challengeRef(token string) link.NetworkRef {
	return link.NetworkRef{Kind: link.KindChallenge, Name: token}
}

func challengesOf(c state.Change[*object.Certificate]) (refs []link.NetworkRef) {
	for _, certificate := range []*object.Certificate{c.Old, c.New} {
		if certificate == nil {
			continue
		}
		for token := range certificate.Status.Answers {
			refs = append(refs, challengeRef(token))
		}
	}
	return refs
}
