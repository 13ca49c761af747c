package fetch

import (
	"compress/gzip"
	"context"
	"crypto/ed25519"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/cgi"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/skeema/knownhosts"
	"golang.org/x/crypto/ssh"

	"github.com/mainstay-cluster/mainstay/internal/netguard"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/remote"
)

func serve(t *testing.T, handler http.HandlerFunc) string {
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	return server.URL
}

func secret(pairs ...string) []*remote.Secret {
	data := map[string][]byte{}
	for i := 0; i < len(pairs); i += 2 {
		data[pairs[i]] = []byte(pairs[i+1])
	}
	return []*remote.Secret{{Name: "login", Data: func(context.Context) map[string][]byte { return data }}}
}

func chart(url, name, version string) remote.Request {
	return remote.Request{Ref: remote.Ref{Type: remote.Chart, URL: url, Name: name, Version: version}}
}

// outcome returns the version and the bytes that a request yields, or the code of its failure.
func outcome(t *testing.T, f remote.Fetcher, request remote.Request) string {
	t.Helper()
	download, err := f.Fetch(t.Context(), request)
	if failure, ok := remote.AsError(err); ok {
		return string(failure.Code)
	}
	if err != nil {
		t.Fatal(err)
	}
	if request.Type == remote.Git {
		return download.Resolved
	}
	data, _ := download.Read(t.Context())
	return download.Resolved + " " + string(data)
}

func expect(t *testing.T, f remote.Fetcher, request remote.Request, want string) {
	t.Helper()
	if got := outcome(t, f, request); got != want {
		t.Errorf("%s: got %q, want %q", request.Ref, got, want)
	}
}

func indexText(padding int) string {
	text := "apiVersion: v1\nentries:\n  db:\n"
	for _, version := range []string{"2.0.0-rc.1", "1.10.0", "1.9.0+build"} {
		text += fmt.Sprintf("  - annotations:\n      notes: |\n        version: 9.9.9\n        - %s\n"+
			"    dependencies:\n    - name: common\n      version: 8.8.8\n    urls:\n    - files/db-%s.tgz\n"+
			"    version: %[2]s\n", strings.Repeat("x", padding), version)
	}
	return text + "  forged:\n    - digest: " + strings.Repeat("a", 64) +
		"\n      urls: [a.tgz]\n      version: 1.0.0\n" +
		"  local:\n  - version: 1.0.0\n    urls: ['file:///nonexistent']\ngenerated: today\n"
}

func TestChartVersionsResolveFromOneIndex(t *testing.T) {
	for _, padding := range []int{1, smallIndexBytes} {
		var indexes atomic.Int32
		url := serve(t, func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/charts/index.yaml" {
				indexes.Add(1)
				io.WriteString(w, indexText(padding))
				return
			}
			io.WriteString(w, r.URL.Path)
		}) + "/charts"
		var c Client
		expect(t, &c, chart(url, "db", ""), "1.10.0 /charts/files/db-1.10.0.tgz")
		expect(t, &c, chart(url+"/", "db", "~1.9"), "1.9.0+build /charts/files/db-1.9.0+build.tgz")
		expect(t, &c, chart(url, "db", ">=2.0.0-0"), "2.0.0-rc.1 /charts/files/db-2.0.0-rc.1.tgz")
		expect(t, &c, chart(url, "db", "8.8.8"), "UndeclaredReference")
		expect(t, &c, chart(url, "web", ""), "UndeclaredReference")
		expect(t, &c, chart(url, "forged", ""), "DigestMismatch")
		expect(t, &c, chart(url, "local", ""), "InvalidValue")
		if n := indexes.Load(); n != 1 {
			t.Errorf("the index was fetched %d times", n)
		}
	}
}

