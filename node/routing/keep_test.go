package routing

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// obstructed returns a data directory that cannot be made until clear is called.
func obstructed(t *testing.T) (dir string, clear func()) {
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

func TestAFailedSaveIsRepeated(t *testing.T) {
	dir, clear := obstructed(t)
	routed(t, dir, func(t *testing.T, s *server, _ *Follower, _ *table) {
		s.tell(whole(5, slice("web-1", "10.0.0.2", "u1", true)))
		synctest.Wait()
		clear()
		time.Sleep(saveAgain + time.Second) // virtual time
		wantSaved(t, dir, "10.0.0.2")
	})
}

func TestAChangeThatIsNotSavedYetIsSavedAtTheEnd(t *testing.T) {
	dir, clear := obstructed(t)
	routed(t, dir, func(t *testing.T, s *server, _ *Follower, _ *table) {
		s.tell(whole(5, slice("web-1", "10.0.0.2", "u1", true)))
		synctest.Wait()
		clear()
	})
	wantSaved(t, dir, "10.0.0.2")
}

// After a restart, the node may know less about its Pods than before, so the file must have what servers said.
func TestWhatServersSaidIsSaved(t *testing.T) {
	dir := t.TempDir()
	routed(t, dir, func(t *testing.T, s *server, f *Follower, r *table) {
		s.tell(whole(5, slice("web-1", "10.0.0.2", "u1", true)))
		r.want(t, "Whole, web=10.0.0.2 up")
		f.SetLocal("u1", Local{Ready: false, Address: "10.0.0.2"})
		r.want(t, "web=10.0.0.2 down")
		s.tell(changed(6, slice("web-2", "10.0.0.3", "u2", true)))
		r.want(t, "web=10.0.0.2 down, web=10.0.0.3 up")
		s.tell(changed(7, slice("web-2", "10.0.0.4", "u2", true)))
		r.want(t, "web=10.0.0.2 down, web=10.0.0.4 up")
	})
	routed(t, dir, func(t *testing.T, _ *server, _ *Follower, r *table) {
		r.want(t, "Whole, web=10.0.0.2 up, web=10.0.0.4 up")
	})
}

func TestADamagedFileIsReplaced(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, networkFile), []byte("{"), 0o600); err != nil {
		t.Fatal(err)
	}
	routed(t, dir, func(t *testing.T, s *server, _ *Follower, r *table) {
		r.want(t)
		s.tell(whole(5, slice("web-1", "10.0.0.2", "u1", true)))
		r.want(t, "Whole, web=10.0.0.2 up")
	})
	wantSaved(t, dir, "10.0.0.2")
}
