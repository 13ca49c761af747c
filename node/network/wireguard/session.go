package wireguard

import (
	"net/netip"
	"time"

	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"
)

const (
	// keepalive is shorter than the time for which NAT routers remember a flow.
	keepalive      = 25 * time.Second
	keepaliveBytes = 32
	// maxHandshakeAge exceeds that of any working session: it expires after 180 s, and a keepalive then renews it.
	maxHandshakeAge = 4 * time.Minute
	// replyTimeout is how long a peer may leave data unanswered. It replies within 10 s. Servers mark a dead node after
	// 20 s, so nobody else needs to report that one.
	replyTimeout = 25 * time.Second
	// attemptTime is how long one endpoint is tried. WireGuard repeats a handshake after a little more than 5 s.
	attemptTime = 6 * time.Second
	// handshakeTimeout allows for one lost handshake, or one wrong endpoint.
	handshakeTimeout = 2 * attemptTime
)

// session is what the node has observed of its direct tunnel to one peer.
type session struct {
	key          wgtypes.Key
	received     int64 // bytes, at the last observation
	sent         int64
	waitingSince time.Time // when unanswered data was first seen; zero if there is none
	works        bool
	isDead       bool // it has left data unanswered for replyTimeout
	failingSince time.Time
	lastDown     time.Time // when the peer was last seen to be down

	attempts    int // how many endpoints have been tried since it last worked
	lastAttempt time.Time
}

// observe updates the session. state is zero if the device does not have the peer yet.
func (s *session) observe(p peer, state wgtypes.Peer, now time.Time) {
	if s.key != p.key {
		*s = session{key: p.key, failingSince: now}
	}
	switch {
	case state.ReceiveBytes != s.received:
		s.waitingSince = time.Time{}
	case state.TransmitBytes-s.sent > keepaliveBytes && s.waitingSince.IsZero():
		s.waitingSince = now
	}
	s.received, s.sent = state.ReceiveBytes, state.TransmitBytes
	s.isDead = !s.waitingSince.IsZero() && now.Sub(s.waitingSince) >= replyTimeout
	s.works = now.Sub(state.LastHandshakeTime) < maxHandshakeAge && !s.isDead
	if s.works {
		s.attempts = 0
		s.failingSince = now
	}
	if p.Down {
		s.lastDown = now
	}
}

// isOverdue reports whether the peer has had enough time for a handshake. s is nil before the first attempt.
func (s *session) isOverdue(now time.Time) bool {
	return s != nil && now.Sub(s.failingSince) >= handshakeTimeout
}

// hasFailed is like isOverdue, but counts only the time since the peer is up.
func (s *session) hasFailed(now time.Time) bool {
	return s.isOverdue(now) && now.Sub(s.lastDown) >= handshakeTimeout
}

// nextEndpoint returns the endpoint to try now, or zero to keep the present one. One that works is never replaced,
// since WireGuard has learned it from the peer's packets.
func (s *session) nextEndpoint(candidates []netip.AddrPort, now time.Time) netip.AddrPort {
	if s.works || len(candidates) == 0 || now.Sub(s.lastAttempt) < attemptTime {
		return netip.AddrPort{}
	}
	endpoint := candidates[s.attempts%len(candidates)]
	s.attempts++
	s.lastAttempt = now
	return endpoint
}