func TestP11CredentialsStayWithTheirHost(t *testing.T) {
	other := serve(t, func(w http.ResponseWriter, r *http.Request) { io.WriteString(w, r.Header.Get("Authorization")) })
	var limited atomic.Bool
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch _, password, _ := r.BasicAuth(); {
		case password != "p":
			w.WriteHeader(http.StatusUnauthorized)
		case !limited.Swap(true):
			w.WriteHeader(http.StatusTooManyRequests)
		case r.URL.Path == "/index.yaml":
			fmt.Fprintf(w, "entries: {a: [{version: 1.0.0, urls: [a]}], b: [{version: 1.0.0, urls: ['%s']}]}", other)
		default:
			http.Redirect(w, r, other, http.StatusFound)
		}
	}))
	defer server.Close()
	ca := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}))
	request := chart(server.URL, "a", "")
	request.Secrets = secret("ca.crt", ca)
	expect(t, &Client{}, request, "Unavailable")
	request.Secrets = secret("ca.crt", ca, "username", "u", "password", "p")
	expect(t, &Client{}, request, "1.0.0 ")
	request.Name = "b"
	expect(t, &Client{}, request, "1.0.0 ")
	request.PassCredentials = true
	expect(t, &Client{}, request, "1.0.0 Basic dTpw")
}

func TestRegistryLogsInWithToken(t *testing.T) {
	digest := remote.DigestOf([]byte("archive"))
	manifest := fmt.Sprintf(`{"layers":[{"mediaType":%q,"digest":%q,"size":7}]}`, chartLayer, digest)
	blobs := serve(t, func(w http.ResponseWriter, r *http.Request) {
		io.WriteString(w, "archive"+r.Header.Get("Authorization"))
	})
	url := serve(t, func(w http.ResponseWriter, r *http.Request) {
		switch _, password, _ := r.BasicAuth(); {
		case r.URL.Path == "/token" && password == "p":
			io.WriteString(w, `{"token":"t"}`)
		case r.Header.Get("Authorization") != "Bearer t":
			w.Header().Set("WWW-Authenticate", `Bearer realm="http://`+r.Host+`/token"`)
			w.WriteHeader(http.StatusUnauthorized)
		case r.URL.Path == "/v2/charts/db/tags/list":
			io.WriteString(w, `{"tags":["latest","1.0.0","1.1.0_b","2.0.0-rc.1","4817263"]}`)
		case r.URL.Path == "/v2/charts/db/manifests/1.1.0_b":
			w.Header().Set("Content-Type", "application/vnd.oci.image.manifest.v1+json")
			io.WriteString(w, manifest)
		case r.URL.Path == "/v2/charts/db/blobs/"+digest:
			http.Redirect(w, r, blobs, http.StatusTemporaryRedirect)
		default:
			http.NotFound(w, r)
		}
	})
	host := remote.HostOf(url)
	request := chart("oci://"+host+"/charts", "db", "^1")
	request.PlainHTTP = true
	expect(t, &Client{}, request, "Unavailable")
	request.Secrets = secret(".dockerconfigjson", `{"auths":{"https://`+host+`/v1/":{"auth":"dTpw"}}}`)
	expect(t, &Client{}, request, "1.1.0+b archive")
	request.Version = ">=1.0.0" // a build number is no version
	expect(t, &Client{}, request, "1.1.0+b archive")
	request.Version = "3.0.0"
	expect(t, &Client{}, request, "UndeclaredReference")
	request.Ref = remote.Ref{Type: remote.Artifact, URL: request.URL + "/db", Revision: "1.1.0_b"}
	expect(t, &Client{}, request, "1.1.0_b archive")
}

// gitRepository returns a repository and its two commits. The first one has the tag v1.0.0.
func gitRepository(t *testing.T) (dir, first, second string) {
	dir = filepath.Join(t.TempDir(), "app")
	script := `git init -qb main "$0" && cd "$0" && git config user.name a && git config user.email a@example.com &&
		echo 1 >a && git add a && git commit -qm 1 && git tag -m 1 v1.0.0 && echo 2 >a && git commit -qam 2 &&
		git tag 20240101 && git rev-parse HEAD~ HEAD`
	cmd := exec.Command("sh", "-c", script, dir)
	cmd.Env = append(os.Environ(), "GIT_CONFIG_GLOBAL=/dev/null")
	out, err := cmd.Output()
	if err != nil {
		t.Fatal(err)
	}
	hashes := strings.Fields(string(out))
	return dir, hashes[0], hashes[1]
}

