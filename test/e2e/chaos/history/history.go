// Package history checks whether what clients saw of a cluster under faults was consistent. Package chaos does the
// recording. A history can be saved to a file and checked again. Start at History.Check.
package history

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"time"
)

// History is everything that clients saw in one run. All times are durations since the run began.
//
// Every commit has a number, its generation, which all its objects carry. This makes it easy to detect a response that
// mixes two commits.
type History struct {
	Pushes  []Push   // by generation, from 0; generation 0 was active everywhere before recording began
	Reads   []Read   // unordered
	Watches []Watch  // one for each client that watched
	Tokens  []Token  // join tokens whose creation was acknowledged
	Final   []Server // the state of each server after the run

	From, Until time.Duration   // start and end of the recording
	Answers     []time.Duration // when the continuous prober got a response from any server
	Writes      []Write         // responses to write requests

	// Slowness is how many times longer than usual everything took, because the machine was busy with other work. 0
	// counts as 1.
	Slowness float64
}

// Push is a commit made in the repository.
type Push struct {
	Generation int
	Began      time.Duration // just before the commit was made: no earlier response may show it
	// Parts is the number of objects that the commit declares: part-0, part-1 and so on. If it is 0, the commit must be
	// rejected.
	Parts int
}

// Level is the consistency that a read asked for.
type Level string

const (
	Linear  Level = "linear"   // no resourceVersion: the current state
	Local   Level = "local"    // resourceVersion=0: any state that the server has
	AtLeast Level = "at least" // resourceVersion=n: version n or newer
)

// Read is a response that shows objects of commits. Failed requests are not recorded.
type Read struct {
	Client, Server string
	Level          Level
	Began, Ended   time.Duration
	Wanted         uint64         // the version that an AtLeast read asked for
	Version        uint64         // the list's resourceVersion; 0 if a single object was read
	Parts          map[string]int // generation by object name
}

// Watch is everything that one client received about one kind, from any server.
type Watch struct {
	Client, Kind string
	Segments     []Segment
}

// Segment is a list and the watch events that followed it, up to the client's next list. The events may come from
// several servers.
type Segment struct {
	Version uint64            // of the list
	Objects map[string]uint64 // resourceVersion by name, in the list
	Events  []Event
	// Settled is the state after the run, when the client had received every change. Only the last segment has it.
	Settled map[string]uint64
}

// Event is one event of a watch.
type Event struct {
	At         time.Duration
	Server     string
	Type       string // as in Kubernetes: ADDED, MODIFIED, DELETED or BOOKMARK
	Name       string
	Version    uint64
	Generation int // -1 if the object belongs to no generation
}

// Token is a join token.
type Token struct {
	ID string
	At time.Duration // when its creation was acknowledged
}

// Write is a server's response to a write request.
type Write struct {
	At                   time.Duration
	Server, Method, Path string
	Code                 int // HTTP status
}

// Server is the state of a server after all faults were repaired.
type Server struct {
	Name   string
	Parts  map[string]int // as a Local read shows them
	Tokens []string
}

// Check checks the history against every promise. It returns an error for each promise that was broken, or nil.
func (h *History) Check() error {
	return errors.Join(
		h.CheckCoverage(),
		h.CheckAvailability(),
		h.CheckReadOnly(),
		h.CheckAtomicity(),
		h.CheckLinearizability(),
		h.CheckFreshness(),
		h.CheckVersionOrder(),
		h.CheckWatches(),
		h.CheckDurability(),
	)
}

// Load reads a history that Save wrote.
func Load(path string) (*History, error) {
	raw, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("read history: %w", err)
	}
	h := &History{}
	if err := json.Unmarshal(raw, h); err != nil {
		return nil, fmt.Errorf("read history %s: %w", path, err)
	}
	return h, nil
}

// Save writes the history to a file.
func (h *History) Save(path string) error {
	raw, err := json.Marshal(h)
	if err != nil {
		return fmt.Errorf("save history: %w", err)
	}
	return os.WriteFile(path, raw, 0o644)
}

// maxViolations is how many violations of one promise are reported: one bug can cause thousands.
const maxViolations = 5

// violations collects the violations of one promise.
type violations struct {
	promise string
	first   []error
	count   int
}

func (v *violations) add(format string, args ...any) {
	v.count++
	if v.count <= maxViolations {
		v.first = append(v.first, fmt.Errorf(v.promise+": "+format, args...))
	}
}

// err returns the violations as one error, or nil if there are none.
func (v *violations) err() error {
	if more := v.count - len(v.first); more > 0 {
		v.first = append(v.first, fmt.Errorf("%s: and %d more", v.promise, more))
	}
	return errors.Join(v.first...)
}
