package restic

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"regexp"
	"strings"
	"time"
)

// restic's exit codes. Version 0.14 has only the first.
const (
	exitIncomplete    = 3
	exitLocked        = 11
	exitWrongPassword = 12
)

const (
	// maxRetryDelay is the longest pause before a retry for which restic may wait. It gets there after half a minute
	// of failures, and would go on for 15 minutes.
	maxRetryDelay = 20 * time.Second
	// maxReason bounds restic's part of an error message.
	maxReason = 300
)

var (
	errLocked = errors.New("the repository is locked by another host: " +
		"the lock expires 30 minutes after its process has exited")
	errWrongPassword = errors.New("the password does not open the repository: start the cluster with the key " +
		"that its backups were created with")
	errIncomplete = errors.New("some files could not be read")
	errGaveUp     = errors.New("restic has retried for too long")
)

// message is a line of restic's output with --json.
type message struct {
	Type    string          `json:"message_type"`
	Message string          `json:"message"`
	Error   json.RawMessage `json:"error"`
	During  string          `json:"during"`
	Item    string          `json:"item"`

	Done       int64  `json:"bytes_done"`
	Processed  int64  `json:"total_bytes_processed"`
	SnapshotID string `json:"snapshot_id"`
}

// parseMessage returns the zero value for a line of text.
func parseMessage(line []byte) (m message) {
	_ = json.Unmarshal(line, &m)
	return m
}

// errorOutput picks the lines of restic's error output that explain a failure.
type errorOutput struct {
	abort   func(error)
	inspect func(line []byte) error // may be nil

	first, fatal string
	retried      string // the error of the last request that was retried
	locked       bool
}

var retryLine = regexp.MustCompile(`returned error, retrying after (\S+): (.*)`)

func (o *errorOutput) add(line []byte) {
	if o.inspect != nil {
		if err := o.inspect(line); err != nil {
			o.abort(err)
		}
	}
	m := parseMessage(line)
	text := cmp.Or(m.Message, string(line))
	retry := retryLine.FindStringSubmatch(text)
	switch {
	case retry != nil:
		o.retried = retry[2]
		if delay, _ := time.ParseDuration(retry[1]); delay > maxRetryDelay {
			o.fatal = o.retried
			o.abort(errGaveUp)
		}
	case strings.Contains(text, "repository is already locked"):
		o.locked = true
	case m.Type == "exit_error", strings.HasPrefix(text, "Fatal: "):
		o.fatal = cmp.Or(o.fatal, strings.TrimPrefix(text, "Fatal: "))
	case m.Type == "":
		o.first = cmp.Or(o.first, text)
	}
}

// reason returns the most telling line.
func (o *errorOutput) reason() string {
	if strings.HasPrefix(strings.ToLower(o.fatal), "there were ") { // only counts the errors
		return cmp.Or(o.first, o.retried, o.fatal)
	}
	return cmp.Or(o.fatal, o.retried, o.first)
}

// explain returns the error of a restic command that has failed.
func (r *Repo) explain(verb string, err error, output *errorOutput) error {
	exit, exited := errors.AsType[*exec.ExitError](err)
	reason, _, _ := strings.Cut(r.scrub(cmp.Or(output.reason(), err.Error())), "\n")
	switch {
	case errors.Is(err, exec.ErrNotFound):
		return errors.New("restic is not installed: install it on this machine")
	case !exited:
	case exit.ExitCode() == exitIncomplete && verb == "backup":
		return errIncomplete
	case exit.ExitCode() == exitWrongPassword, strings.Contains(output.fatal, "wrong password or no key found"):
		return errWrongPassword
	case exit.ExitCode() == exitLocked, output.locked:
		return errLocked
	}
	return fmt.Errorf("restic %s: %s", verb, shorten(reason))
}

func shorten(text string) string {
	if len(text) <= maxReason {
		return text
	}
	return strings.ToValidUTF8(text[:maxReason/2]+" ... "+text[len(text)-maxReason/2:], "")
}
