package forge

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"time"

	"github.com/mainstay-cluster/mainstay/forge/rest"
)

// CommitStatus is a Status for a commit in one of the cluster's repositories.
type CommitStatus struct {
	Submodule, Commit string
	Status
}

// Sender sets commit statuses. It skips those that it has set already, because GitHub accepts only a thousand for a
// commit. Only one goroutine may use it.
type Sender struct {
	Open Opener
	Sent map[CommitStatus]time.Time // callers delete what they will not send again
}

// Send sets a status, which replaces any other with its name on its commit.
func (s *Sender) Send(ctx context.Context, c CommitStatus) error {
	if s.Sent[c].IsZero() {
		maps.DeleteFunc(s.Sent, func(old CommitStatus, _ time.Time) bool {
			return old.Commit == c.Commit && old.Context == c.Context
		})
	}
	return s.send(ctx, c, s.Sent)
}

// SendAll sets statuses, and forgets all others. An outage ends the attempts for its repository, because they would
// only wait for the same timeout. A rejection concerns one status, and holds up no other.
func (s *Sender) SendAll(ctx context.Context, all []CommitStatus) (outage, rejection error) {
	before, isDown := s.Sent, map[string]bool{}
	s.Sent = nil
	for _, c := range all {
		if isDown[c.Submodule] && before[c].IsZero() {
			continue
		}
		_, invalid := s.Open(c.Submodule) // only another commit can correct the address
		if err := s.send(ctx, c, before); invalid != nil || rest.IsRejection(err) {
			rejection = cmp.Or(rejection, err)
		} else if err != nil {
			isDown[c.Submodule], outage = true, errors.Join(outage, err)
		}
	}
	return outage, rejection
}

func (s *Sender) send(ctx context.Context, c CommitStatus, sent map[CommitStatus]time.Time) error {
	if sent[c].IsZero() {
		host, err := s.Open(c.Submodule)
		if err == nil {
			err = host.SetStatus(ctx, c.Commit, c.Status)
		}
		if err != nil {
			return err
		}
	}
	if s.Sent == nil {
		s.Sent = map[CommitStatus]time.Time{}
	}
	s.Sent[c] = time.Now()
	return nil
}
