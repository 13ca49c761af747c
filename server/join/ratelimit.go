package join

import (
	"maps"
	"net/netip"
	"sync"
	"time"

	"golang.org/x/time/rate"
)

// Rate limits for join attempts. Attempts are rare, and each costs a signature. Guessing a token is hopeless, so the
// limits only protect the CPU and the log. If a whole rack starts together, clients retry and get through within
// seconds. Each address has its own limit, so that an attacker cannot use up other clients' attempts.
const (
	attemptsPerSecond = 10 // limit per address
	attemptsBurst     = 30
	globalLimitFactor = 10 // the overall limits are this multiple of the limits per address
	// maxTrackedAddresses bounds the memory: an address takes about 100 bytes.
	maxTrackedAddresses = 4096
	// ipv6PrefixLen is the prefix length by which IPv6 clients are grouped: a client can choose any address within it.
	ipv6PrefixLen = 64
)

// rateLimiter limits the rate of attempts to join. It is safe for concurrent use.
type rateLimiter struct {
	mu        sync.Mutex
	global    *rate.Limiter
	byAddress map[netip.Prefix]*rate.Limiter // guarded by mu
}

func newRateLimiter() *rateLimiter {
	return &rateLimiter{
		global:    rate.NewLimiter(globalLimitFactor*attemptsPerSecond, globalLimitFactor*attemptsBurst),
		byAddress: map[netip.Prefix]*rate.Limiter{},
	}
}

// allow counts an attempt and reports whether it may continue.
func (l *rateLimiter) allow(from netip.Addr, now time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	bits := from.BitLen()
	if from.Is6() && !from.Is4In6() {
		bits = ipv6PrefixLen
	}
	prefix, _ := from.Prefix(bits) // the zero Prefix if there is no address
	limiter := l.byAddress[prefix]
	if limiter == nil {
		if len(l.byAddress) >= maxTrackedAddresses {
			l.evictIdle(now)
		}
		limiter = rate.NewLimiter(attemptsPerSecond, attemptsBurst)
		l.byAddress[prefix] = limiter
	}
	return limiter.AllowN(now, 1) && l.global.AllowN(now, 1)
}

// evictIdle makes room by removing idle addresses. If none is idle, it removes all addresses.
func (l *rateLimiter) evictIdle(now time.Time) {
	isIdle := func(_ netip.Prefix, limiter *rate.Limiter) bool { return limiter.TokensAt(now) >= attemptsBurst }
	maps.DeleteFunc(l.byAddress, isIdle)
	if len(l.byAddress) >= maxTrackedAddresses {
		clear(l.byAddress)
	}
}
