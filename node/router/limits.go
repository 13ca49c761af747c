package router

import (
	"bytes"
	"cmp"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"net/http"
	"net/netip"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/tg123/go-htpasswd"

	"github.com/mainstay-cluster/mainstay/ingress"
)

// admit checks a request against the limits of its route. If it refuses the request, it responds and returns false.
func (x *exchange) admit() bool {
	limits := &x.route.Limits
	contains := func(p netip.Prefix) bool { return p.Contains(x.client) }
	if len(limits.Sources) > 0 && !slices.ContainsFunc(limits.Sources, contains) {
		x.answer(http.StatusForbidden)
		return false
	}
	if limits.BasicAuth != nil && !x.route.users.authenticate(x.in) {
		realm := cmp.Or(limits.BasicAuth.Realm, "Authentication Required")
		x.Header().Set("WWW-Authenticate", "Basic realm="+strconv.Quote(realm)+`, charset="UTF-8"`)
		x.answer(http.StatusUnauthorized)
		return false
	}
	if limits.Body > 0 && x.in.ContentLength > limits.Body {
		x.Header().Set("Connection", "close") // rather than read all of the body
		x.answer(http.StatusRequestEntityTooLarge)
		return false
	}
	if x.in.ContentLength != 0 {
		x.in.Body = x.receive(x.in.Body)
	}
	return true
}

// maxVerified bounds the cache of verified passwords.
const maxVerified = 10_000

// users are the names and passwords that a route accepts.
type users struct {
	file *htpasswd.File // nil: nobody
	key  []byte         // HMAC key for the hashes in verified

	mu sync.RWMutex
	// verified caches hashes of valid names and passwords. Checking a password is slow by design, and browsers send it
	// with every request.
	verified map[[sha256.Size]byte]bool // guarded by mu
}

// checks limits concurrent password checks, so that a guessing attack cannot occupy all processors.
var checks = make(chan struct{}, max(1, runtime.GOMAXPROCS(0)/2))

// hashes lists the accepted password formats: the hashes of htpasswd and crypt(3), but not plain text.
var hashes = []htpasswd.PasswdParser{
	htpasswd.AcceptMd5, htpasswd.AcceptSha, htpasswd.AcceptBcrypt, htpasswd.AcceptSsha, htpasswd.AcceptCryptSha,
}

// newUsers reads users from the data of the Secret that auth names.
func newUsers(auth *ingress.BasicAuth, data map[string][]byte) *users {
	lines := data["auth"]
	if auth.Map {
		lines = nil
		for name, hash := range data {
			lines = append(lines, name+":"+strings.TrimSpace(string(hash))+"\n"...)
		}
	}
	u := &users{key: make([]byte, sha256.Size), verified: map[[sha256.Size]byte]bool{}}
	_, _ = rand.Read(u.key) // never fails
	// Malformed lines are skipped silently, because the error messages would quote them.
	if file, err := htpasswd.NewFromReader(bytes.NewReader(lines), hashes, nil); err == nil {
		u.file = file
	}
	return u
}

// authenticate reports whether a request carries a valid name and password.
func (u *users) authenticate(in *http.Request) bool {
	name, password, ok := in.BasicAuth()
	if !ok || u.file == nil {
		return false
	}
	sum := hmac.New(sha256.New, u.key)
	sum.Write([]byte(strconv.Itoa(len(name)) + ":" + name + password))
	hash := [sha256.Size]byte(sum.Sum(nil))
	u.mu.RLock()
	known := u.verified[hash]
	u.mu.RUnlock()
	if known {
		return true
	}
	select {
	case checks <- struct{}{}:
		defer func() { <-checks }()
	case <-in.Context().Done():
		return false
	}
	if !u.file.Match(name, password) {
		return false
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	if len(u.verified) >= maxVerified {
		clear(u.verified)
	}
	u.verified[hash] = true
	return true
}
