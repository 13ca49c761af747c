// Package audit records sensitive reads and refusals as lines of JSON, in files of bounded size. It never decides what
// is sensitive: package api does. Start at Log.Record.
package audit

import (
	"context"
	"encoding/json"
	"log/slog"
	"path/filepath"
	"strings"
	"time"
)

// Topic is what an entry is about. Each topic has files of its own, so entries never push out those of another topic.
type Topic string

// The topics.
const (
	Secrets Topic = "secrets" // a caller learned that a Secret exists, or read its value
	Logs    Topic = "logs"    // a caller asked for a container's output
	Shells  Topic = "shells"  // a caller asked for exec, attach or port-forward
	Refused Topic = "refused" // a caller lacked credentials or a right
)

// Limits on an entry, since callers choose most of its text.
const (
	maxText   = 256 // bytes in a field; Kubernetes' names have up to 253
	maxGroups = 32  // an identity provider may send hundreds
	maxNames  = 100 // a longer list of Secrets continues in further entries
)

// Entry is one line of the log. It must never contain a Secret's value or a token.
type Entry struct {
	Time   time.Time `json:"time"`
	Topic  Topic     `json:"topic"`
	User   string    `json:"user,omitempty"` // "" for an unknown caller
	Groups []string  `json:"groups,omitempty"`
	From   string    `json:"from,omitempty"` // the caller's address

	Verb        string `json:"verb,omitempty"`
	Group       string `json:"apiGroup,omitempty"`
	Resource    string `json:"resource,omitempty"`
	Subresource string `json:"subresource,omitempty"`
	Namespace   string `json:"namespace,omitempty"`
	Name        string `json:"name,omitempty"`
	Path        string `json:"path,omitempty"`

	Container string   `json:"container,omitempty"`
	Program   string   `json:"program,omitempty"` // of an exec, without its arguments, which may be secret
	Secrets   []string `json:"secrets,omitempty"` // the namespace/name of each Secret that a list or watch showed
	Values    bool     `json:"values,omitempty"`  // the caller may see the Secret's values
	Code      int      `json:"code,omitempty"`    // the HTTP status of a refusal
	About     Topic    `json:"about,omitempty"`   // of a refusal: the topic that the request would have had
	Skipped   int      `json:"skipped,omitempty"` // further refusals of the user, which were only counted
}

// Log is the audit log of one server. A nil *Log records nothing. Safe for concurrent use.
type Log struct {
	files    map[Topic]*file
	refusals refusals
}

// New returns a log with its files in dir, which is created with the first entry. Errors of the disk are reported to
// log and fail no request, because people need to read logs most when a disk is full.
func New(dir string, log *slog.Logger) *Log {
	l := &Log{files: map[Topic]*file{}}
	for _, topic := range []Topic{Secrets, Logs, Shells, Refused} {
		l.files[topic] = &file{path: filepath.Join(dir, string(topic)+".jsonl"), limit: maxFile, log: log}
	}
	return l
}

// Record writes an entry before it returns. Refusals beyond a user's allowance are only counted. A user has
// one allowance for each value of About.
func (l *Log) Record(e Entry) {
	if l == nil || e.Topic == Refused && !l.refusals.admit(e.About, shorten(e.User)) {
		return
	}
	e = bounded(e)
	for rest := e.Secrets; ; {
		n := min(len(rest), maxNames)
		e.Secrets, rest = rest[:n], rest[n:]
		l.write(e)
		if len(rest) == 0 {
			return
		}
	}
}

// Run writes the counts of skipped refusals and renews the allowances, once a minute. It closes the files when ctx
// ends.
func (l *Log) Run(ctx context.Context) error {
	ticker := time.NewTicker(refusalPeriod)
	defer ticker.Stop()
	for ctx.Err() == nil {
		select {
		case <-ticker.C:
		case <-ctx.Done():
		}
		for _, summary := range l.refusals.renew() {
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

// bounded returns e with every field cut to its limit.
func bounded(e Entry) Entry {
	for _, text := range []*string{
		&e.User, &e.From, &e.Verb, &e.Group, &e.Resource, &e.Subresource,
		&e.Namespace, &e.Name, &e.Path, &e.Container, &e.Program,
	} {
		*text = shorten(*text)
	}
	groups := e.Groups[:min(len(e.Groups), maxGroups)]
	e.Groups = nil
	for _, group := range groups {
		e.Groups = append(e.Groups, shorten(group))
	}
	return e
}

func shorten(text string) string {
	if len(text) <= maxText {
		return text
	}
	return strings.ToValidUTF8(text[:maxText], "") + "…"
}
