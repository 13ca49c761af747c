package routing

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// blockedDataDir returns a data directory that cannot be created until clear is called.
func blockedDataDir(t *testing.T) (dir string, clear func()) {
	t.Helper()
	parent := filepath.Join(t.TempDir(), "parent")
	if err := os.WriteFile(parent, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	return filepath.Join(parent, "data"), func() {
		if err := os.Remove(parent); err != nil {
			t.Fatal(err)
		}
	}
}

func wantSaved(t *testing.T, dir, text string) {
	t.Helper()
	saved, err := os.ReadFile(filepath.Join(dir, networkFile))
	if err != nil || !strings.Contains(string(saved), text) {
		t.Errorf("saved is %s (%v), want %s in it", saved, err, text)
	}
}

func TestSaveRetriesAfterFailure(t *testing.T) {
	dir, clear := blockedDataDir(t)
	withFollower(t, dir, func(t *testing.T, s *fakeServer, _ *Follower, _ *fakeRouter) {
		s.send(fullResponse(5, slice("web-1", "10.0.0.2", "u1", true)))
		synctest.Wait()
		clear()
		time.Sleep(saveRetryDelay + time.Second) // virtual time
		wantSaved(t, dir, "10.0.0.2")
	})
}

func TestSaveRunsOnShutdown(t *testing.T) {
	dir, clear := blockedDataDir(t)
	withFollower(t, dir, func(t *testing.T, s *fakeServer, _ *Follower, _ *fakeRouter) {
		s.send(fullResponse(5, slice("web-1", "10.0.0.2", "u1", true)))
		synctest.Wait()
		clear()
	})
	wantSaved(t, dir, "10.0.0.2")
}

// After a restart, the node may know less about its Pods than before, so the file must have what servers said.
func TestSaveOmitsLocalOverrides(t *testing.T) {
	dir := t.TempDir()
	withFollower(t, dir, func(t *testing.T, s *fakeServer, f *Follower, r *fakeRouter) {
		s.send(fullResponse(5, slice("web-1", "10.0.0.2", "u1", true)))
		r.want(t, "Whole, web=10.0.0.2 up")
		f.SetLocalPod("u1", LocalPod{Ready: false, Address: "10.0.0.2"})
		r.want(t, "web=10.0.0.2 down")
		s.send(updateResponse(6, slice("web-2", "10.0.0.3", "u2", true)))
		r.want(t, "web=10.0.0.2 down, web=10.0.0.3 up")
		s.send(updateResponse(7, slice("web-2", "10.0.0.4", "u2", true)))
		r.want(t, "web=10.0.0.2 down, web=10.0.0.4 up")
	})
	withFollower(t, dir, func(t *testing.T, _ *fakeServer, _ *Follower, r *fakeRouter) {
		r.want(t, "Whole, web=10.0.0.2 up, web=10.0.0.4 up")
	})
}

func TestSaveReplacesCorruptFile(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, networkFile), []byte("{"), 0o600); err != nil {
		t.Fatal(err)
	}
	withFollower(t, dir, func(t *testing.T, s *fakeServer, _ *Follower, r *fakeRouter) {
		r.want(t)
		s.send(fullResponse(5, slice("web-1", "10.0.0.2", "u1", true)))
		r.want(t, "Whole, web=10.0.0.2 up")
	})
	wantSaved(t, dir, "10.0.0.2")
}

// An agent that starts while no server is reachable uses the network of its last run.
func TestRestoreWorksWithoutServers(t *testing.T) {
	dir := t.TempDir()
	withFollower(t, dir, func(t *testing.T, s *fakeServer, _ *Follower, r *fakeRouter) {
		s.send(fullResponse(5, slice("web-1", "10.0.0.2", "u1", true)))
		r.want(t, "Whole, web=10.0.0.2 up")
	})
	withFollower(t, dir, func(t *testing.T, s *fakeServer, _ *Follower, r *fakeRouter) {
		r.want(t, "Whole, web=10.0.0.2 up")
		if first := s.requests[0]; first.Store != "s" || first.After != 5 {
			t.Errorf("asked for what comes after %d of %q, want 5 of s", first.After, first.Store)
		}
	})
}

