package pki_test

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mainstay-cluster/mainstay/server/pki"
)

// copyOf returns the same CA on another server.
func copyOf(t *testing.T, a *pki.Authority) *pki.Authority {
	t.Helper()
	key, err := a.KeyPEM()
	if err != nil {
		t.Fatal(err)
	}
	b, err := pki.Install(t.TempDir(), a.CertPEM(), key, time.Now)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// adopt makes servers adopt the CA that a step of a rotation returns.
func adopt(t *testing.T, step func() (cert, key []byte, err error), servers ...*pki.Authority) {
	t.Helper()
	cert, key, err := step()
	if err != nil {
		t.Fatal(err)
	}
	for _, a := range servers {
		if adopted, err := a.Adopt(cert, key); err != nil || !adopted {
			t.Fatalf("adopted %t, %v", adopted, err)
		}
	}
}

func serverOf(a *pki.Authority) *pki.Renewing {
	return a.Renewing(pki.Identity{Name: "s", Group: pki.GroupServers, Hosts: []string{"127.0.0.1"}})
}

type clientTLS interface{ ToServers() *tls.Config }

// connect connects a client to a server and returns the client's name as the server saw it.
func connect(t *testing.T, server *pki.Renewing, client clientTLS) (string, error) {
	t.Helper()
	config := client.ToServers()
	config.ServerName = "127.0.0.1"
	return handshake(t, server.ServerTLS(), config)
}

// During a rotation, machines with the new CA and machines with only the former one accept each other.
func TestARotationCutsNobodyOff(t *testing.T) {
	first := open(t, t.TempDir())
	second := copyOf(t, first)
	away := hold(t, first, filepath.Join(t.TempDir(), "away"))
	adopt(t, first.Next, first) // but not the second server yet
	renewed := hold(t, first, filepath.Join(t.TempDir(), "renewed"))
	clients := func() map[string]clientTLS {
		return map[string]clientTLS{
			"a node that is away": away,
			"a renewed node":      renewed,
			"the first server":    serverOf(first),
			"the second server":   serverOf(second),
		}
	}
	allConnect := func(when string) {
		for name, server := range map[string]*pki.Authority{"first": first, "second": second} {
			for who, client := range clients() {
				if seen, err := connect(t, serverOf(server), client); err != nil || seen == "" {
					t.Errorf("%s, %s connects to the %s server: it saw %q, %v", when, who, name, seen, err)
				}
			}
		}
	}
	allConnect("one server has the new CA")
	adopt(t, first.Export, second)
	allConnect("both servers have the new CA")
	if !first.Signed(leaf(t, serverOf(second))) {
		t.Error("a server with the new CA presents a certificate of the former one")
	}
	renewed = hold(t, second, filepath.Join(t.TempDir(), "renewed by the other"))
	adopt(t, first.Last, first, second)
	if seen, err := connect(t, serverOf(first), renewed); err != nil || seen == "" {
		t.Errorf("after the rotation, a renewed node: the server saw %q, %v", seen, err)
	}
	if seen, err := connect(t, serverOf(first), away); err == nil || seen != "" {
		t.Errorf("after the rotation, a node that was away throughout: the server saw %q, %v", seen, err)
	}
}

func must(b []byte, err error) []byte {
	if err != nil {
		panic(err)
	}
	return b
}

func TestRotationIsKeptAndNeverGoesBack(t *testing.T) {
	dir := t.TempDir()
	a := open(t, dir)
	before, beforeKey, err := a.First()
	if err != nil {
		t.Fatal(err)
	}
	first := a.Pin()
	adopt(t, a.First, a)
	adopt(t, a.Next, a)
	if _, _, err := a.Next(); !errors.Is(err, pki.ErrRotating) {
		t.Errorf("a second rotation begins during the first: %v", err)
	}
	if adopted, err := a.Adopt(before, beforeKey); adopted || err != nil {
		t.Errorf("an older generation was adopted: %t, %v", adopted, err)
	}
	again := open(t, dir)
	if again.Mark() != a.Mark() || again.Former() == "" {
		t.Errorf("after a restart it is %q and was %q", again.Mark(), a.Mark())
	}
	adopt(t, again.Last, again)
	if _, _, err := again.Last(); !errors.Is(err, pki.ErrNotRotating) {
		t.Errorf("a rotation ends twice: %v", err)
	}
	last := open(t, dir)
	for pin, want := range map[string]bool{a.Pin(): true, first: true, open(t, t.TempDir()).Pin(): false} {
		if last.Knows(pin) != want {
			t.Errorf("it knows %s: %t, want %t", pin, !want, want)
		}
	}
	if last.Mark() != again.Mark() || last.Former() != "" {
		t.Errorf("after the rotation and a restart it is %q and was %q", last.Mark(), again.Mark())
	}
}

// A token from before the rotation is valid until the rotation ends. A token for the new CA is valid at once.
func TestTokensForBothCAsAreValidDuringARotation(t *testing.T) {
	a := open(t, t.TempDir())
	old := a.Pin()
	dial := func(pin string) error {
		listener, err := tls.Listen("tcp", "127.0.0.1:0", serverOf(a).ServerTLS())
		if err != nil {
			t.Fatal(err)
		}
		defer listener.Close()
		go func() {
			if conn, err := listener.Accept(); err == nil {
				_ = conn.(*tls.Conn).Handshake() // only the client's result matters
				conn.Close()
			}
		}()
		conn, err := pki.DialPinned(pin)(t.Context(), "tcp", listener.Addr().String())
		if err == nil {
			conn.Close()
		}
		return err
	}
	adopt(t, a.Next, a)
	for name, pin := range map[string]string{"former": old, "new": a.Pin()} {
		if err := dial(pin); err != nil {
			t.Errorf("during the rotation, a token for the %s CA: %v", name, err)
		}
	}
	adopt(t, a.Last, a)
	if err := dial(old); !errors.Is(err, pki.ErrPin) {
		t.Errorf("after the rotation, a token for the former CA: %v", err)
	}
	if err := dial(a.Pin()); err != nil {
		t.Errorf("after the rotation, a token for the new CA: %v", err)
	}
}

// A node renews its certificate as soon as a server announces a new CA, weeks ahead of schedule, and then confirms the
// new CA.
func TestHeldCertificateFollowsARotation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		a := open(t, dir)
		held := hold(t, a, filepath.Join(dir, "identity"))
		var mu sync.Mutex
		var confirmed []string
		issuer := pki.Issuer{
			Sign: func(_ context.Context, request []byte) ([]byte, []byte, error) {
				cert, err := a.Sign(request, node)
				return cert, a.TrustPEM(), err
			},
			Confirm: func(_ context.Context, mark string) error {
				mu.Lock()
				defer mu.Unlock()
				if confirmed = append(confirmed, mark); len(confirmed) == 1 {
					return errors.New("no leader")
				}
				return nil
			},
		}
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error)
		go func() { done <- held.Renew(ctx, issuer, slog.New(slog.DiscardHandler)) }()
		tell := func() { // polls repeat the same mark
			for range 3 {
				held.Told(a.Mark())
				time.Sleep(time.Minute)
				synctest.Wait()
			}
		}
		tell()
		want := []string{a.Mark(), a.Mark()} // the first attempt failed
		for _, step := range []func() (cert, key []byte, err error){a.Next, a.Last} {
			adopt(t, step, a)
			tell()
			want = append(want, a.Mark())
			if held.Mark() != a.Mark() || !held.Trusts(a.Pin()) {
				t.Errorf("the node has CA %q, the servers have %q", held.Mark(), a.Mark())
			}
		}
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
		mu.Lock()
		defer mu.Unlock()
		if !slices.Equal(confirmed, want) {
			t.Errorf("confirmed %v, want %v", confirmed, want)
		}
		if again, err := pki.OpenHeld(filepath.Join(dir, "identity")); err != nil || again.Mark() != a.Mark() {
			t.Errorf("after a restart: %v", err)
		}
	})
}

