// Package systemd holds Mainstay's units, and installs them for `--install`. It uses the same paths as `make install`.
// Start at Host.Install.
package systemd

import (
	"bytes"
	"cmp"
	"context"
	"embed"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"
)

//go:embed *.service docker.conf
var files embed.FS

const (
	packagedBinary = "/usr/bin/mainstay"
	localBinary    = "/usr/local/bin/mainstay"
	packagedUnits  = "/usr/lib/systemd/system"
	localUnits     = "/usr/local/lib/systemd/system"

	pollInterval = 250 * time.Millisecond
	settleTime   = 2 * time.Second // a service with a bad flag exits within this time
	startTimeout = time.Minute
)

// Service is a command of Mainstay that systemd runs.
type Service struct {
	Command     string              // up, server or agent
	Flags       map[string][]string // added to those that the service already has
	Environment map[string]string   // likewise

	// IsReady reports whether the service has started.
	IsReady func(ctx context.Context, dataDir string) bool
}

// Unit returns the name of the service's unit.
func (s Service) Unit() string { return "mainstay-" + s.Command }

// FlagsFile returns the path of the file that holds the service's flags.
func (s Service) FlagsFile() string { return "/etc/mainstay/" + s.Command + ".yaml" }

func (s Service) environmentFile() string { return "/etc/mainstay/" + s.Command + ".env" }

// Host is a machine that runs systemd.
type Host struct {
	Root       string // the root directory
	Executable string // the running binary, relative to Root
	Run        func(ctx context.Context, program string, args ...string) (output string, err error)
}

// ThisHost returns the machine on which this process runs.
func ThisHost() (Host, error) {
	executable, err := os.Executable()
	return Host{Root: "/", Executable: executable, Run: run}, err
}

func run(ctx context.Context, program string, args ...string) (string, error) {
	output, err := exec.CommandContext(ctx, program, args...).CombinedOutput()
	text := strings.TrimSpace(string(output))
	if err != nil {
		return "", fmt.Errorf("%s %s: %w", program, args[0], withOutput(err, text))
	}
	return text, nil
}

func withOutput(err error, output string) error {
	if output == "" {
		return err
	}
	return fmt.Errorf("%w\n%s", err, output)
}

func (h Host) path(name string) string { return filepath.Join(h.Root, name) }

// IsInstalled reports whether the service has a flags file.
func (h Host) IsInstalled(s Service) bool { return exists(h.path(s.FlagsFile())) }

// Install installs or updates the service, enables it, and restarts it. It returns the service's data directory when
// the service is ready. If a service that was running does not start again, it gets its previous settings back.
func (h Host) Install(ctx context.Context, s Service) (dataDir string, err error) {
	wasRunning, err := h.isRunning(ctx, s)
	if err != nil {
		return "", fmt.Errorf("--install needs systemd. Without it, let your init system run this command: %w", err)
	}
	previous, err := h.mergeSettings(Service{Command: s.Command})
	if err != nil {
		return "", err
	}
	next, err := h.mergeSettings(s)
	if err != nil {
		return "", err
	}
	if err := cmp.Or(h.checkOtherServices(s), h.checkDataDir(s, previous.dataDir, next.dataDir)); err != nil {
		return "", err
	}
	hasNewToken := s.Environment[GitTokenVariable] != "" || s.Flags["git-token-file"] != nil
	if next.gitHost != "" && next.gitHost != previous.gitHost && !hasNewToken {
		return "", fmt.Errorf("the service would send its Git token to %s: pass a token for that host, "+
			"or remove the old one from %s or %s", next.gitHost, s.environmentFile(), s.FlagsFile())
	}
	if s.Command != "agent" && !wasRunning && s.IsReady(ctx, next.dataDir) {
		return "", fmt.Errorf("another process serves %s: stop it, and run this command again. Containers keep running",
			next.dataDir)
	}
	if err := h.installProgram(s); err != nil {
		return "", err
	}
	err = h.start(ctx, s, next)
	switch {
	case err == nil || ctx.Err() != nil:
		return next.dataDir, err
	case wasRunning && h.start(ctx, s, previous) == nil:
		return "", fmt.Errorf("%w\nThe service runs again with its previous flags", err)
	}
	return "", fmt.Errorf("%w\nCorrect %s, or the flags of this command, and run it again.\n"+
		"systemd keeps trying until you run `systemctl disable --now %s`", err, s.FlagsFile(), s.Unit())
}