// killedBeforeSave returns the data directory of an agent that was killed after it had applied a change, and before it
// had saved it. The endpoint is ready, but the saved network says that it is not.
func killedBeforeSave(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	withFollower(t, dir, func(t *testing.T, s *fakeServer, _ *Follower, r *fakeRouter) {
		s.send(fullResponse(5, slice("web-1", "10.0.0.2", "u1", false)))
		r.want(t, "Whole, web=10.0.0.2 down")
	})
	f := New(Config{DataDir: dir}) // without Run, nothing is saved
	if _, err := f.restore(); err != nil {
		t.Fatal(err)
	}
	ready := updateResponse(6, slice("web-1", "10.0.0.2", "u1", true))
	f.receive(&ready)
	return dir
}

func TestRestoreDoesNotRollRulesBack(t *testing.T) {
	dir := killedBeforeSave(t)
	withFollower(t, dir, func(t *testing.T, s *fakeServer, f *Follower, r *fakeRouter) {
		f.SetLocalPod("u2", LocalPod{Ready: true})
		r.want(t)
		s.send(updateResponse(6, slice("web-1", "10.0.0.2", "u1", true)))
		r.want(t, "Whole, web=10.0.0.2 up")
	})
	withFollower(t, dir, func(t *testing.T, _ *fakeServer, _ *Follower, r *fakeRouter) {
		r.want(t, "Whole, web=10.0.0.2 up") // everything was saved, so there is no wait
	})
}

func TestRestoreUsesOutdatedNetworkWithoutServers(t *testing.T) {
	dir := killedBeforeSave(t)
	synctest.Test(t, func(t *testing.T) {
		r := &fakeRouter{}
		startFollower(t, Config{DataDir: dir, Subscribers: []Subscriber{{Apply: r.apply}}}, &fakeServer{down: true})
		time.Sleep(catchUpTimeout - time.Millisecond) // virtual time
		r.want(t)
		time.Sleep(time.Millisecond)
		r.want(t, "Whole, web=10.0.0.2 down")
	})
}

// After a reboot the node has no rules, so even outdated ones are applied immediately.
func TestRestoreDoesNotWaitAfterReboot(t *testing.T) {
	dir := killedBeforeSave(t)
	if err := os.WriteFile(filepath.Join(dir, markerFile), []byte("an earlier boot"), 0o600); err != nil {
		t.Fatal(err)
	}
	withFollower(t, dir, func(t *testing.T, _ *fakeServer, _ *Follower, r *fakeRouter) {
		r.want(t, "Whole, web=10.0.0.2 down")
	})
}

// A power failure gives no time to save, so each change must be on disk soon after it arrives.
func TestSaveFollowsEachChange(t *testing.T) {
	dir := t.TempDir()
	withFollower(t, dir, func(t *testing.T, s *fakeServer, _ *Follower, r *fakeRouter) {
		s.send(fullResponse(5, slice("web-1", "10.0.0.2", "u1", true)))
		r.want(t, "Whole, web=10.0.0.2 up")
		for version, address := range []string{"10.0.0.3", "10.0.0.4"} {
			s.send(updateResponse(6+uint64(version), slice("web-1", address, "u1", true)))
			r.want(t, "web="+address+" up")
			time.Sleep(time.Second) // virtual time
			saved, err := os.ReadFile(filepath.Join(dir, networkFile))
			if err != nil || !strings.Contains(string(saved), address) {
				t.Errorf("a second later, %s is not saved: %s (%v)", address, saved, err)
			}
		}
	})
}

// An older agent has saved the Hosts without the fields that it does not know, such as rate limits.
func TestRestoreRefetchesOlderFormat(t *testing.T) {
	dir := t.TempDir()
	withFollower(t, dir, func(t *testing.T, s *fakeServer, _ *Follower, _ *fakeRouter) {
		s.send(fullResponse(5))
		synctest.Wait()
	})
	path := filepath.Join(dir, networkFile)
	saved, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	older := strings.Replace(string(saved), `"fields"`, `"x"`, 1)
	for text, want := range map[string]uint64{string(saved): 5, older: 0} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		f := New(Config{DataDir: dir})
		_, err := f.restore()
		if _, after := f.position(); err != nil || after != want {
			t.Errorf("%s: it asks for changes after version %d (%v), want %d", text, after, err, want)
		}
	}
}
