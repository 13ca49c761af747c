package server

import "testing"

func TestWebhookURL(t *testing.T) {
	const want = "https://hooks.example.com/hooks/forge"
	for url, isValid := range map[string]bool{
		"https://Hooks.example.com":        true,
		want:                               true,
		"http://hooks.example.com":         false,
		"hooks.example.com":                false,
		"https://hooks.example.com:8443":   false,
		"https://192.0.2.1":                false,
		"https://hooks.example.com/api":    false,
		"https://ada:pw@hooks.example.com": false,
	} {
		c := Config{ForgeHookURL: url, ForgeHookSecret: "file"}
		if err := c.checkWebhookURL(); (err == nil) != isValid || isValid && c.ForgeHookURL != want {
			t.Errorf("%s: got %s, %v", url, c.ForgeHookURL, err)
		}
	}
	if err := (&Config{ForgeHookURL: want}).checkWebhookURL(); err == nil {
		t.Error("a webhook without a secret is accepted")
	}
}