func TestGitResolvesRevisions(t *testing.T) {
	dir, first, second := gitRepository(t)
	git, _ := exec.LookPath("git")
	env := []string{"GIT_PROJECT_ROOT=" + filepath.Dir(dir), "GIT_HTTP_EXPORT_ALL=1"}
	url := serve(t, (&cgi.Handler{Path: git, Args: []string{"http-backend"}, Env: env}).ServeHTTP) + "/app"
	for revision, want := range map[string]string{
		"": second, "main": second, "v1.0.0": first, first: first, first[:9]: first, "gone": "UndeclaredReference",
	} {
		expect(t, &Client{}, remote.Request{Ref: remote.Ref{Type: remote.Git, URL: url, Revision: revision}}, want)
	}
	expect(t, &Client{}, remote.Request{Ref: remote.Ref{Type: remote.Git, URL: url, Version: ">=1"}}, first)
	pinned := remote.Request{Ref: remote.Ref{Type: remote.Git, URL: url}, Pin: &object.RemoteInput{Source: first}}
	expect(t, &Client{}, pinned, first)
}

// serveSSH runs git-upload-pack for one connection.
func serveSSH(conn net.Conn, key ssh.Signer, dir string) {
	defer conn.Close()
	accept := func(ssh.ConnMetadata, ssh.PublicKey) (*ssh.Permissions, error) { return nil, nil }
	config := &ssh.ServerConfig{PublicKeyCallback: accept}
	config.AddHostKey(key)
	_, channels, _, err := ssh.NewServerConn(conn, config)
	if err != nil {
		return
	}
	for opened := range channels {
		channel, requests, _ := opened.Accept()
		(<-requests).Reply(true, nil)
		cmd := exec.Command("git", "upload-pack", dir)
		cmd.Stdout = channel
		in, _ := cmd.StdinPipe()
		go func() { io.Copy(in, channel); in.Close() }()
		cmd.Run()
		channel.Close()
	}
}

func TestGitOverSSHChecksHostKey(t *testing.T) {
	dir, _, second := gitRepository(t)
	_, private, _ := ed25519.GenerateKey(nil)
	key, _ := ssh.NewSignerFromKey(private)
	block, _ := ssh.MarshalPrivateKey(private, "")
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	go func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			go serveSSH(conn, key, dir)
		}
	}()
	address := listener.Addr().String()
	request := remote.Request{Ref: remote.Ref{Type: remote.Git, URL: "ssh://git@" + address + "/app"}}
	for host, want := range map[string]string{address: second, "git.example.com": "Unavailable"} {
		known := knownhosts.Line([]string{host}, key.PublicKey())
		request.Secrets = secret("identity", string(pem.EncodeToMemory(block)), "known_hosts", known)
		expect(t, &Client{}, request, want)
	}
}

func TestUserCacheOutlastsHost(t *testing.T) {
	var isDown atomic.Bool
	url := serve(t, func(w http.ResponseWriter, _ *http.Request) {
		if isDown.Load() {
			panic(http.ErrAbortHandler)
		}
		io.WriteString(w, "a")
	})
	request, dir := remote.Request{Ref: remote.Ref{Type: remote.File, URL: url}}, t.TempDir()
	expect(t, &User{Dir: dir, Offline: true}, request, "Unavailable")
	expect(t, &User{Dir: dir}, request, " a")
	isDown.Store(true)
	expect(t, &User{Dir: dir}, request, " a")
	expect(t, &User{Dir: dir, Refresh: true}, request, "Unavailable")
	if _, err := new(Client).Fetch(t.Context(), request); !errors.As(err, new(*HostError)) {
		t.Errorf("got %v, want a HostError", err)
	}
}

// The test only compares addresses. It connects to none.
func TestCheckHostRefusesOnlySpecialAddresses(t *testing.T) {
	for host, want := range map[string]bool{"169.254.0.1": true, "fe80::1": true, "10.0.0.1": false} {
		if got := (netguard.Rule{}).CheckURL(&url.URL{Host: net.JoinHostPort(host, "80")}) != nil; got != want {
			t.Errorf("%s: refused = %v", host, got)
		}
	}
}

