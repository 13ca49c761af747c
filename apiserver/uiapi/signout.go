package uiapi

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/apiserver/forward"
	"github.com/mainstay-cluster/mainstay/apiserver/respond"
	"github.com/mainstay-cluster/mainstay/apiserver/webui"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

const (
	// maxEndedSessions limits one user's SignOut. Beyond it, their oldest sessions end too.
	maxEndedSessions = 32
	// maxSignOuts limits the users who have one, since a public identity provider has any number of users.
	maxSignOuts = 4096
)

// signOutRequest asks the leader to end a session.
type signOutRequest struct {
	User    string              `json:"user"`
	Session object.EndedSession `json:"session"`
}

// signOut ends the request's session, if it has one. Even if the cluster cannot record that, the browser
// forgets the session, and this server rejects it.
func (h *Handler) signOut(w http.ResponseWriter, r *http.Request) error {
	if session, ok := h.Sealer.Session(r); ok && !isSignOutStored(h.Store.View(), session) {
		webui.DeleteCookie(w, r)
		h.auditSession(r, session, "sign-out")
		ended := object.EndedSession{ID: session.ID, Started: metav1.NewTime(session.Started)}
		req := signOutRequest{session.Name, ended}
		// Users often close the tab right after they sign out.
		if err := h.recordSignOut(context.WithoutCancel(r.Context()), req); err != nil {
			h.unrecorded.add(req, time.Now())
			return respond.Unavailable("the cluster could not record it: " + err.Error())
		}
	}
	w.WriteHeader(http.StatusNoContent)
	return nil
}

// recordSignOut stores a sign-out, whichever server is the leader, and waits until this server has it.
func (h *Handler) recordSignOut(ctx context.Context, req signOutRequest) error {
	ctx, cancel := context.WithTimeout(ctx, forward.Timeout)
	defer cancel()
	leader, err := h.Forwarder.LeaderAddress(ctx)
	if err != nil {
		return err
	}
	var version state.Version
	if leader == "" {
		version, err = h.storeSignOut(ctx, req)
	} else {
		err = h.callServer(ctx, leader, signOutPath, req, &version)
	}
	if err == nil {
		_, err = h.Store.Wait(ctx, version)
	}
	return err
}

// storeSignOut is recordSignOut on the leader.
func (h *Handler) storeSignOut(ctx context.Context, req signOutRequest) (state.Version, error) {
	if err := h.Store.WaitForLeadership(ctx); err != nil {
		return 0, err
	}
	key, now := signOutKey(req.User), time.Now()
	return h.Store.Update(ctx, func(tx *state.Txn) error {
		if tables.Level(tx) < object.HealthLevel {
			return fmt.Errorf("that needs storage format level %d: upgrade all servers", object.HealthLevel)
		}
		if _, ok := state.Get[*object.SignOut](tx, key); !ok && state.Len[*object.SignOut](tx) >= maxSignOuts {
			return errors.New("too many users have signed out recently")
		}
		state.Put(tx, key, func(s *object.SignOut) { endSession(&s.Spec, req.Session, now) })
		return nil
	})
}

// endSession adds a session to spec, and drops those that have expired.
func endSession(spec *object.SignOutSpec, session object.EndedSession, now time.Time) {
	const clockSkew = time.Hour // other servers may accept a session for longer than this one
	all := slices.DeleteFunc(spec.Sessions, func(s object.EndedSession) bool {
		return s.ID == session.ID || now.Sub(s.Started.Time) > webui.SessionTTL+clockSkew
	})
	all = append(all, session)
	slices.SortStableFunc(all, func(a, b object.EndedSession) int { return a.Started.Compare(b.Started.Time) })
	if len(all) > maxEndedSessions {
		if all[0].Started.After(spec.StartedUntil.Time) {
			spec.StartedUntil = all[0].Started
		}
		all = all[1:]
	}
	spec.Sessions = all
	spec.Expires = metav1.NewTime(all[len(all)-1].Started.Add(webui.SessionTTL))
}

func hasEnded(spec object.SignOutSpec, session webui.Session) bool {
	return !session.Started.After(spec.StartedUntil.Time) ||
		slices.ContainsFunc(spec.Sessions, func(s object.EndedSession) bool { return s.ID == session.ID })
}

func isSignOutStored(view state.Reader, session webui.Session) bool {
	stored, ok := state.Get[*object.SignOut](view, signOutKey(session.Name))
	return ok && hasEnded(stored.Spec, session)
}

func (h *Handler) hasSignedOut(view state.Reader, session webui.Session) bool {
	return isSignOutStored(view, session) || h.unrecorded.has(session)
}

// localSignOuts holds the sign-outs that the cluster could not record. The zero value is ready to use.
type localSignOuts struct {
	mu     sync.Mutex
	byUser map[string]object.SignOutSpec
}

func (l *localSignOuts) add(req signOutRequest, now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.byUser == nil {
		l.byUser = map[string]object.SignOutSpec{}
	}
	maps.DeleteFunc(l.byUser, func(_ string, spec object.SignOutSpec) bool { return now.After(spec.Expires.Time) })
	if spec, ok := l.byUser[req.User]; ok || len(l.byUser) < maxSignOuts {
		endSession(&spec, req.Session, now)
		l.byUser[req.User] = spec
	}
}

func (l *localSignOuts) has(session webui.Session) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return hasEnded(l.byUser[session.Name], session)
}

func signOutKey(user string) state.Key { return state.Key{Name: userHash(user)} }

// userHash returns a valid name of an object for any user.
func userHash(user string) string {
	sum := sha256.Sum256([]byte(user))
	return hex.EncodeToString(sum[:16])
}
