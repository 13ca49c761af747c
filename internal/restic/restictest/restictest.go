// Package restictest has a restic for tests in virtual time, in which no program can run. It supports directories as
// targets, and stores plain files in them.
package restictest

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/backoff"
)

// Simulator is a restic.Simulator for one machine. The zero value has the right time.
type Simulator struct {
	clockError  atomic.Int64
	fault       atomic.Int64
	delay       atomic.Int64
	uploadDelay atomic.Int64
}

// Fault is what is wrong with the target.
type Fault int64

// The values of Fault.
const (
	NoFault  Fault = iota
	Full           // backups fail
	Refuses        // everything fails
	Hangs          // a run that begins now never ends by itself
	NoForget       // deleting snapshots fails
)

// SetFault affects all further runs of this machine.
func (s *Simulator) SetFault(f Fault) { s.fault.Store(int64(f)) }

// RefuseBackups makes all further backups of this machine fail.
func (s *Simulator) RefuseBackups() { s.SetFault(Full) }

// SetUploadDelay makes each further backup of a directory take some time.
func (s *Simulator) SetUploadDelay(d time.Duration) { s.uploadDelay.Store(int64(d)) }

// SetDelay makes each further backup and restore take some time.
func (s *Simulator) SetDelay(d time.Duration) { s.delay.Store(int64(d)) }

// SetClockError makes the machine's clock run ahead, or behind if d is negative.
func (s *Simulator) SetClockError(d time.Duration) { s.clockError.Store(int64(d)) }

// Now implements restic.Simulator.
func (s *Simulator) Now() time.Time { return time.Now().Add(time.Duration(s.clockError.Load())) }

// Run implements restic.Simulator.
func (s *Simulator) Run(ctx context.Context, cmd *exec.Cmd) error {
	r, name := parse(cmd), cmd.Args[1]
	switch fault := Fault(s.fault.Load()); {
	case fault == Hangs:
		<-ctx.Done()
		return context.Cause(ctx)
	case fault == Refuses, fault == NoForget && name == "forget":
		return errors.New("the target refuses the request")
	case fault == Full && name == "backup":
		return errors.New("the target is full")
	}
	switch name {
	case "version":
		_, err := fmt.Fprintln(cmd.Stdout, "restic 0.14.0")
		return err
	case "init":
		return errors.Join(os.MkdirAll(r.path("snapshots"), 0o700), os.WriteFile(r.path("config"), nil, 0o600))
	case "backup":
		time.Sleep(time.Duration(s.delay.Load()))
		if r.Dir != "" && !backoff.Sleep(ctx, time.Duration(s.uploadDelay.Load())) {
			return context.Cause(ctx)
		}
		return r.backUp()
	case "snapshots":
		return r.list()
	case "restore":
		time.Sleep(time.Duration(s.delay.Load()))
		return os.CopyFS(r.flags["--target"][0], os.DirFS(r.path("data", r.args[0])))
	case "dump":
		return r.dump()
	case "forget", "prune":
		return r.forget()
	default:
		return fmt.Errorf("restic %s is not simulated", name)
	}
}

// run is one run of restic.
type run struct {
	*exec.Cmd
	repository string
	args       []string
	flags      map[string][]string
}

func parse(cmd *exec.Cmd) *run {
	r := &run{Cmd: cmd, flags: map[string][]string{}}
	for _, variable := range cmd.Env {
		if path, ok := strings.CutPrefix(variable, "RESTIC_REPOSITORY=/proc/self/fd/3"); ok {
			r.repository = cmd.ExtraFiles[0].Name() + path
		}
	}
	for _, arg := range cmd.Args[2:] {
		if name, value, _ := strings.Cut(arg, "="); strings.HasPrefix(name, "--") {
			r.flags[name] = append(r.flags[name], value)
		} else {
			r.args = append(r.args, arg)
		}
	}
	return r
}

func (r *run) path(names ...string) string {
	return filepath.Join(r.repository, filepath.Join(names...))
}

func (r *run) backUp() error {
	at, err := time.Parse(time.DateTime, r.flags["--time"][0])
	if err != nil {
		return err
	}
	id := fmt.Sprintf("%x", sha256.Sum256(fmt.Append(nil, r.Args)))
	record, err := json.Marshal(map[string]any{"id": id, "time": at, "tags": r.flags["--tag"]})
	if err != nil {
		return err
	}
	if r.Dir != "" {
		err = os.CopyFS(r.path("data", id), os.DirFS(r.Dir))
	} else {
		stream, _ := io.ReadAll(r.Stdin) // it is in memory
		err = errors.Join(os.MkdirAll(r.path("data"), 0o700), os.WriteFile(r.path("data", id), stream, 0o600))
	}
	if err != nil {
		return err
	}
	if err := os.WriteFile(r.path("snapshots", id), record, 0o600); err != nil {
		return err
	}
	return json.NewEncoder(r.Stdout).Encode(map[string]string{"message_type": "summary", "snapshot_id": id})
}

// dump writes nothing for a directory.
func (r *run) dump() error {
	stream, err := os.ReadFile(r.path("data", r.args[0]))
	if err != nil && !errors.Is(err, syscall.EISDIR) {
		return err
	}
	_, err = r.Stdout.Write(stream)
	return err
}

func (r *run) list() error {
	files, err := filepath.Glob(r.path("snapshots", "*"))
	if err != nil {
		return err
	}
	var records []json.RawMessage
	for _, file := range files {
		record, err := os.ReadFile(file)
		if err != nil {
			return err
		}
		records = append(records, record)
	}
	return json.NewEncoder(r.Stdout).Encode(records)
}

func (r *run) forget() error {
	var errs []error
	for _, id := range r.args {
		errs = append(errs, os.Remove(r.path("snapshots", id)), os.RemoveAll(r.path("data", id)))
	}
	return errors.Join(errs...)
}