// Early versions kept the CA in ca.crt and ca.key.
func TestCAInTwoFilesIsMovedToOne(t *testing.T) {
	dir := t.TempDir()
	a := open(t, t.TempDir())
	for name, content := range map[string][]byte{"ca.crt": a.CertPEM(), "ca.key": must(a.KeyPEM())} {
		if err := os.WriteFile(filepath.Join(dir, name), content, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for range 2 {
		if got := open(t, dir); got.Pin() != a.Pin() {
			t.Errorf("the CA is %s, want %s", got.Pin(), a.Pin())
		}
	}
	if err := os.WriteFile(filepath.Join(dir, "ca.crt"), a.CertPEM(), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Remove(filepath.Join(dir, "authority.pem")); err != nil {
		t.Fatal(err)
	}
	if _, err := pki.Open(dir, time.Now); err == nil {
		t.Error("a CA without its key was replaced by a new one")
	}
}

func TestRotationsEndConnectionsOfTheFormerCA(t *testing.T) {
	a := open(t, t.TempDir())
	verified := func() *tls.ConnectionState {
		near, far := net.Pipe()
		defer near.Close()
		got := make(chan *tls.ConnectionState, 1)
		go func() {
			conn := tls.Server(far, serverOf(a).ServerTLS())
			_ = conn.Handshake() // its outcome shows in the state
			state := conn.ConnectionState()
			got <- &state
		}()
		config := a.Renewing(node).ToServers()
		config.ServerName = "127.0.0.1"
		conn := tls.Client(near, config)
		if err := conn.Handshake(); err != nil {
			t.Fatal(err)
		}
		go func() { _, _ = io.Copy(io.Discard, conn) }() // the server still sends session tickets
		return <-got
	}
	old, self := verified().VerifiedChains[0], serverOf(a)
	now := time.Now()
	adopt(t, a.Next, a)
	during := verified().VerifiedChains[0]
	if got := self.Worth(old, now); got != pki.WorthRenewing {
		t.Errorf("during the rotation, an old connection is worth %v", got)
	}
	if got := self.Worth(during, now); got != pki.WorthAll {
		t.Errorf("during the rotation, a new connection is worth %v", got)
	}
	adopt(t, a.Last, a)
	if got := self.Worth(old, now); got != pki.WorthNothing {
		t.Errorf("after the rotation, an old connection is worth %v", got)
	}
	if got := self.Worth(during, now); got != pki.WorthAll {
		t.Errorf("after the rotation, a new connection is worth %v", got)
	}
}

// A new server records its CA in the store, and adopts it from there a moment later.
func TestARotationMayBeginBeforeTheFirstGenerationIsAdopted(t *testing.T) {
	a := open(t, t.TempDir())
	cert, key, err := a.Next()
	adopt(t, a.First, a)
	adopt(t, func() ([]byte, []byte, error) { return cert, key, err }, a)
	adopt(t, a.Last, a)
}
