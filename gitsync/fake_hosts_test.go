package gitsync_test

import (
	"bytes"
	"crypto/ed25519"
	"crypto/rand"
	"encoding/pem"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/cgi"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"golang.org/x/crypto/ssh"
	"golang.org/x/crypto/ssh/knownhosts"

	"github.com/mainstay-cluster/mainstay/test/testport"
)

// httpHost serves a bare repository by http, as a Git host does.
type httpHost struct {
	*httptest.Server
	lookUps atomic.Int64 // requests for one ref
	fetches atomic.Int64 // requests for commits
	others  atomic.Int64 // other requests: ref advertisements
	sent    atomic.Int64 // bytes in all responses

	mu     sync.Mutex
	token  string                                        // the password it asks for; "" accepts any
	before func(http.ResponseWriter, *http.Request) bool // called first; returns true if it has sent the response
}

func serveHTTP(t testing.TB, bare repo) *httpHost {
	t.Helper()
	execPath, err := exec.Command("git", "--exec-path").Output()
	must(t, err)
	backend := &cgi.Handler{
		Stderr: io.Discard,
		Path:   filepath.Join(strings.TrimSpace(string(execPath)), "git-http-backend"),
		Env:    []string{"GIT_PROJECT_ROOT=" + filepath.Dir(bare.dir), "GIT_HTTP_EXPORT_ALL=1"},
	}
	h := &httpHost{}
	h.Server = testport.NewServer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w = &countingResponseWriter{w, &h.sent}
		switch {
		case bodyContains(r, "command=ls-refs"):
			h.lookUps.Add(1)
		case isFetch(r):
			h.fetches.Add(1)
		default:
			h.others.Add(1)
		}
		h.mu.Lock()
		token, before := h.token, h.before
		h.mu.Unlock()
		if _, password, _ := r.BasicAuth(); token != "" && password != token {
			w.Header().Set("WWW-Authenticate", "Basic")
			http.Error(w, "who are you", http.StatusUnauthorized)
			return
		}
		if before == nil || !before(w, r) {
			backend.ServeHTTP(w, r)
		}
	}))
	return h
}

// bodyContains reports whether the body of a request holds these words.
func bodyContains(r *http.Request, words string) bool {
	body, err := io.ReadAll(r.Body)
	r.Body = io.NopCloser(bytes.NewReader(body))
	return err == nil && bytes.Contains(body, []byte(words))
}

func isFetch(r *http.Request) bool { return bodyContains(r, "want ") }

// countingResponseWriter counts the bytes of a response.
type countingResponseWriter struct {
	http.ResponseWriter
	sent *atomic.Int64
}

func (c *countingResponseWriter) Write(b []byte) (int, error) {
	n, err := c.ResponseWriter.Write(b)
	c.sent.Add(int64(n))
	return n, err
}

// set changes the password that the host asks for, and the function that may respond instead of it.
func (h *httpHost) set(token string, before func(http.ResponseWriter, *http.Request) bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.token, h.before = token, before
}

// url returns the URL of the repository, with userinfo unless that is "".
func (h *httpHost) url(bare repo, userinfo string) string {
	if userinfo != "" {
		userinfo += "@"
	}
	return strings.Replace(h.URL, "://", "://"+userinfo, 1) + "/" + filepath.Base(bare.dir)
}

// newBareAndClone creates a bare repository with a worktree that pushes into it.
func newBareAndClone(t testing.TB) (bare, work repo) {
	t.Helper()
	bare, work = newRepo(t, "--bare"), newRepo(t)
	work.git("remote", "add", "origin", bare.dir)
	return bare, work
}

func (r repo) push(args ...string) {
	r.t.Helper()
	r.git(append([]string{"push", "-q", "origin"}, args...)...)
}

// sshHost runs git-upload-pack for clients that have the key.
type sshHost struct {
	addr       string
	knownHosts string       // a file with the host's key
	clientKey  string       // a file with the private key that the host accepts
	hang       atomic.Bool  // it accepts connections and never responds
	old        bool         // it does not know version 2 of the protocol
	sent       atomic.Int64 // bytes in all responses
	sessions   sync.WaitGroup
}

