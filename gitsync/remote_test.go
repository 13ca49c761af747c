package gitsync_test

import (
	"encoding/binary"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/mainstay-cluster/mainstay/gitsync"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/redact"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
	"github.com/mainstay-cluster/mainstay/test/tier"
)

// remoteConfig returns a configuration that polls often and keeps its cache in a temporary directory.
func remoteConfig(t testing.TB, url string) gitsync.Config {
	return gitsync.Config{Repo: url, CacheDir: filepath.Join(t.TempDir(), "git"), Poll: 250 * time.Millisecond}
}

func TestRemoteRepositoryIsFollowed(t *testing.T) {
	t.Parallel()
	bare, work := newBareAndClone(t)
	for range tier.Size(3, 30) {
		work.put("a", "long ago")
	}
	first := work.put("a", "1")
	work.push("main")
	host := serveHTTP(t, bare)
	config := remoteConfig(t, host.url(bare, ""))
	c := follow(t, statetest.New(t), config)
	if got := value(c.awaitActive(first), "a"); got != "1" {
		t.Errorf("a = %q", got)
	}
	pack, err := os.ReadFile(packs(t, config.CacheDir)[0])
	must(t, err)
	if objects := binary.BigEndian.Uint32(pack[8:]); objects != 3 {
		t.Errorf("%d objects were fetched, want one commit, its tree and its file", objects)
	}
	for _, v := range []string{"2", "3", "4"} {
		commit := work.put("a", v)
		work.push("main")
		if got := value(c.awaitActive(commit), "a"); got != v {
			t.Errorf("a = %q, want %q", got, v)
		}
	}
	if got := status(c.store.View()); got.Repo != host.url(bare, "") || got.Branch != "main" || got.Error != "" {
		t.Errorf("status = %+v", got)
	}
}

func TestForcePushIsFollowed(t *testing.T) {
	t.Parallel()
	bare, work := newBareAndClone(t)
	first := work.put("a", "1")
	second := work.put("a", "2")
	work.push("main")
	c := follow(t, statetest.New(t), remoteConfig(t, serveHTTP(t, bare).url(bare, "")))
	c.awaitActive(second)
	work.push("--force", first+":main")
	if got := value(c.awaitActive(first), "a"); got != "1" {
		t.Errorf("a = %q", got)
	}
	work.git("checkout", "-q", "--orphan", "fresh")
	orphan := work.put("a", "orphan")
	work.push("--force", "fresh:main")
	if got := value(c.awaitActive(orphan), "a"); got != "orphan" {
		t.Errorf("a = %q", got)
	}
	work.push("--force", second+":main")
	if got := value(c.awaitActive(second), "a"); got != "2" {
		t.Errorf("a = %q", got)
	}
}

// A poll that finds nothing new takes one request, and writes nothing.
func TestPollSendsOneRequest(t *testing.T) {
	t.Parallel()
	bare, work := newBareAndClone(t)
	first := work.put("a", "1")
	work.push("main")
	host := serveHTTP(t, bare)
	c := follow(t, statetest.New(t), remoteConfig(t, host.url(bare, "")))
	version := c.awaitActive(first).Version
	lookups := host.lookUps.Load()
	others := host.others.Load() + host.fetches.Load()
	const polls = 5
	eventually(t, "more polls", func() bool { return host.lookUps.Load() >= lookups+polls })
	c.stop()
	if n := host.others.Load() + host.fetches.Load() - others; n != 0 {
		t.Errorf("%d requests besides the look-ups", n)
	}
	if now := c.store.View().Version; now != version {
		t.Errorf("%d writes", now-version)
	}
}

// eventually waits until ok returns true, for conditions outside of the store.
func eventually(t testing.TB, what string, ok func() bool) {
	t.Helper()
	deadline := time.After(waitTimeout)
	for tick := time.Tick(time.Millisecond); !ok(); {
		select {
		case <-tick:
		case <-deadline:
			t.Fatalf("waited %s for %s", waitTimeout, what)
		}
	}
}

