package compose_test

import (
	"fmt"
	"maps"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/loadtest"
)

// secretsOf returns the values of all Secrets, each between bars, and everything else.
func secretsOf(set load.Set) (secrets, others string) {
	for _, o := range set.Objects {
		secret, ok := o.Object.(*corev1.Secret)
		if !ok {
			others += string(o.Declared)
			continue
		}
		for _, value := range secret.Data {
			secrets += "|" + string(value) + "|"
		}
	}
	return secrets, others + fmt.Sprint(set.Notes)
}

func TestOnlyActivationDecrypts(t *testing.T) {
	key := loadtest.NewKey(t)
	encrypt := func(name, text string) string { return loadtest.Encrypt(t, key, name, "", text) }
	tree := treeOf(t, files{
		"mainstay.yaml": cluster + "{secrets: {requireEncryption: true}}",
		"a/compose.yaml": `x-mainstay: {env_file: [more.env]}
services:
  web:
    image: web:${TAG}
    environment: {URL: "db://${PASSWORD}@db", TOKEN: , TAG: }
    env_file: [web.env, {path: raw.env, format: raw}]
    secrets: [binary, token]
    configs: [yaml, json, text]
    command: [run, "--token=${TOKEN}!"]
    volumes: [nas:/nas]
volumes: {nas: {driver_opts: {type: cifs, device: //nas/a, o: "username=a,password=${TOKEN}"}}}
secrets: {binary: {file: key.bin}, token: {environment: OTHER}}
configs: {yaml: {file: c.yaml}, json: {file: c.json}, text: {content: "<${TOKEN}>"}}`,
		"a/.env":     loadtest.Encrypt(t, key, ".env", "PASSWORD", "TAG=2\nPASSWORD='hunter$1 a' # old\n"),
		"a/more.env": encrypt("more.env", "TOKEN=hunter2\nOTHER=hunter3\n"),
		"a/web.env":  encrypt("web.env", `export LINES="hunter4\nb"`+"\n"),
		"a/raw.env":  encrypt("raw.env", "RAW=\"hunter$x\"\n"),
		"a/key.bin":  encrypt("key.bin", "hunter6\xff"),
		"a/c.yaml":   encrypt("c.yaml", "a: hunter7\n"),
		"a/c.json":   encrypt("c.json", `{"a": "hunter8"}`),
	})
	l := &load.Loader{Server: &load.Server{Key: key}}
	if secrets, others := secretsOf(mustLoad(t, l, tree)); strings.Contains(secrets+others, "hunter") {
		t.Errorf("Load has decrypted: %s %s", secrets, others)
	}
	set, problems, err := l.LoadDecrypted(t.Context(), tree)
	if err != nil || len(problems) > 0 {
		t.Fatal(err, problems)
	}
	secrets, others := secretsOf(set)
	for _, want := range []string{
		"|db://hunter$1 a@db|", "|hunter2|", "|hunter3|", "|hunter4\nb|", `|"hunter$x"|`, "|hunter6\xff|",
		"|a: hunter7\n|", `"hunter8"`, "|<hunter2>|", "|--token=hunter2!|",
		"|username=a,password=hunter2\n|",
	} {
		if !strings.Contains(secrets, want) {
			t.Errorf("the Secrets lack %q: %q", want, secrets)
		}
	}
	if strings.Contains(others, "hunter") || !strings.Contains(others, "web:2") {
		t.Errorf("the other objects must have the tag and no secret: %s", others)
	}
}

func TestProblemsOfSecrets(t *testing.T) {
	key := loadtest.NewKey(t)
	const text = "services: {web: {image: web, environment: [A], secrets: [s]}}\nsecrets: {s: {file: s}}"
	for want, all := range map[string]files{
		"a/compose.yaml:1:18: services.web.image: uses an encrypted value": {
			"a/compose.yaml": "services: {web: {image: $A}}", "a/.env": loadtest.Encrypt(t, key, ".env", "", "A=1\n"),
		},
		"a/.env:1:1: an encrypted value cannot use variables": {
			"a/.env": loadtest.Encrypt(t, key, ".env", "", "A=a$hunter2\n"),
		},
		"run `mainstay secret encrypt a/.env`": {"a/.env": "A=hunter2"},
		"run `mainstay secret encrypt a/s`":    {"a/s": "hunter2"},
	} {
		tree := files{"a/compose.yaml": text, "a/s": loadtest.Encrypt(t, key, "s", "", "s")}
		tree["mainstay.yaml"] = cluster + "{secrets: {requireEncryption: true}}"
		maps.Copy(tree, all)
		l := &load.Loader{Server: &load.Server{Key: key}}
		_, problems, err := l.LoadDecrypted(t.Context(), treeOf(t, tree))
		got := fmt.Sprint(problems, err)
		if len(problems) != 1 || !strings.Contains(got, want) || strings.Contains(got, "hunter2") {
			t.Errorf("problems = %s, want one with %q", got, want)
		}
	}
}
