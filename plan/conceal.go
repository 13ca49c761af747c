package plan

import (
	"encoding/base64"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/state"
)

// Secrets also hold ports and names, such as 5432 and postgres. Such short values must not hide every field that
// mentions them.
const (
	minWhole  = 6  // minimum bytes for a value to be hidden where it is the whole text
	minInside = 12 // minimum bytes for it to be hidden as a substring too
	maxSought = 64 // only this many bytes of a value are compared, which bounds the work
)

// SecretFinder returns a function that reports whether a text repeats a value of these Secrets, plain or in base64.
func SecretFinder(secrets []*corev1.Secret) func(text string) bool {
	var pairs []string
	for _, secret := range secrets {
		for _, value := range secret.Data {
			if len(value) < minWhole {
				continue
			}
			for _, form := range []string{string(value), base64.StdEncoding.EncodeToString(value)} {
				sought := strconv.Quote(strings.ToValidUTF8(form[:min(len(form), maxSought)], ""))
				if len(sought) >= minInside+len(`""`) {
					sought = sought[1 : len(sought)-1]
				}
				if len(sought) > minWhole { // binary data may be too short once invalid UTF-8 is dropped
					pairs = append(pairs, sought, "")
				}
			}
		}
	}
	remover := strings.NewReplacer(pairs...) // searches for all values in one pass
	return func(text string) bool {
		quoted := `"` + text + `"`
		return remover.Replace(quoted) != quoted
	}
}

// concealer hides copies of Secrets' values in the fields of a plan. It looks only at the Secrets of an object's own
// namespace: otherwise a hidden field would tell its readers the value of a Secret elsewhere.
type concealer struct {
	live     state.Reader
	declared map[string][]*corev1.Secret       // the new and changed Secrets, by namespace
	finders  map[string]func(text string) bool // by namespace, built on first use
}

func newConcealer(p *Plan, live state.Reader) *concealer {
	c := &concealer{live: live, declared: map[string][]*corev1.Secret{}, finders: map[string]func(string) bool{}}
	for i := range p.Changes {
		if secret, ok := p.Changes[i].After.(*corev1.Secret); ok {
			c.declared[secret.Namespace] = append(c.declared[secret.Namespace], secret)
		}
	}
	return c
}

// conceal returns a value of an object in the namespace, or Concealed if it repeats a Secret's value.
func (c *concealer) conceal(namespace, value string) string {
	if namespace == "" {
		return value
	}
	if c.finders[namespace] == nil {
		secrets := slices.AppendSeq(c.declared[namespace], state.List[*corev1.Secret](c.live, namespace))
		c.finders[namespace] = SecretFinder(secrets)
	}
	if c.finders[namespace](value) {
		return Concealed
	}
	return value
}
