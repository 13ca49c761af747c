package logins

import (
	"errors"
	"slices"
	"strings"

	"github.com/distribution/reference"
)

// tries records what has happened in a pull so far.
type tries struct {
	image    reference.Named
	refusals []refusal
	without  []string // sources without credentials for the image
	troubles []string // why credentials could not be read
}

// refusal is a registry's answer to one or more logins.
type refusal struct {
	text string
	from []string // the logins' sources
}

// refused records that a registry has refused a login with err.
func (t *tries) refused(from string, err error) {
	i := slices.IndexFunc(t.refusals, func(r refusal) bool { return r.text == err.Error() })
	if i < 0 {
		i = len(t.refusals)
		t.refusals = append(t.refusals, refusal{text: err.Error()})
	}
	t.refusals[i].from = append(t.refusals[i].from, from)
}

// explain returns an error that says whose credentials were refused, in the registry's words, and what to do. last is
// the answer to a pull without credentials.
func (t *tries) explain(last error) error {
	var parts []string
	for _, r := range t.refusals {
		parts = append(parts, r.text+" (with the credentials of "+strings.Join(r.from, " and of ")+")")
	}
	if len(t.refusals) == 0 {
		parts = append(parts, last.Error())
	}
	parts = append(parts, t.troubles...)
	if advice := t.advice(last); advice != "" {
		parts = append(parts, advice)
	}
	return errors.New(strings.Join(parts, "; "))
}

// advice returns what to do. It is "" if the credentials are probably not at fault, or if an entry in troubles already
// says what to fix.
func (t *tries) advice(last error) string {
	for _, r := range t.refusals {
		if !says(errors.New(r.text), denials) {
			return "" // one login was accepted, but the image was not found
		}
	}
	switch {
	case len(t.refusals) > 0:
		return "a pull without credentials is refused, too: renew them, or let their account read " + t.image.Name()
	case !says(last, denials) || len(t.troubles) > 0:
		return ""
	}
	host := reference.Domain(t.image)
	missing := "there are no credentials for " + host
	if len(t.without) > 0 {
		missing += " in " + strings.Join(t.without, " or ")
	}
	return missing + ": name a Secret that holds them in the Pod's spec.imagePullSecrets, " +
		"or run `docker login " + host + "` on the node, as the agent's user"
}