func newKey(t testing.TB) (ssh.Signer, []byte) {
	t.Helper()
	_, private, err := ed25519.GenerateKey(rand.Reader)
	must(t, err)
	signer, err := ssh.NewSignerFromKey(private)
	must(t, err)
	block, err := ssh.MarshalPrivateKey(private, "")
	must(t, err)
	return signer, pem.EncodeToMemory(block)
}

func serveSSH(t testing.TB) *sshHost {
	t.Helper()
	hostKey, _ := newKey(t)
	userKey, private := newKey(t)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	h := &sshHost{addr: listener.Addr().String(), clientKey: filepath.Join(t.TempDir(), "key")}
	must(t, os.WriteFile(h.clientKey, private, 0o600))
	h.knownHosts = writeKnownHosts(t, h.addr, hostKey.PublicKey())
	config := &ssh.ServerConfig{
		PublicKeyCallback: func(_ ssh.ConnMetadata, key ssh.PublicKey) (*ssh.Permissions, error) {
			if string(key.Marshal()) != string(userKey.PublicKey().Marshal()) {
				return nil, fmt.Errorf("unknown key")
			}
			return nil, nil
		},
	}
	config.AddHostKey(hostKey)
	h.sessions.Go(func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			h.sessions.Go(func() { h.serve(conn, config) })
		}
	})
	t.Cleanup(func() {
		listener.Close()
		h.sessions.Wait()
	})
	return h
}

// writeKnownHosts writes a known_hosts file with one key, and returns its name.
func writeKnownHosts(t testing.TB, addr string, key ssh.PublicKey) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "known_hosts")
	must(t, os.WriteFile(file, []byte(knownhosts.Line([]string{knownhosts.Normalize(addr)}, key)+"\n"), 0o600))
	return file
}

func (h *sshHost) serve(conn net.Conn, config *ssh.ServerConfig) {
	defer conn.Close()
	if h.hang.Load() {
		_, _ = io.Copy(io.Discard, conn) // until the client gives up
		return
	}
	server, channels, requests, err := ssh.NewServerConn(conn, config)
	if err != nil {
		return
	}
	defer server.Close()
	go ssh.DiscardRequests(requests)
	for open := range channels {
		channel, requests, err := open.Accept()
		if err != nil {
			return
		}
		protocol := ""
		for request := range requests {
			if request.Type == "env" && strings.Contains(string(request.Payload), "version=2") && !h.old {
				protocol = "version=2"
				_ = request.Reply(true, nil)
				continue
			}
			if request.Type != "exec" {
				_ = request.Reply(false, nil)
				continue
			}
			_ = request.Reply(true, nil)
			status := h.uploadPack(channel, protocol, string(request.Payload[4:]))
			_, _ = channel.SendRequest("exit-status", false, ssh.Marshal(struct{ Status uint32 }{status}))
			channel.Close()
			break
		}
	}
}

// uploadPack runs the command that a client has sent, and returns its exit status.
func (h *sshHost) uploadPack(channel ssh.Channel, protocol, command string) uint32 {
	dir := strings.Trim(strings.TrimPrefix(command, "git-upload-pack "), "'")
	cmd := exec.Command("git-upload-pack", dir)
	cmd.Env = append(os.Environ(), "GIT_PROTOCOL="+protocol)
	cmd.Stdout, cmd.Stderr = &countingWriter{channel, &h.sent}, channel.Stderr()
	in, err := cmd.StdinPipe()
	if err != nil || cmd.Start() != nil {
		return 1
	}
	go func() {
		_, _ = io.Copy(in, channel)
		in.Close()
	}()
	if cmd.Wait() != nil {
		return 1
	}
	return 0
}

type countingWriter struct {
	io.Writer
	sent *atomic.Int64
}

func (c *countingWriter) Write(b []byte) (int, error) {
	n, err := c.Writer.Write(b)
	c.sent.Add(int64(n))
	return n, err
}

func (h *sshHost) url(bare repo) string { return "ssh://git@" + h.addr + bare.dir }
