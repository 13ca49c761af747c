package build

import (
	"encoding/base64"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/redact"
	"github.com/mainstay-cluster/mainstay/internal/wakeup"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

const (
	// maxLineBytes is about where a long line is broken.
	maxLineBytes = 16 << 10
	// minSecretLine is the length from which a line of a secret with several is hidden. Shorter ones are brackets.
	minSecretLine = 4
)

// output turns a build's progress into its steps and its log. Secret values are removed before anything is stored. It
// is safe for concurrent use.
type output struct {
	secrets      *redact.Filter      // for what the steps print
	guess        func(string) string // likewise, for what only seems to be secret
	hide         func(string) string // for their names, and the error
	stepsChanged wakeup.Signal

	mu      sync.Mutex
	log     io.WriteCloser   // guarded by mu
	steps   []*step          // in the order in which they started; guarded by mu
	byID    map[string]*step // guarded by mu
	printer []*step          // those that have printed something, the latest last; guarded by mu
}

// step is a step of a build. Its number is 0 if it stands for the whole build.
type step struct {
	object.BuildStep
	number  int
	started time.Time
	partial map[runtime.Stream]string // the last line, which has not been redacted, because it is incomplete
	tail    string                    // the end of its output
}

func newOutput(log io.WriteCloser, secrets map[string][]byte, args map[string]string) *output {
	return &output{
		secrets:      filterOf(secrets),
		guess:        redact.ForBuild(nil, args),
		hide:         redact.ForBuild(secrets, args),
		stepsChanged: wakeup.New(),
		log:          log,
		byID:         map[string]*step{},
	}
}

func filterOf(secrets map[string][]byte) *redact.Filter {
	var values []string
	for _, value := range secrets {
		whole := strings.TrimSpace(string(value))
		values = append(values, base64.RawStdEncoding.EncodeToString(value))
		for line := range strings.Lines(whole) {
			line = strings.TrimSpace(line)
			if line == whole || len(line) >= minSecretLine {
				values = append(values, line)
			}
		}
	}
	return redact.NewFilter(values...)
}

func (o *output) add(p runtime.BuildProgress) {
	o.mu.Lock()
	defer o.mu.Unlock()
	s := o.byID[p.Step]
	if s == nil {
		s = &step{started: time.Now(), partial: map[runtime.Stream]string{}}
		o.byID[p.Step] = s
		if p.Step != "" {
			o.steps = append(o.steps, s)
			s.number = len(o.steps)
		}
	}
	if p.Output != nil {
		o.print(s, p.Stream, string(p.Output))
		return
	}
	if s.Name == "" {
		s.Name = o.hide(p.Name) // a shortened URL would no longer show that it has a password
		o.writeLine(s, s.Name)
		o.stepsChanged.Send()
	}
	if p.Done && !s.Done {
		s.Done, s.Cached = true, p.Cached
		o.writeLine(s, s.outcome())
		o.stepsChanged.Send()
	}
}

func (s *step) outcome() string {
	if s.Cached {
		return "CACHED"
	}
	return fmt.Sprintf("DONE %.1fs", time.Since(s.started).Seconds())
}

// print adds what a step has printed. A secret may continue in the next call, so only whole lines are redacted.
func (o *output) print(s *step, stream runtime.Stream, text string) {
	text = s.partial[stream] + text
	for {
		line, rest, isWhole := strings.Cut(text, "\n")
		if !isWhole {
			break
		}
		o.printLine(s, line)
		text = rest
	}
	if len(text) > maxLineBytes {
		head, rest := o.secrets.Cut(text)
		o.printLine(s, head)
		text = rest
	}
	s.partial[stream] = text
}

func (o *output) printLine(s *step, line string) {
	line = o.guess(o.secrets.Hide(line))
	o.writeLine(s, line)
	s.tail += line + "\n"
	if excess := len(s.tail) - object.MaxBuildOutputBytes; excess > 0 {
		s.tail = s.tail[excess:]
		if _, wholeLines, _ := strings.Cut(s.tail, "\n"); wholeLines != "" {
			s.tail = wholeLines
		}
	}
	if s.number > 0 {
		o.printer = append(slices.DeleteFunc(o.printer, func(other *step) bool { return other == s }), s)
	}
}

func (o *output) writeLine(s *step, line string) {
	if s.number > 0 {
		line = fmt.Sprintf("#%d %s", s.number, line)
	}
	_, _ = io.WriteString(o.log, line+"\n") // a build does not fail for want of its log
}

// currentSteps returns the steps as servers store them.
func (o *output) currentSteps() (steps []object.BuildStep) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, s := range o.steps[max(0, len(o.steps)-object.MaxBuildSteps):] {
		stored := s.BuildStep
		stored.Name = strings.ToValidUTF8(s.Name[:min(len(s.Name), object.MaxBuildStepBytes)], "")
		steps = append(steps, stored)
	}
	return steps
}

// finish closes the log. It returns failure, which may be nil, with the end of the output of the step that has failed.
func (o *output) finish(failure *object.BuildFailure) *object.BuildFailure {
	o.mu.Lock()
	defer o.mu.Unlock()
	defer o.log.Close()
	for _, s := range o.steps {
		for _, stream := range slices.Sorted(maps.Keys(s.partial)) {
			if s.partial[stream] != "" {
				o.printLine(s, s.partial[stream])
			}
		}
	}
	if failure == nil {
		return nil
	}
	failure.Message = o.hide(failure.Message)
	o.writeLine(&step{}, "ERROR: "+failure.Message)
	for _, s := range o.printer {
		if !s.Done {
			failure.Output = strings.ToValidUTF8(s.tail, "")
		}
	}
	return failure
}
