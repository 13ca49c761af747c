package notify

import (
	"context"
	"crypto/sha256"
	"fmt"
	"os"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/controllers/alerts/receiver"
	"github.com/mainstay-cluster/mainstay/forge"
	"github.com/mainstay-cluster/mainstay/forge/rest"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/redact"
)

// Webhook is called when a commit reaches its outcome.
type Webhook struct {
	receiver.Target      // of the type json or slack
	Alerts          bool // it gets alerts, too
}

// ReadWebhooks reads a file with one webhook per line: "json URL SECRET" or "slack URL", optionally followed by
// alerts=true or alerts=false. Lines that begin with # are ignored. Errors never contain a URL. There are no
// webhooks if file is "".
func ReadWebhooks(file string) (hooks []*Webhook, err error) {
	if file == "" {
		return nil, nil
	}
	content, err := os.ReadFile(file)
	if err != nil {
		return nil, fmt.Errorf("read webhooks file: %w", err)
	}
	for i, line := range strings.Split(string(content), "\n") {
		words := strings.Fields(line)
		if len(words) == 0 || strings.HasPrefix(words[0], "#") {
			continue
		}
		hook, ok := parseWebhook(words)
		if !ok {
			return nil, fmt.Errorf("%s:%d: expected `json URL SECRET` or `slack URL`, with an http(s) URL, "+
				"and optionally alerts=true or alerts=false", file, i+1)
		}
		hooks = append(hooks, hook)
	}
	return hooks, nil
}

func parseWebhook(words []string) (*Webhook, bool) {
	alerts := words[0] == object.ReceiverSlack // a program that reads JSON may not expect a new payload
	if last := words[len(words)-1]; len(words) > 1 && (last == "alerts=true" || last == "alerts=false") {
		alerts, words = last == "alerts=true", words[:len(words)-1]
	}
	limit := map[string]int{object.ReceiverJSON: 3, object.ReceiverSlack: 2}[words[0]]
	if len(words) < 2 || len(words) > limit {
		return nil, false
	}
	hook := &Webhook{Target: receiver.Target{Type: words[0], Address: redact.NewSecret(words[1])}, Alerts: alerts}
	if len(words) == 3 {
		hook.SigningKey = redact.NewSecret(words[2])
	}
	return hook, hook.Check() == nil
}

// Listener returns the listener that calls the webhook.
func (h *Webhook) Listener() Listener {
	// The name is public, so it must not reveal the URL.
	name := fmt.Sprintf("webhook-%.4x", sha256.Sum256([]byte(h.Type+" "+h.Address.Reveal())))
	return Listener{Name: name, Notify: h.send}
}

func (h *Webhook) send(ctx context.Context, n Notification) error {
	var body any = jsonPayload(n)
	if h.Type == object.ReceiverSlack {
		body = slackPayload(n)
	}
	if err := h.Post(ctx, body); err != nil {
		return fmt.Errorf("call %s: %w", h.Listener().Name, err)
	}
	return nil
}

// Payload is the payload of a JSON webhook.
type Payload struct {
	ID         string                     `json:"id"` // unchanged when a notification is resent
	Cluster    string                     `json:"cluster"`
	Repository string                     `json:"repository"`
	Branch     string                     `json:"branch"`
	Commit     string                     `json:"commit"`
	Author     string                     `json:"author"`
	Subject    string                     `json:"subject"`
	Phase      string                     `json:"phase"` // Converged, Failed, Rejected, Held or Superseded
	Message    string                     `json:"message"`
	Problems   []object.Problem           `json:"problems,omitempty"` // why it was rejected; the first 50
	EndedAt    *metav1.Time               `json:"endedAt"`
	RolledBack bool                       `json:"takenBack,omitempty"` // an earlier revision is active again
	Ordered    *object.RequestedDeletions `json:"ordered,omitempty"`   // deletions that the commit message requests
}

func jsonPayload(n Notification) Payload {
	spec, status := n.Revision.Spec, n.Revision.Status
	return Payload{
		ID:         fmt.Sprintf("%.16x", sha256.Sum256([]byte(n.Cluster+" "+spec.Commit+" "+n.key()))),
		Cluster:    n.Cluster,
		Repository: n.Repo,
		Branch:     spec.Branch,
		Commit:     spec.Commit,
		Author:     spec.Author,
		Subject:    spec.Subject,
		Phase:      status.Phase,
		Message:    n.Text,
		Problems:   status.Problems,
		EndedAt:    status.EndedAt,
		RolledBack: status.RolledBack,
		Ordered:    n.Revision.RequestedDeletions(),
	}
}

var slackIcons = map[forge.State]string{
	forge.Success: "✓",
	forge.Failure: "✗",
	forge.Stopped: "–",
}

// slackPayload returns the notification as a message for Slack, without formatting and link previews.
func slackPayload(n Notification) any {
	const limit = 1000 // Slack collapses longer messages
	author, _, _ := strings.Cut(n.Revision.Spec.Author, " <")
	icon := slackIcons[n.State]
	if n.Revision.RequestedDeletions() != nil || n.State == forge.Success && n.Revision.Status.Message != "" {
		icon = "⚠"
	}
	text := fmt.Sprintf("%s %s: %s “%s” by %s: %s",
		icon, n.Cluster, n.Revision.Name, n.Revision.Spec.Subject, author, n.Text)
	return receiver.SlackText(rest.Truncate(text, limit))
}
