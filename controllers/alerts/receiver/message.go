package receiver

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/util/duration"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// TestReason is the reason of the alert that `mainstay alerts test` sends.
const TestReason = "Test"

const (
	maxEntries    = 10  // nobody reads more in a chat
	maxTitleBytes = 150 // about one line of an inbox
)

// Message is what a receiver gets in one request.
type Message struct {
	Cluster string
	UIURL   string         // the address of the web UI, ending in a slash; "" if it has none
	Changes []object.Alert // oldest first; an alert may fire, escalate and resolve in one message
	Firing  []object.Alert // all that fire now; only Alertmanager gets them
	Dropped int            // alerts that fired and resolved, and are missing from Changes
	Now     time.Time
}

// ID identifies the message. It stays the same when the message is sent again, also by another server.
func (m Message) ID() string {
	hash := sha256.New()
	fmt.Fprintln(hash, m.Cluster)
	for _, a := range m.Changes {
		fmt.Fprintln(hash, a.ID, a.Severity+a.Replaces.Reason, a.EndsAt != nil)
	}
	return fmt.Sprintf("%.16x", hash.Sum(nil))
}

// link returns the URL of a page of the web UI, or "".
func (m Message) link(page string) string {
	if m.UIURL == "" || page == "" {
		return ""
	}
	return m.UIURL + page
}

// latest returns the last change of each alert: the critical ones, then warnings, then those that have resolved.
func (m Message) latest() (alerts []object.Alert) {
	for i, a := range m.Changes {
		if !slices.ContainsFunc(m.Changes[i+1:], hasID(a.ID)) {
			alerts = append(alerts, a)
		}
	}
	slices.SortStableFunc(alerts, func(a, b object.Alert) int { return cmp.Compare(levelOf(b), levelOf(a)) })
	return alerts
}

func hasID(id string) func(object.Alert) bool { return func(a object.Alert) bool { return a.ID == id } }

// level is how urgent a change is.
type level int

const (
	resolved level = iota
	warning
	critical
)

func levelOf(a object.Alert) level {
	switch {
	case a.EndsAt != nil:
		return resolved
	case a.Severity == object.SeverityCritical:
		return critical
	}
	return warning
}

// headline states an alert in one line, such as "✗ prod: Down: …".
func (m Message) headline(a object.Alert) string {
	icon, state := "⚠", "Degraded"
	switch {
	case a.Reason == TestReason:
		state = "Test"
	case a.EndsAt != nil:
		icon, state = "✓", "Resolved after "+duration.HumanDuration(a.EndsAt.Sub(a.StartsAt.Time))
	case a.Escalated:
		icon, state = "✗", "Now Down"
	case a.Severity == object.SeverityCritical:
		icon, state = "✗", "Down"
	}
	return display.OneLine(fmt.Sprintf("%s %s: %s: %s", icon, m.Cluster, state, a.Cause))
}

// title returns the headline of a single alert, or counts the alerts.
func (m Message) title() string {
	alerts := m.latest()
	if len(alerts) == 1 {
		return Truncate(m.headline(alerts[0]), maxTitleBytes)
	}
	counts := map[level]int{}
	for _, a := range alerts {
		counts[levelOf(a)]++
	}
	var parts []string
	for i, word := range []string{"Down", "Degraded", "resolved"} {
		if n := counts[critical-level(i)]; n > 0 {
			parts = append(parts, fmt.Sprint(n, " ", word))
		}
	}
	return fmt.Sprintf("%s: %d alerts: %s", m.Cluster, len(alerts), strings.Join(parts, ", "))
}

// style says how a service's text is written.
type style struct {
	maxBytes   int
	maxEntries int
	escape     func(text string) string
	link       func(url string) string
}

func unchanged(text string) string { return text }

// text returns as many entries as fit, and counts the rest.
func (m Message) text(s style) string {
	const footerBytes = 200
	var blocks []string
	alerts, shown, room := m.latest(), 0, s.maxBytes-footerBytes
	if len(alerts) > 1 {
		blocks = append(blocks, s.escape(m.title()))
		room -= len(blocks[0])
	}
	for _, a := range alerts[:min(len(alerts), s.maxEntries)] {
		entry := m.entry(a, s)
		if shown > 0 && len(entry) > room {
			break
		}
		blocks = append(blocks, Truncate(entry, room))
		room -= len(entry) + len("\n\n")
		shown++
	}
	if footer := m.footer(len(alerts) - shown); footer != "" {
		blocks = append(blocks, s.escape(footer))
	}
	return strings.Join(blocks, "\n\n")
}

func (m Message) entry(a object.Alert, s style) string {
	lines := []string{s.escape(m.headline(a))}
	if a.EndsAt != nil {
		return lines[0]
	}
	if a.Command != "" {
		lines = append(lines, s.escape("Run: "+display.OneLine(a.Command)))
	}
	for _, l := range m.links(a) {
		lines = append(lines, l.title+": "+s.link(l.url))
	}
	return strings.Join(lines, "\n")
}

type link struct{ title, url string }

// links returns the pages that explain a firing alert, the most specific first.
func (m Message) links(a object.Alert) []link {
	all := []link{{"Log", m.link(a.LogPage)}, {"Details", m.link(a.Page)}}
	return slices.DeleteFunc(all, func(l link) bool { return l.url == "" || a.EndsAt != nil })
}

func (m Message) footer(omitted int) string {
	var sentences []string
	if omitted > 0 {
		sentences = append(sentences, fmt.Sprintf("And %d more: mainstay health lists what is failing now.", omitted))
	}
	if m.Dropped > 0 {
		const text = "%d earlier alerts fired and resolved while this receiver was unreachable."
		sentences = append(sentences, fmt.Sprintf(text, m.Dropped))
	}
	return strings.Join(sentences, " ")
}

// Truncate shortens a text to at most maxBytes. A truncated text ends in an ellipsis.
func Truncate(text string, maxBytes int) string {
	const ellipsis = "…"
	if len(text) <= maxBytes {
		return text
	}
	return strings.ToValidUTF8(text[:maxBytes-len(ellipsis)], "") + ellipsis
}
