package convert

import "testing"

func TestP11CredentialsInFilesAreRecognized(t *testing.T) {
	for text, want := range map[string]bool{
		"db:\n  password: hunter2":                  true,
		`{"apiKey": "hunter2"}`:                     true,
		"SMTP_PASS=hunter2":                         true,
		"client_secret = 'hunter2'":                 true,
		"'dbpassword' => 'hunter2',":                true,
		"define('DB_PASSWORD', 'hunter2');":         true,
		"<password>hunter2</password>":              true,
		"requirepass hunter2":                       true,
		"CREATE USER app WITH PASSWORD 'hunter2';":  true,
		"CREATE USER app IDENTIFIED BY 'hunter2';":  true,
		"url: postgres://app:hunter2@db/app":        true,
		"-----BEGIN OPENSSH PRIVATE KEY-----":       true,
		"proxy_pass http://web:80;":                 false,
		"password_file: /run/secrets/db":            false,
		"password: ${PASSWORD}\ntoken: ''":          false,
		"url: postgres://app:${PASSWORD}@db/app":    false,
		"# Ask admin@example.com for the password.": false,
	} {
		if got := hasCredentials([]byte(text)); got != want {
			t.Errorf("%q has credentials: %t, want %t", text, got, want)
		}
	}
}
