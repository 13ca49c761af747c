package systemd

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
)

// fakeHost is a directory with a systemd that only records commands.
type fakeHost struct {
	Host
	commands   []string
	state      string
	afterStart string // the state after a restart
}

func newFakeHost(t *testing.T, executable string) *fakeHost {
	h := &fakeHost{state: "dead", afterStart: "running"}
	h.Host = Host{Root: t.TempDir(), Executable: executable, Run: h.run}
	h.write(t, executable, "the binary")
	return h
}

func (h *fakeHost) run(_ context.Context, program string, args ...string) (string, error) {
	switch {
	case program == "journalctl":
		return "Error: address already in use", nil
	case args[0] == "show":
		return h.state, nil
	case args[0] == "restart":
		h.state = h.afterStart
		if flags, _ := os.ReadFile(h.path("/etc/mainstay/up.yaml")); strings.Contains(string(flags), "typo") {
			h.state = "auto-restart"
		}
	}
	h.commands = append(h.commands, strings.Join(args, " "))
	return "", nil
}

func (h *fakeHost) write(t *testing.T, name, text string) {
	t.Helper()
	if err := writeFile(h.path(name), strings.NewReader(text), 0o644); err != nil {
		t.Fatal(err)
	}
}

func (h *fakeHost) wantFile(t *testing.T, name string, mode os.FileMode, part string) {
	t.Helper()
	text, err := os.ReadFile(h.path(name))
	if err != nil {
		t.Fatal(err)
	}
	if info, _ := os.Stat(h.path(name)); info.Mode() != mode || !strings.Contains(string(text), part) {
		t.Errorf("%s has the mode %s, want %s and the text %q:\n%s", name, info.Mode(), mode, part, text)
	}
}

// service returns a service that is ready when it runs in dataDir.
func (h *fakeHost) service(command, dataDir string, flags map[string][]string) Service {
	isReady := func(_ context.Context, dir string) bool { return h.state == "running" && dir == dataDir }
	return Service{Command: command, Flags: flags, IsReady: isReady}
}

func TestInstallCopiesTheBinaryAndStartsTheService(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newFakeHost(t, "/home/ada/go/bin/mainstay")
		s := h.service("agent", AgentDataDir, map[string][]string{"server": {"a:1", "b:1"}, "node-name": {"no"}})
		s.Environment = map[string]string{"MAINSTAY_TOKEN": "a\"$b`\\"}
		if _, err := h.Install(t.Context(), s); err != nil {
			t.Fatal(err)
		}
		h.wantFile(t, localBinary, 0o755, "the binary")
		h.wantFile(t, localUnits+"/mainstay-agent.service", 0o644, "ExecStart=/usr/local/bin/mainstay agent --config")
		h.wantFile(t, localUnits+"/mainstay-agent.service", 0o644, DataDirVariable+"="+AgentDataDir+"\n")
		h.wantFile(t, localUnits+"/docker.service.d/10-mainstay.conf", 0o644, "TimeoutStopSec")
		h.wantFile(t, "/etc/mainstay/agent.yaml", 0o600,
			createdHeader+"\nnode-name: \"no\"\nserver:\n    - a:1\n    - b:1\n")
		h.wantFile(t, "/etc/mainstay/agent.env", 0o600, createdHeader+"\nMAINSTAY_TOKEN=\"a\\\"\\$b\\`\\\\\"\n")
		want := []string{"daemon-reload", "enable mainstay-agent", "restart mainstay-agent"}
		if !slices.Equal(h.commands, want) {
			t.Errorf("systemctl ran %q, want %q", h.commands, want)
		}
	})
}