func BenchmarkLargeIndex(b *testing.B) {
	_, versions, _ := strings.Cut(strings.Split(indexText(1500), "  forged")[0], "db:\n")
	text := "entries:\n  db:\n" + strings.Repeat(versions, 32<<20/len(versions))
	b.ReportAllocs()
	for b.Loop() {
		if _, err := readIndex(strings.NewReader(text)); err != nil {
			b.Fatal(err)
		}
	}
}

// A rebuilt cluster lacks the Secrets of ExternalSecrets. Some hosts then say that a private input does not exist.
func TestP16FailureWithMissingSecretNamesRemedies(t *testing.T) {
	missing := &remote.Secret{Namespace: "shop", Name: "login"}
	missing.Data = func(context.Context) map[string][]byte { return nil }
	for _, status := range []int{400, 401, 403, 404} {
		url := serve(t, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(status) })
		oci := chart(strings.Replace(url, "http", "oci", 1), "db", "1.0.0")
		git := remote.Request{Ref: remote.Ref{Type: remote.Git, URL: url + "/ops"}}
		for _, request := range []remote.Request{chart(url, "db", "1.0.0"), oci, git} {
			request.Secrets, request.PlainHTTP = []*remote.Secret{missing}, true
			_, err := new(Client).Fetch(t.Context(), request)
			for _, want := range []string{"`mainstay lock`", "`mainstay secret create login -n shop`"} {
				if !strings.Contains(fmt.Sprint(err), want) {
					t.Errorf("%s, status %d: %s is missing in: %v", request.Ref, status, want, err)
				}
			}
		}
	}
}

func TestRuleAppliesToEveryInputAndRedirect(t *testing.T) {
	internal := serve(t, func(http.ResponseWriter, *http.Request) { t.Error("the internal host got a request") })
	listed := serve(t, func(w http.ResponseWriter, r *http.Request) {
		http.Redirect(w, r, internal+r.RequestURI, http.StatusFound)
	})
	hosts, _ := netguard.ParseHosts([]string{strings.TrimPrefix(listed, "http://")})
	client := &Client{Rule: netguard.Rule{Scope: netguard.Public, Hosts: hosts}}
	for _, address := range []string{internal, listed} {
		artifact := chart(strings.Replace(address, "http", "oci", 1)+"/charts", "web", "1.0.0")
		artifact.PlainHTTP = true
		for _, request := range []remote.Request{
			{Ref: remote.Ref{Type: remote.File, URL: address + "/a"}},
			{Ref: remote.Ref{Type: remote.Git, URL: address + "/a.git"}},
			chart(address, "web", "1.0.0"),
			artifact,
		} {
			_, err := client.Fetch(t.Context(), request)
			want := "add " + strings.TrimPrefix(internal, "http://") + " to the servers' --allowed-hosts"
			if !strings.Contains(fmt.Sprint(err), want) {
				t.Errorf("%s: error is %v", request.Ref, err)
			}
		}
	}
}

func TestChartArchiveIsNotUnpackedInTransit(t *testing.T) {
	var archive strings.Builder
	packer := gzip.NewWriter(&archive)
	io.WriteString(packer, "tar")
	packer.Close()
	url := serve(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/index.yaml" {
			io.WriteString(w, "entries: {db: [{version: 1.0.0, urls: [db.tgz]}]}")
			return
		}
		w.Header().Set("Content-Encoding", "gzip")
		io.WriteString(w, archive.String())
	})
	expect(t, &Client{}, chart(url, "db", "1.0.0"), "1.0.0 "+archive.String())
}

func TestPlanDoesNotTakeRepublishedChartFromCache(t *testing.T) {
	var content atomic.Value
	url := serve(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/index.yaml" {
			io.WriteString(w, "entries: {db: [{version: 1.0.0, urls: [db.tgz]}]}")
			return
		}
		io.WriteString(w, content.Load().(string))
	})
	request, dir := chart(url, "db", "1.0.0"), t.TempDir()
	content.Store("old")
	expect(t, &User{Dir: dir}, request, "1.0.0 old")
	content.Store("new")
	running := remote.Pins{{Key: request.Key(), Resolved: "1.0.0", Digest: remote.DigestOf([]byte("old"))}}
	expect(t, &User{Dir: dir, Verify: true, Pins: running}, request, "1.0.0 old")
	expect(t, &User{Dir: dir, Verify: true}, request, "1.0.0 new")
}
