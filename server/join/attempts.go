package join

import (
	"net/netip"
	"sync"
	"time"

	"golang.org/x/time/rate"
)

// Rate limits for join attempts. Attempts are rare, and each costs a signature. Guessing a token is hopeless, so the
// limits only protect the CPU and the log. If a whole rack starts at once, clients retry and get through within
// seconds. Each address has its own limit, so that an attacker cannot use up other clients' attempts.
const (
	attemptsPerSecond = 10 // from one address
	attemptsAtOnce    = 30
	attemptsOfAll     = 10 // the overall limits are this multiple of the limits per address
	// addressesKnown bounds the memory: an address takes about 100 bytes.
	addressesKnown = 4096
	// hostBits6 is the prefix length by which IPv6 clients are grouped: a client can choose any address within it.
	hostBits6 = 64
)

// attempts limits the rate of attempts to join. It is safe for concurrent use.
type attempts struct {
	mu   sync.Mutex
	all  *rate.Limiter
	from map[netip.Prefix]*rate.Limiter // guarded by mu
}

func newAttempts() *attempts {
	return &attempts{
		all:  rate.NewLimiter(attemptsOfAll*attemptsPerSecond, attemptsOfAll*attemptsAtOnce),
		from: map[netip.Prefix]*rate.Limiter{},
	}
}

// allow counts an attempt and reports whether it may go on.
func (a *attempts) allow(from netip.Addr, now time.Time) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	bits := from.BitLen()
	if from.Is6() && !from.Is4In6() {
		bits = hostBits6
	}
	at, _ := from.Prefix(bits) // the zero Prefix if there is no address
	own := a.from[at]
	if own == nil {
		if len(a.from) >= addressesKnown {
			a.forget(now)
		}
		own = rate.NewLimiter(attemptsPerSecond, attemptsAtOnce)
		a.from[at] = own
	}
	return own.AllowN(now, 1) && a.all.AllowN(now, 1)
}

// forget makes room by removing idle addresses. If none is idle, it removes all addresses.
func (a *attempts) forget(now time.Time) {
	for at, own := range a.from {
		if own.TokensAt(now) >= attemptsAtOnce {
			delete(a.from, at)
		}
	}
	if len(a.from) >= addressesKnown {
		clear(a.from)
	}
}
