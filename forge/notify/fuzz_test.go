package notify

import (
	"strings"
	"testing"
)

// FuzzWebhookLine checks that an accepted line of the webhooks file has the type and the address that it states.
func FuzzWebhookLine(f *testing.F) {
	f.Add("json https://hooks.example.com/deploys secret alerts=true")
	f.Add("slack https://hooks.example.com/services/T0")
	f.Fuzz(func(t *testing.T, line string) {
		words := strings.Fields(line)
		if len(words) == 0 {
			return
		}
		if hook, ok := parseWebhook(words); ok && (hook.Type != words[0] || hook.Address.Reveal() != words[1]) {
			t.Errorf("the webhook has the type %q and the address %q", hook.Type, hook.Address.Reveal())
		}
	})
}