// checkOtherServices refuses to combine `up` with a server or an agent. At the next boot, either could start first.
func (h Host) checkOtherServices(s Service) error {
	conflicts := map[string][]string{"up": {"server", "agent"}, "server": {"up"}, "agent": {"up"}}
	for _, command := range conflicts[s.Command] {
		if other := (Service{Command: command}); h.IsInstalled(other) {
			return fmt.Errorf("%s cannot run beside %s, which is installed on this host. "+
				"To remove that, run `systemctl disable --now %[2]s`, and delete %s",
				s.Unit(), other.Unit(), other.FlagsFile())
		}
	}
	return nil
}

// checkDataDir refuses to leave the data of an installed service behind.
func (h Host) checkDataDir(s Service, previous, next string) error {
	entries, _ := os.ReadDir(h.path(previous)) // it is missing if it has been moved
	if !h.IsInstalled(s) || len(entries) == 0 || filepath.Clean(previous) == filepath.Clean(next) {
		return nil
	}
	return fmt.Errorf("the service keeps its state and volumes in %s, and would start without them in %s. "+
		"To use another disk, stop Mainstay and its containers, copy the directory, and mount that disk at %[1]s",
		previous, next)
}

// start restarts the service with the given settings, and waits until it is ready.
func (h Host) start(ctx context.Context, s Service, settings settings) error {
	if err := h.writeSettings(s, settings); err != nil {
		return err
	}
	for _, args := range [][]string{{"daemon-reload"}, {"enable", s.Unit()}, {"restart", s.Unit()}} {
		if _, err := h.Run(ctx, "systemctl", args...); err != nil {
			return err
		}
	}
	return h.awaitStart(ctx, s, settings.dataDir)
}

// installProgram installs the binary and the unit, unless a package has done so.
func (h Host) installProgram(s Service) error {
	unit := s.Unit() + ".service"
	binary := h.Executable
	if binary == packagedBinary && exists(h.path(filepath.Join(packagedUnits, unit))) {
		return nil
	}
	if binary != packagedBinary && binary != localBinary {
		binary = localBinary
		if err := copyExecutable(h.path(h.Executable), h.path(binary)); err != nil {
			return err
		}
	}
	for source, target := range map[string]string{unit: unit, "docker.conf": "docker.service.d/10-mainstay.conf"} {
		text, err := files.ReadFile(source)
		if err != nil {
			return err
		}
		text = bytes.ReplaceAll(text, []byte("@BINDIR@"), []byte(filepath.Dir(binary)))
		if err := writeFile(h.path(filepath.Join(localUnits, target)), bytes.NewReader(text), 0o644); err != nil {
			return err
		}
	}
	return nil
}

func (h Host) isRunning(ctx context.Context, s Service) (bool, error) {
	state, err := h.Run(ctx, "systemctl", "show", "--property=SubState", "--value", s.Unit())
	return state == "running", err
}

// awaitStart waits until the service is ready. It fails if the service exits before that.
func (h Host) awaitStart(ctx context.Context, s Service, dataDir string) error {
	for start := time.Now(); ; {
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-time.After(pollInterval):
		}
		isRunning, err := h.isRunning(ctx, s)
		switch {
		case err != nil:
			return err
		case !isRunning:
			return h.startError(ctx, s, "has exited")
		case time.Since(start) >= settleTime && s.IsReady(ctx, dataDir):
			return nil
		case time.Since(start) >= startTimeout:
			return h.startError(ctx, s, "is not ready after a minute")
		}
	}
}

func (h Host) startError(ctx context.Context, s Service, problem string) error {
	log, err := h.Run(ctx, "journalctl", "--unit="+s.Unit(), "--lines=8", "--output=cat", "--no-pager")
	if err != nil {
		log = err.Error()
	}
	return fmt.Errorf("the service %s %s. Its log ends with:\n  %s",
		s.Unit(), problem, strings.ReplaceAll(log, "\n", "\n  "))
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

func copyExecutable(from, to string) error {
	source, err := os.Open(from)
	if err != nil {
		return err
	}
	defer source.Close()
	return writeFile(to, source, 0o755)
}

// writeFile replaces a file atomically, which also works for a binary that is running.
func writeFile(path string, content io.Reader, mode os.FileMode) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	file, err := os.CreateTemp(filepath.Dir(path), ".mainstay-*")
	if err != nil {
		return err
	}
	defer os.Remove(file.Name())
	_, err = io.Copy(file, content)
	if err := errors.Join(err, file.Chmod(mode), file.Sync(), file.Close()); err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	return os.Rename(file.Name(), path)
}