// P3, P11: a repository that cannot be read changes nothing, and the error does not show its credentials.
func TestRemoteRepositoryFailureChangesNothing(t *testing.T) {
	t.Parallel()
	const secret = "s3cr3t"
	answer := func(status int, body string) func(http.ResponseWriter, *http.Request) bool {
		return func(w http.ResponseWriter, _ *http.Request) bool {
			http.Error(w, body, status)
			return true
		}
	}
	for name, tc := range map[string]struct {
		harm func(t *testing.T, host *httpHost, bare, work repo)
		want string
	}{
		"credentials revoked": {
			harm: func(_ *testing.T, h *httpHost, _, _ repo) { h.set("other", nil) },
			want: "who are you; the server rejected the credentials",
		},
		"host down": {
			harm: func(_ *testing.T, h *httpHost, _, _ repo) {
				h.CloseClientConnections()
				h.Listener.Close()
			},
			want: "refused",
		},
		"server error": {
			harm: func(_ *testing.T, h *httpHost, _, _ repo) { h.set(secret, answer(500, "no")) },
			want: "500",
		},
		"garbage": {
			harm: func(_ *testing.T, h *httpHost, _, _ repo) { h.set(secret, answer(200, "<html>login")) },
			want: "look up the branch",
		},
		"repository deleted": {
			harm: func(t *testing.T, _ *httpHost, bare, _ repo) { must(t, os.Rename(bare.dir, bare.dir+"-gone")) },
			want: "check the URL",
		},
		"branch deleted": {
			harm: func(_ *testing.T, _ *httpHost, bare, work repo) {
				work.push("main:other")
				bare.git("update-ref", "-d", "refs/heads/main")
			},
			want: "has no branch main; it has other",
		},
		"emptied": {
			harm: func(_ *testing.T, _ *httpHost, bare, _ repo) { bare.git("update-ref", "-d", "refs/heads/main") },
			want: "has no commits yet",
		},
		"pack cut off": {
			harm: func(_ *testing.T, h *httpHost, _, work repo) {
				h.set(secret, cutOffPack)
				work.put("a", "2")
				work.push("main")
			},
			want: "fetch",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			bare, work := newBareAndClone(t)
			first := work.put("a", "1")
			work.push("main")
			host := serveHTTP(t, bare)
			host.set(secret, nil)
			c := follow(t, statetest.New(t), remoteConfig(t, host.url(bare, "user:"+secret)))
			c.awaitActive(first)
			tc.harm(t, host, bare, work)
			snap := c.awaitError(tc.want)
			got := status(snap)
			if value(snap, "a") != "1" || got.Revision != gitsync.RevisionName(first) {
				t.Errorf("a = %q, status = %+v", value(snap, "a"), got)
			}
			if strings.Contains(got.Error+got.Repo, secret) || strings.Contains(got.Error, "user") {
				t.Errorf("credentials are shown: %+v", got)
			}
		})
	}
}

// cutOffPack responds to a fetch with the beginning of a pack.
func cutOffPack(w http.ResponseWriter, r *http.Request) bool {
	if !isFetch(r) {
		return false
	}
	w.Header().Set("Content-Type", "application/x-git-upload-pack-result")
	_, _ = w.Write([]byte("0008NAK\n0015\x01PACK\x00\x00\x00\x02\x00\x00\x00\x09xx"))
	return true
}

func TestTokenFileIsReread(t *testing.T) {
	t.Parallel()
	bare, work := newBareAndClone(t)
	first := work.put("a", "1")
	work.push("main")
	host := serveHTTP(t, bare)
	host.set("one", nil)
	config := remoteConfig(t, host.url(bare, ""))
	config.TokenFile = filepath.Join(t.TempDir(), "token")
	must(t, os.WriteFile(config.TokenFile, []byte("one\n"), 0o600))
	c := follow(t, statetest.New(t), config)
	c.awaitActive(first)
	host.set("two", nil)
	c.awaitError("rejected the credentials")
	must(t, os.WriteFile(config.TokenFile, []byte("two\n"), 0o600))
	second := work.put("a", "2")
	work.push("main")
	c.awaitActive(second)
}

func TestTokenMayHaveANameOrAColon(t *testing.T) {
	t.Parallel()
	bare, work := newBareAndClone(t)
	host := serveHTTP(t, bare)
	for _, password := range []string{"word", "pass:word"} {
		commit := work.put("a", password)
		work.push("main")
		host.set(password, nil)
		config := remoteConfig(t, host.url(bare, ""))
		config.Token = redact.NewSecret("pass:word")
		follow(t, statetest.New(t), config).awaitActive(commit)
	}
}

