package webpage

import (
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"
)

const (
	// LinkLife is long enough to copy a link from a remote terminal and to read the browser's certificate warning.
	LinkLife = 5 * time.Minute
	// SessionLife is a working day.
	SessionLife = 8 * time.Hour
	// KeyHeader carries the second half of a session's secret. Browsers send a cookie to every port of a host, so an
	// application on the same machine would receive it. The page keeps this half in storage that is tied to the port.
	KeyHeader = "Mainstay-Page-Key"

	// maxPerPerson limits one person's links, and also their sessions. A new one replaces the oldest.
	maxPerPerson = 16
	// maxInAll limits the links of all people, and also their sessions.
	maxInAll = 4096
)

var (
	// ErrFull means that the server holds as many links or sessions as it can.
	ErrFull = errors.New("too many people are signed in to this server: try again later, or use another server")
	// ErrNoLink means that a link was used before, has expired, or is from another server.
	ErrNoLink = errors.New("this link has been used or has expired, or was made by another server")
)

// Holder is the person whom a link or a session stands for.
type Holder[T any] struct {
	Name     string
	Identity T
	Expires  time.Time // zero means never
}

// Sessions keeps one server's links and sessions in memory. The zero value is ready to use. Safe for concurrent use.
type Sessions[T any] struct {
	mu       sync.Mutex
	links    grants[T]
	sessions grants[T]
}

// NewLink returns a secret that can be exchanged for a session once, and the time when it expires.
func (s *Sessions[T]) NewLink(holder Holder[T]) (secret string, expires time.Time, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	secret, expires = rand.Text(), within(LinkLife, holder.Expires)
	return secret, expires, s.links.add(grant[T]{sha256.Sum256([]byte(secret)), holder, expires})
}

// SignIn uses up a link, and sets the cookie and the KeyHeader of a new session. The client must send both back.
func (s *Sessions[T]) SignIn(w http.ResponseWriter, r *http.Request, link string) (holder Holder[T], err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	i := s.links.find(link)
	if i < 0 {
		return holder, ErrNoLink
	}
	holder = s.links[i].holder
	s.links = slices.Delete(s.links, i, i+1)
	holder.Expires = within(SessionLife, holder.Expires)
	value, key := rand.Text(), rand.Text()
	if err := s.sessions.add(grant[T]{sha256.Sum256([]byte(value + "." + key)), holder, holder.Expires}); err != nil {
		return holder, err
	}
	http.SetCookie(w, cookie(r, value, int(time.Until(holder.Expires).Seconds())+1))
	w.Header().Set(KeyHeader, key)
	return holder, nil
}

// Holder returns the person who is signed in. Their Expires is the end of the session.
func (s *Sessions[T]) Holder(r *http.Request) (holder Holder[T], ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	i := s.sessions.find(secretOf(r))
	if i < 0 {
		return holder, false
	}
	return s.sessions[i].holder, true
}

// SignOut ends the request's session, if it has one.
func (s *Sessions[T]) SignOut(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if i := s.sessions.find(secretOf(r)); i >= 0 {
		s.sessions = slices.Delete(s.sessions, i, i+1)
		http.SetCookie(w, cookie(r, "", -1))
	}
}

// within returns the time after life from now, or limit if that is earlier. A zero limit is ignored.
func within(life time.Duration, limit time.Time) time.Time {
	end := time.Now().Add(life)
	if !limit.IsZero() && limit.Before(end) {
		return limit
	}
	return end
}

func secretOf(r *http.Request) string {
	c, err := r.Cookie(cookieName(r))
	if err != nil {
		return ""
	}
	return c.Value + "." + r.Header.Get(KeyHeader)
}

// cookieName includes the port, so that the sessions of two servers on one machine do not replace each other.
func cookieName(r *http.Request) string {
	_, port, _ := net.SplitHostPort(r.Host) // "" for the default port
	return "__Secure-mainstay" + port
}

func cookie(r *http.Request, value string, seconds int) *http.Cookie {
	return &http.Cookie{
		Name:     cookieName(r),
		Value:    value,
		Path:     Prefix,
		MaxAge:   seconds,
		Secure:   true,
		HttpOnly: true,
		SameSite: http.SameSiteStrictMode,
	}
}

// grant is a link or a session. Only the hash of its secret is kept, so the time of a comparison reveals nothing.
type grant[T any] struct {
	hash    [sha256.Size]byte
	holder  Holder[T]
	expires time.Time
}

// grants are ordered by age, the oldest first.
type grants[T any] []grant[T]

// find returns the index of the valid grant with this secret, or -1.
func (all grants[T]) find(secret string) int {
	hash := sha256.Sum256([]byte(secret))
	return slices.IndexFunc(all, func(g grant[T]) bool { return g.hash == hash && time.Now().Before(g.expires) })
}

// add never drops a valid grant of another person, so nobody can sign others out.
func (all *grants[T]) add(added grant[T]) error {
	now := time.Now()
	*all = slices.DeleteFunc(*all, func(g grant[T]) bool { return !now.Before(g.expires) })
	var own []int
	for i, g := range *all {
		if g.holder.Name == added.holder.Name {
			own = append(own, i)
		}
	}
	if len(own) >= maxPerPerson {
		*all = slices.Delete(*all, own[0], own[0]+1)
	}
	if len(*all) >= maxInAll {
		return ErrFull
	}
	*all = append(*all, added)
	return nil
}
