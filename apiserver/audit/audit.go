// Package audit records sensitive reads and denied requests as lines of JSON, in files of bounded size. It never
// decides what is sensitive: package auth does. Start at Log.Record.
package audit

import (
	"context"
	"encoding/json"
	"log/slog"
	"path/filepath"
	"strings"
	"time"
)

// Topic is what an entry is about. Each topic has its own files, so a busy topic never rotates out another topic's
// entries.
type Topic string

// The topics.
const (
	Secrets Topic = "secrets" // a caller learned that a Secret exists, or read its value
	Logs    Topic = "logs"    // a caller asked for a container's output
	Shells  Topic = "shells"  // a caller asked for exec, attach or port-forward
	SignIns Topic = "signins" // a user signed in to the web UI, or out of it
	Refused Topic = "refused" // a caller lacked credentials or a permission
)

// Limits on an entry, since callers choose most of its text.
const (
	maxFieldBytes      = 256 // bytes in a field; Kubernetes' names have up to 253
	maxGroups          = 32  // an identity provider may send hundreds
	maxSecretsPerEntry = 100 // a longer list of Secrets continues in further entries
)

// Entry is one line of the log. It must never contain a Secret's value or a token.
type Entry struct {
	Time   time.Time `json:"time"`
	Topic  Topic     `json:"topic"`
	User   string    `json:"user,omitempty"` // "" for an unknown caller
	Groups []string  `json:"groups,omitempty"`
	From   string    `json:"from,omitempty"` // the caller's address
	// ForwardedFor is the client's address according to a proxy. A caller who bypasses the proxy can choose it.
	ForwardedFor string `json:"forwardedFor,omitempty"`

	Verb        string `json:"verb,omitempty"`
	Group       string `json:"apiGroup,omitempty"`
	Resource    string `json:"resource,omitempty"`
	Subresource string `json:"subresource,omitempty"`
	Namespace   string `json:"namespace,omitempty"`
	Name        string `json:"name,omitempty"`
	Path        string `json:"path,omitempty"`

	Container   string   `json:"container,omitempty"`
	Program     string   `json:"program,omitempty"` // the exec command, without its arguments, which may be secret
	RunAs       string   `json:"runAs,omitempty"`   // the user that an exec asks for
	Fresh       bool     `json:"fresh,omitempty"`   // an exec runs in a one-off container
	Secrets     []string `json:"secrets,omitempty"` // the namespace/name of each Secret that a list or watch showed
	Values      bool     `json:"values,omitempty"`  // the caller may see the Secret's values
	Code        int      `json:"code,omitempty"`    // the HTTP status of a denial
	DeniedTopic Topic    `json:"about,omitempty"`   // for a denial: the topic of the denied request
	Skipped     int      `json:"skipped,omitempty"` // the number of rate-limited denials that were omitted
}

// Log is the audit log of one server. A nil *Log records nothing. Safe for concurrent use.
type Log struct {
	files   map[Topic]*rotatingFile
	denials denialLimiter
}

// New returns a log that keeps its files in dir. The directory is created when the first entry is written. Disk errors
// are logged and never fail a request, because users need to read logs most when a disk is full.
func New(dir string, log *slog.Logger) *Log {
	l := &Log{files: map[Topic]*rotatingFile{}}
	for _, topic := range []Topic{Secrets, Logs, Shells, SignIns, Refused} {
		l.files[topic] = &rotatingFile{path: filepath.Join(dir, string(topic)+".jsonl"), limit: maxFileBytes, log: log}
	}
	return l
}

// Record writes an entry before it returns. Denials beyond a user's rate limit are only counted. The limit applies
// separately to each DeniedTopic.
func (l *Log) Record(e Entry) {
	if l == nil || e.Topic == Refused && !l.denials.allow(e.DeniedTopic, truncate(e.User)) {
		return
	}
	e = truncateFields(e)
	for rest := e.Secrets; ; {
		n := min(len(rest), maxSecretsPerEntry)
		e.Secrets, rest = rest[:n], rest[n:]
		l.write(e)
		if len(rest) == 0 {
			return
		}
	}
}

// Run writes the counts of skipped denials and resets the rate limits, once a minute. It closes the files when ctx is
// done.
func (l *Log) Run(ctx context.Context) error {
	ticker := time.NewTicker(denialPeriod)
	defer ticker.Stop()
	for ctx.Err() == nil {
		select {
		case <-ticker.C:
		case <-ctx.Done():
		}
		for _, summary := range l.denials.reset() {
			l.write(summary)
		}
	}
	for _, f := range l.files {
		f.close()
	}
	return nil
}

func (l *Log) write(e Entry) {
	e.Time = time.Now().UTC()
	line, err := json.Marshal(e)
	if err != nil {
		panic("audit: an entry cannot be encoded: " + err.Error()) // it has only strings, numbers and the time
	}
	l.files[e.Topic].append(append(line, '\n'))
}

// truncateFields returns e with every field cut to its limit.
func truncateFields(e Entry) Entry {
	for _, text := range []*string{
		&e.User, &e.From, &e.Verb, &e.Group, &e.Resource, &e.Subresource,
		&e.Namespace, &e.Name, &e.Path, &e.Container, &e.Program, &e.RunAs,
	} {
		*text = truncate(*text)
	}
	groups := e.Groups[:min(len(e.Groups), maxGroups)]
	e.Groups = nil
	for _, group := range groups {
		e.Groups = append(e.Groups, truncate(group))
	}
	return e
}

func truncate(text string) string {
	if len(text) <= maxFieldBytes {
		return text
	}
	return strings.ToValidUTF8(text[:maxFieldBytes], "") + "…"
}
