package host

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// freezePollInterval is short, because it adds to the time for which containers are frozen.
const freezePollInterval = 2 * time.Millisecond

// freezer is the interface of one version of cgroups for suspending processes.
type freezer struct {
	control      string // the file to write
	freeze, thaw string // its values
	state        string // the file to read
	frozen       string // what that contains once all processes are suspended
}

func (g Cgroup) freezerFiles() freezer {
	if g.freezer != "" {
		file := filepath.Join(g.freezer, "freezer.state")
		return freezer{
			control: file,
			freeze:  "FROZEN",
			thaw:    "THAWED",
			state:   file,
			frozen:  "FROZEN",
		}
	}
	return freezer{
		control: filepath.Join(g.unified, "cgroup.freeze"),
		freeze:  "1",
		thaw:    "0",
		state:   filepath.Join(g.unified, "cgroup.events"),
		frozen:  "frozen 1",
	}
}

func (f freezer) isFrozen() bool {
	state, _ := os.ReadFile(f.state)
	return strings.Contains(string(state), f.frozen)
}

// Freeze suspends all processes of some cgroups until thaw is called, whose error is runtime.ErrThawed if some have
// resumed earlier. A watchdog process resumes them after limit, or when this process dies. In case that dies too, the
// file record lists them for ThawRecorded.
func Freeze(ctx context.Context, groups []Cgroup, limit time.Duration, record string) (thaw func() error, err error) {
	var freezers []freezer
	var undo []byte
	for _, group := range groups {
		if group.freezer == "" && group.unified == "" {
			return nil, errors.New("a container has no cgroup with a freezer")
		}
		f := group.freezerFiles()
		freezers = append(freezers, f)
		undo = fmt.Appendln(undo, f.thaw, f.control)
	}
	if err := os.WriteFile(record, undo, 0o600); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeoutCause(ctx, limit, fmt.Errorf("a process was still busy after %s", limit))
	defer cancel()
	stopWatchdog, err := startThawWatchdog(limit, record)
	if err != nil {
		_ = os.Remove(record) // nothing is frozen
		return nil, fmt.Errorf("start the watchdog, which needs sh, timeout and cat: %w", err)
	}
	thaw = func() error {
		defer stopWatchdog()
		if !allFrozen(freezers) {
			return cmp.Or(ThawRecorded(record), runtime.ErrThawed)
		}
		return ThawRecorded(record)
	}
	if err := freezeAll(ctx, freezers); err != nil {
		_ = thaw() // it would only add that they were not frozen
		return nil, err
	}
	return thaw, nil
}

func allFrozen(freezers []freezer) bool {
	return !slices.ContainsFunc(freezers, func(f freezer) bool { return !f.isFrozen() })
}

// freezeAll repeats its request, because cgroup v1 can miss a process that is being created.
func freezeAll(ctx context.Context, freezers []freezer) error {
	for ctx.Err() == nil {
		for _, f := range freezers {
			if err := writeExisting(f.control, f.freeze); err != nil {
				return err
			}
		}
		if allFrozen(freezers) {
			return nil
		}
		backoff.Sleep(ctx, freezePollInterval)
	}
	return context.Cause(ctx)
}

// ThawRecorded resumes the cgroups that Freeze has listed in a file, and deletes the file. It need not exist.
func ThawRecorded(record string) error {
	content, err := os.ReadFile(record)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for line := range strings.Lines(string(content)) {
		value, file, _ := strings.Cut(strings.TrimSpace(line), " ")
		if thawErr := writeExisting(file, value); !errors.Is(thawErr, fs.ErrNotExist) {
			err = errors.Join(err, thawErr)
		}
	}
	if err != nil {
		return err
	}
	return os.RemoveAll(record)
}

func writeExisting(path, value string) error {
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_TRUNC, 0)
	if err != nil {
		return err
	}
	_, err = file.WriteString(value)
	return errors.Join(err, file.Close())
}

// watchdogScript waits until its input ends, or for $1 seconds. Then it does what ThawRecorded does with $2.
const watchdogScript = `trap '' HUP INT TERM
timeout -s KILL "$1" cat </dev/null || exit
echo ready
timeout -s KILL "$1" cat
while read -r value file; do
	echo "$value" >"$file"
done <"$2" && rm "$2"`

// startThawWatchdog returns when watchdogScript is ready.
func startThawWatchdog(limit time.Duration, record string) (stop func(), err error) {
	seconds := strconv.Itoa(int(limit/time.Second) + 1)
	watchdog, err := StartWatchdog(watchdogScript, []string{"mainstay-thaw", seconds, record}, nil)
	if err != nil {
		return nil, err
	}
	return func() {
		watchdog.Trigger("")
		_ = watchdog.Wait() // the caller has already done its work
	}, nil
}
