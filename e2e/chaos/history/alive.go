package history

import (
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"time"
)

// expectedEvery is the longest average interval between records of each type. Even a busy machine records most of them
// many times as often, but only few tokens are created while leaders are being killed.
var expectedEvery = map[string]time.Duration{
	"linear reads":   2 * time.Second,
	"local reads":    2 * time.Second,
	"at least reads": 2 * time.Second,
	"events":         2 * time.Second,
	"answers":        2 * time.Second,
	"writes refused": 2 * time.Second,
	"tokens":         30 * time.Second,
}

// maxOutage is how long the cluster may go without answering, and how long a commit may take to become active, while
// only a minority of servers is down. Several things take a few seconds: a client's failover, a leader election, and
// the restart of all servers after a crash. A machine that is busy with other work gets more time.
const maxOutage = float64(15 * time.Second)

// Seen counts the records of each type.
func (h *History) Seen() map[string]int {
	seen := map[string]int{"tokens": len(h.Tokens), "answers": len(h.Answers), "writes refused": len(h.Writes)}
	for _, r := range h.Reads {
		seen[string(r.Level)+" reads"]++
	}
	for range h.events() {
		seen["events"]++
	}
	return seen
}

// Sufficient reports the record types that are too rare for the other checks to prove much.
func (h *History) Sufficient() error {
	var missing []error
	seen := h.Seen()
	took := time.Duration(float64(h.Until-h.From) / max(1, h.Slowness))
	for _, what := range slices.Sorted(maps.Keys(expectedEvery)) {
		if least := int(took / expectedEvery[what]); seen[what] < least {
			err := fmt.Errorf("too little was recorded: %d %s in %s, want at least %d", seen[what], what, took, least)
			missing = append(missing, err)
		}
	}
	return errors.Join(missing...)
}

// Silence returns the longest time that the prober went without an answer.
func (h *History) Silence() (longest time.Duration) {
	last := h.From
	for _, at := range append(slices.Clone(h.Answers), h.Until) {
		longest = max(longest, at-last)
		last = at
	}
	return longest
}

// Wait returns the longest time from the push of a valid commit until a client first saw it or a later one.
func (h *History) Wait() (longest time.Duration) {
	seen := h.seen()
	shown := h.Until
	for n := len(h.Pushes) - 1; n > 0; n-- {
		if at, ok := seen[n]; ok {
			shown = min(shown, at)
		}
		if push := h.Pushes[n]; push.Parts > 0 {
			longest = max(longest, shown-push.Began)
		}
	}
	return longest
}

// Alive returns an error if the cluster went too long without answering or without activating a commit.
func (h *History) Alive() error {
	v := violations{promise: "the cluster survives the loss of a minority"}
	limit := time.Duration(maxOutage * max(1, h.Slowness))
	if silence := h.Silence(); silence > limit {
		v.add("no server answered for %s", silence)
	}
	if wait := h.Wait(); wait > limit {
		v.add("a commit was still not in force after %s", wait)
	}
	return v.err()
}

// ReadOnly reports requests to change something that were not refused (P1).
func (h *History) ReadOnly() error {
	v := violations{promise: "P1 Git is the only way in"}
	for _, w := range h.Writes {
		if w.Code != http.StatusMethodNotAllowed {
			v.add("%s answered %s %s at %s with %d", w.Server, w.Method, w.Path, w.At, w.Code)
		}
	}
	return v.err()
}
