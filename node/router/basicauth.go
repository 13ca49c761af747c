package router

import (
	"bytes"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha1"
	"crypto/sha256"
	"encoding/base64"
	"net/http"
	"regexp"
	"runtime"
	"strconv"
	"strings"
	"sync"

	"github.com/tg123/go-htpasswd"

	"github.com/mainstay-cluster/mainstay/internal/ingress"
)

// maxVerified bounds the cache of verified passwords.
const maxVerified = 10_000

// basicAuthUsers are the names and passwords that a route accepts.
type basicAuthUsers struct {
	file *htpasswd.File // nil: no user is accepted
	key  []byte         // HMAC key for the hashes in verified

	mu sync.RWMutex
	// verified caches hashes of valid user names and passwords. Checking a password is slow by design, and browsers
	// send the password with every request.
	verified map[[sha256.Size]byte]bool // guarded by mu
}

// passwordCheckSlots limits concurrent password checks, so that a guessing attack cannot occupy all CPUs.
var passwordCheckSlots = make(chan struct{}, max(1, runtime.GOMAXPROCS(0)/2))

// passwordFormats lists the accepted password formats: the hashes of htpasswd and crypt(3), but not plain text.
var passwordFormats = []htpasswd.PasswdParser{
	htpasswd.AcceptMd5, htpasswd.AcceptSha, htpasswd.AcceptBcrypt, htpasswd.AcceptSsha, htpasswd.AcceptCryptSha,
}

// newBasicAuthUsers reads users from the data of the Secret that auth names.
func newBasicAuthUsers(auth *ingress.BasicAuth, data map[string][]byte) *basicAuthUsers {
	lines := data["auth"]
	if auth.Map {
		lines = nil
		for name, hash := range data {
			lines = append(lines, name+":"+strings.TrimSpace(string(hash))+"\n"...)
		}
	}
	if auth.AnyKey {
		lines = htpasswdOfTraefik(data)
	}
	u := &basicAuthUsers{key: make([]byte, sha256.Size), verified: map[[sha256.Size]byte]bool{}}
	_, _ = rand.Read(u.key) // never fails
	// Malformed lines are skipped silently, because the error messages would quote them.
	if file, err := htpasswd.NewFromReader(bytes.NewReader(lines), passwordFormats, nil); err == nil {
		u.file = file
	}
	return u
}

// commaAfterHash separates users in Traefik's labels. The loader cannot split a list that is encrypted.
var commaAfterHash = regexp.MustCompile(`(:[^,\n]*), *`)

// htpasswdOfTraefik returns the users in a Secret with ingress.BasicAuth.AnyKey, or none if it has another form.
func htpasswdOfTraefik(data map[string][]byte) []byte {
	if name, password := data["username"], data["password"]; len(name) > 0 && len(password) > 0 {
		sum := sha1.Sum(password) // only to fit the format: the plain password is in memory, too
		return []byte(string(name) + ":{SHA}" + base64.StdEncoding.EncodeToString(sum[:]))
	}
	for _, lines := range data {
		if len(data) == 1 {
			return commaAfterHash.ReplaceAll(lines, []byte("$1\n"))
		}
	}
	return nil
}

// authenticate reports whether a request carries a valid name and password.
func (u *basicAuthUsers) authenticate(in *http.Request) bool {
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
	case passwordCheckSlots <- struct{}{}:
		defer func() { <-passwordCheckSlots }()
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
