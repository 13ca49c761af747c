package receiver

import (
	"encoding/json"
	"io"
	"net/http"
	"net/url"
	"path"
	"regexp"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// The services' limits. Characters are counted as bytes here, which is stricter.
const (
	slackMaxBytes   = 4000   // longer messages are split
	discordMaxBytes = 2000   // longer messages are rejected
	ntfyMaxBytes    = 3500   // a message over 4096 bytes becomes an attachment; JSON's escapes need room, too
	teamsMaxBytes   = 12_000 // the limit is 28 kB, including what Teams adds
)

type fields = map[string]any

// slackEscaper escapes the characters that Slack interprets as links and mentions.
var slackEscaper = strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;")

func slackBody(m Message) fields {
	return slackFields(m.text(style{slackMaxBytes, maxEntries, slackEscaper.Replace, slackEscaper.Replace}))
}

// SlackText returns the body of a Slack message that shows a text as it is.
func SlackText(text string) any { return slackFields(slackEscaper.Replace(text)) }

func slackFields(escaped string) fields {
	return fields{"text": escaped, "mrkdwn": false, "unfurl_links": false, "unfurl_media": false}
}

// discordMarkup matches what may begin formatting, a mention, an emoji or a link inside a line.
var discordMarkup = regexp.MustCompile("[\\\\*_~`|\\[<@:]")

// discordURL makes Discord respond only once it has saved the message.
func discordURL(u *url.URL) *url.URL {
	query := u.Query()
	query.Set("wait", "true")
	u.RawQuery = query.Encode()
	return u
}

func discordBody(m Message) fields {
	const suppressEmbeds = 1 << 2
	escape := func(text string) string { return discordMarkup.ReplaceAllString(text, `\$0`) }
	link := func(url string) string { return "<" + url + ">" }
	return fields{
		"content":          m.text(style{discordMaxBytes, maxEntries, escape, link}),
		"allowed_mentions": fields{"parse": []string{}},
		"flags":            suppressEmbeds,
	}
}

// splitTopic splits the URL of an ntfy topic. JSON is published to the server's root.
func splitTopic(u *url.URL) (server *url.URL, topic string) {
	u.Path, topic = path.Split(strings.TrimRight(u.Path, "/"))
	u.RawPath = ""
	return u, topic
}

func ntfyBody(m Message, topic string) fields {
	const lowPriority = 2 // no sound; 3 is the default, and 4 is high
	first := m.latest()[0]
	body := fields{
		"topic":    topic,
		"title":    m.title(),
		"message":  m.text(style{ntfyMaxBytes, maxEntries, unchanged, unchanged}),
		"priority": lowPriority + int(levelOf(first)),
	}
	if links := m.links(first); len(links) > 0 {
		body["click"] = links[0].url
	}
	return body
}

// isTeamsFailure reports whether a response is the error of a Teams connector, which has the status 200.
func isTeamsFailure(resp *http.Response) bool {
	const maxBytes = 1024 // the error is in the first sentence
	if resp.StatusCode != http.StatusOK {
		return false
	}
	start, _ := io.ReadAll(io.LimitReader(resp.Body, maxBytes)) // without a body, the status counts
	return strings.Contains(string(start), "Microsoft Teams endpoint returned HTTP error")
}

// teamsBody returns an Adaptive Card for a Teams workflow.
func teamsBody(m Message) fields {
	alerts, shown := m.latest(), 0
	body := []fields{}
	if len(alerts) > 1 {
		body = append(body, teamsText(m.title(), fields{"weight": "Bolder"}))
	}
	for _, a := range alerts[:min(len(alerts), maxEntries)] {
		longer := append(body, teamsEntry(m, a)...)
		if encoded, _ := json.Marshal(longer); shown > 0 && len(encoded) > teamsMaxBytes {
			break
		}
		body, shown = longer, shown+1
	}
	if footer := m.footer(len(alerts) - shown); footer != "" {
		body = append(body, teamsText(footer, fields{}))
	}
	card := fields{
		"$schema": "http://adaptivecards.io/schemas/adaptive-card.json",
		"type":    "AdaptiveCard",
		"version": "1.2",
		"body":    body,
		"msteams": fields{"width": "Full"},
	}
	attachment := fields{"contentType": "application/vnd.microsoft.card.adaptive", "content": card}
	return fields{"type": "message", "attachments": []fields{attachment}}
}

func teamsEntry(m Message, a object.Alert) []fields {
	color := map[level]string{resolved: "Good", warning: "Warning", critical: "Attention"}[levelOf(a)]
	elements := []fields{teamsText(m.headline(a), fields{"color": color})}
	if a.EndsAt == nil && a.Command != "" {
		elements = append(elements, teamsText(display.OneLine(a.Command), fields{"fontType": "Monospace"}))
	}
	var actions []fields
	for _, l := range m.links(a) {
		actions = append(actions, fields{"type": "Action.OpenUrl", "title": l.title, "url": l.url})
	}
	if len(actions) > 0 {
		elements = append(elements, fields{"type": "ActionSet", "actions": actions})
	}
	return elements
}

// teamsText uses a TextRun, because a TextBlock would interpret Markdown.
func teamsText(text string, run fields) fields {
	run["type"], run["text"] = "TextRun", text
	return fields{"type": "RichTextBlock", "inlines": []fields{run}}
}