func TestInstallKeepsSettingsAndThePackagesUnit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newFakeHost(t, packagedBinary)
		h.state = "running"
		h.write(t, packagedUnits+"/mainstay-up.service", "the package's unit")
		h.write(t, "/etc/mainstay/up.yaml", "# Ours.\nrepo: /srv/deploy\nlisten: localhost:1\ndata-dir: /data\n")
		h.write(t, "/etc/mainstay/up.env", "A=1\nB=2")
		s := h.service("up", "/data", map[string][]string{"listen": {"0.0.0.0:7443"}})
		s.Environment = map[string]string{"A": "3"}
		if _, err := h.Install(t.Context(), s); err != nil {
			t.Fatal(err)
		}
		const want = "# Ours.\nrepo: /srv/deploy\nlisten: 0.0.0.0:7443\ndata-dir: /data\n"
		h.wantFile(t, "/etc/mainstay/up.yaml", 0o600, want)
		h.wantFile(t, "/etc/mainstay/up.env", 0o600, "B=2\nA=\"3\"\n")
		if exists(h.path("/usr/local")) {
			t.Error("a copy in /usr/local hides the package's files")
		}
	})
}

func TestInstallReportsAServiceThatDoesNotStart(t *testing.T) {
	for state, want := range map[string]string{"auto-restart": "has exited", "running": "is not ready"} {
		synctest.Test(t, func(t *testing.T) {
			h := newFakeHost(t, localBinary)
			h.afterStart = state
			_, err := h.Install(t.Context(), h.service("up", "/elsewhere", nil))
			for _, part := range []string{want, "address already in use", "/etc/mainstay/up.yaml"} {
				if err == nil || !strings.Contains(err.Error(), part) {
					t.Errorf("%s: the error lacks %q: %v", state, part, err)
				}
			}
		})
	}
}

func TestRunningServiceSurvivesATypo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newFakeHost(t, localBinary)
		h.state = "running"
		h.write(t, "/etc/mainstay/up.yaml", "key-file: /key\n")
		h.write(t, "/etc/mainstay/up.env", "A=1\n")
		s := h.service("up", serverDataDir, map[string][]string{"key-file": {"/typo"}})
		s.Environment = map[string]string{"A": "2"}
		_, err := h.Install(t.Context(), s)
		if err == nil || !strings.Contains(err.Error(), "previous flags") || h.state != "running" {
			t.Errorf("the service is in the state %s after the error %v", h.state, err)
		}
		h.wantFile(t, "/etc/mainstay/up.yaml", 0o600, "key-file: /key\n")
		h.wantFile(t, "/etc/mainstay/up.env", 0o600, "A=1\n")
	})
}

func TestRefusedInstallWritesNothing(t *testing.T) {
	for want, prepare := range map[string]func(*fakeHost, *Service){
		"needs systemd": func(h *fakeHost, _ *Service) {
			h.Run = func(context.Context, string, ...string) (string, error) { return "", errors.New("not found") }
		},
		"another process serves": func(_ *fakeHost, s *Service) {
			s.IsReady = func(context.Context, string) bool { return true }
		},
		"would start without them in /new": func(h *fakeHost, s *Service) {
			h.write(t, s.FlagsFile(), "")
			h.write(t, serverDataDir+"/node-name", "n1")
			s.Environment = map[string]string{DataDirVariable: "/new"}
		},
		"cannot run beside mainstay-agent": func(h *fakeHost, _ *Service) {
			h.write(t, "/etc/mainstay/agent.yaml", "")
		},
		"would send its Git token to b.example": func(h *fakeHost, s *Service) {
			h.write(t, s.FlagsFile(), "repo: https://a.example/x.git")
			h.write(t, s.environmentFile(), GitTokenVariable+"=secret")
			s.Flags["repo"] = []string{"https://b.example/x.git"}
		},
		"must be a YAML mapping": func(h *fakeHost, s *Service) { h.write(t, s.FlagsFile(), "[a]") },
		"must be a single line":  func(_ *fakeHost, s *Service) { s.Environment = map[string]string{"A": "1\nB=2"} },
	} {
		h := newFakeHost(t, "/root/mainstay")
		s := h.service("up", serverDataDir, map[string][]string{"repo": {"/srv/deploy"}})
		prepare(h, &s)
		if _, err := h.Install(t.Context(), s); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("the error is %v, want %q", err, want)
		}
		if exists(filepath.Join(h.Root, "usr")) || len(h.commands) > 0 {
			t.Errorf("%s: something was installed", want)
		}
	}
}