// The cache is disposable: if it is corrupt in any way, Mainstay fetches a new one.
func TestCorruptCacheIsRebuilt(t *testing.T) {
	t.Parallel()
	for name, harm := range map[string]func(t *testing.T, cache string){
		"deleted": func(t *testing.T, cache string) { must(t, os.RemoveAll(cache)) },
		"packs deleted": func(t *testing.T, cache string) {
			must(t, os.RemoveAll(filepath.Join(cache, "objects", "pack")))
		},
		"a file instead": func(t *testing.T, cache string) {
			must(t, os.RemoveAll(cache))
			must(t, os.WriteFile(cache, nil, 0o600))
		},
		"packs garbled": func(t *testing.T, cache string) {
			files, err := filepath.Glob(filepath.Join(cache, "objects", "pack", "*"))
			must(t, err)
			for _, file := range files {
				must(t, os.Chmod(file, 0o600))
				must(t, os.WriteFile(file, []byte("garbage"), 0o600))
			}
		},
		"packs cut off": func(t *testing.T, cache string) {
			files, err := filepath.Glob(filepath.Join(cache, "objects", "pack", "*.pack"))
			must(t, err)
			for _, file := range files {
				must(t, os.Chmod(file, 0o600))
				must(t, os.Truncate(file, 30))
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			bare, work := newBareAndClone(t)
			first := work.put("a", "1")
			work.push("main")
			config := remoteConfig(t, serveHTTP(t, bare).url(bare, ""))
			store := statetest.New(t)
			c := follow(t, store, config)
			c.awaitActive(first)
			c.stop()
			harm(t, config.CacheDir)
			c = follow(t, store, config)
			second := work.put("b", "2")
			work.push("main")
			c.awaitActive(second)
		})
	}
}

func TestSSH(t *testing.T) {
	t.Parallel()
	for name, old := range map[string]bool{"version 2 of the protocol": false, "an older one": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			bare, work := newBareAndClone(t)
			first := work.put("a", "1")
			work.push("main")
			host := serveSSH(t)
			host.old = old
			config := remoteConfig(t, host.url(bare))
			config.SSHKey, config.KnownHosts = host.clientKey, host.knownHosts
			c := follow(t, statetest.New(t), config)
			c.awaitActive(first)
			second := work.put("a", "2")
			work.push("main")
			c.awaitActive(second)
		})
	}
}

// Host keys are always checked.
func TestSSHHostKeys(t *testing.T) {
	t.Parallel()
	bare, work := newBareAndClone(t)
	work.put("a", "1")
	work.push("main")
	host := serveSSH(t)
	other, otherPEM := newKey(t)
	otherKey := filepath.Join(t.TempDir(), "other")
	must(t, os.WriteFile(otherKey, otherPEM, 0o600))
	otherHost := writeKnownHosts(t, host.addr, other.PublicKey())
	empty := filepath.Join(t.TempDir(), "empty")
	must(t, os.WriteFile(empty, nil, 0o600))
	for name, tc := range map[string]struct{ key, knownHosts, want string }{
		"another host key": {host.clientKey, otherHost, "DOES NOT MATCH known_hosts"},
		"unknown host":     {host.clientKey, empty, "is not in known_hosts"},
		"no known_hosts":   {host.clientKey, filepath.Join(t.TempDir(), "none"), "there is no known_hosts"},
		"another user key": {otherKey, host.knownHosts, "does not accept the key"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			config := remoteConfig(t, host.url(bare))
			config.SSHKey, config.KnownHosts = tc.key, tc.knownHosts
			c := follow(t, statetest.New(t), config)
			if n := state.Len[*object.Revision](c.awaitError(tc.want)); n != 0 {
				t.Errorf("%d revisions", n)
			}
		})
	}
}

// A host that accepts connections but never responds must not delay the end of a term.
func TestHangingHostDoesNotDelayShutdown(t *testing.T) {
	t.Parallel()
	bare, work := newBareAndClone(t)
	work.put("a", "1")
	work.push("main")
	host := serveSSH(t)
	host.hang.Store(true)
	config := remoteConfig(t, host.url(bare))
	config.SSHKey, config.KnownHosts = host.clientKey, host.knownHosts
	c := follow(t, statetest.New(t), config)
	web := serveHTTP(t, bare)
	asked := make(chan struct{}, 1)
	web.set("", func(_ http.ResponseWriter, r *http.Request) bool {
		select {
		case asked <- struct{}{}:
		default:
		}
		<-r.Context().Done()
		return true
	})
	d := follow(t, statetest.New(t), remoteConfig(t, web.url(bare, "")))
	<-asked
	c.stop()
	d.stop()
}
