package webui

import (
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"slices"
	"sync"
	"time"
)

const (
	// LinkTTL is long enough to copy a link from a remote terminal and to read the browser's certificate warning.
	LinkTTL = 5 * time.Minute

	// maxPerUser limits one user's links. At the limit, the oldest is dropped.
	maxPerUser = 16
	// maxTotal limits the links of all users.
	maxTotal = 4096
)

// ErrTooManyLinks means that the server holds as many links as it can.
var ErrTooManyLinks = errors.New("this server has issued too many sign-in links: try again later")

// Links keeps one server's sign-in links in memory. Only this server redeems them, so each works once even without a
// quorum. The zero value is ready to use. Safe for concurrent use.
type Links struct {
	mu     sync.Mutex
	grants []grant // the oldest first
}

// New returns a secret that Redeem accepts once, and the time when it expires. Like a session, the link also ends when
// the Sealer's secret changes. New never drops a valid link of another user, so nobody can cancel the links of others.
func (l *Links) New(s Sealer, user User) (secret string, expires time.Time, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.grants = slices.DeleteFunc(l.grants, grant.hasExpired)
	var sameUser []int
	for i, g := range l.grants {
		if g.user.Name == user.Name {
			sameUser = append(sameUser, i)
		}
	}
	if len(sameUser) >= maxPerUser {
		l.grants = slices.Delete(l.grants, sameUser[0], sameUser[0]+1)
	}
	if len(l.grants) >= maxTotal {
		return "", time.Time{}, ErrTooManyLinks
	}
	secret, expires = rand.Text(), expiryAfter(LinkTTL, user.Expires)
	l.grants = append(l.grants, grant{s.hashLink(secret), user, expires})
	return secret, expires, nil
}

// Redeem uses up a link, and returns its user.
func (l *Links) Redeem(s Sealer, secret string) (user User, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	hash := s.hashLink(secret)
	i := slices.IndexFunc(l.grants, func(g grant) bool { return g.hash == hash && !g.hasExpired() })
	if i < 0 {
		return user, false
	}
	user = l.grants[i].user
	l.grants = slices.Delete(l.grants, i, i+1)
	return user, true
}

func (s Sealer) hashLink(secret string) [sha256.Size]byte {
	return sha256.Sum256(slices.Concat(s.Secret(), []byte(secret)))
}

// grant is a link. Only the hash of its secret is kept, so the timing of a comparison reveals nothing.
type grant struct {
	hash    [sha256.Size]byte
	user    User
	expires time.Time
}

func (g grant) hasExpired() bool { return !time.Now().Before(g.expires) }
