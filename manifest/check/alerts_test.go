package check_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/manifest/load"
)

const alertSecrets = `
apiVersion: v1
kind: Secret
metadata: {name: chat}
stringData: {url: "https://chat.example.com/hook"}
---
apiVersion: external-secrets.io/v1
kind: SecretStore
metadata: {name: store}
spec: {provider: {webhook: {url: "https://store.example.com", result: {jsonPath: "$.value"}}}}
---
apiVersion: external-secrets.io/v1
kind: ExternalSecret
metadata: {name: fetched}
spec:
  secretStoreRef: {name: store}
  data: [{secretKey: url, remoteRef: {key: a}}]
`

func TestAlertsAreValidated(t *testing.T) {
	const slack = "type: slack, secretRef: {name: chat}"
	for alerts, want := range map[string]string{
		"receivers: [{" + slack + "}, {type: ntfy, secretRef: {name: fetched}}]": "",
		"silences: [{kind: Node, name: n1, until: 2020-01-01T00:00:00Z}]":        "",

		"fireAfter: 2d":                                     "fireAfter: must be between 0s and 24h",
		"silences: [{name: web}]":                           "until: ",
		"silences: [{until: tomorrow}]":                     "must be a time such as",
		"silences: [{kind: pod}]":                           "must be a kind",
		"heartbeat: {secretRef: {name: x}}":                 "create x -n default --from-literal url=...",
		"heartbeat: {secretRef: {name: chat, key: a}}":      "has no key a",
		"heartbeat: {secretRef: {name: fetched, key: a}}":   "creates no key a",
		"heartbeat: {secretRef: {name: 'https://hidden'}}":  "the name of the Secret",
		"receivers: [{type: slack, url: 'https://hidden'}]": "the Secret that holds the address",

		"receivers: [{type: irc, secretRef: {name: chat}}]": "alertmanager",
		"receivers: [{secretRef: {name: chat}}]":            "alertmanager",
		"receivers: [{" + slack + "}, {" + slack + "}]":     "its own name",
		"receivers: [{" + slack + ", name: heartbeat}]":     "is reserved",
		"receivers: [{" + slack + ", severities: [high]}]":  "critical",
		"receivers: [{" + slack + ", namespaces: [shpo]}]":  `namespace "shpo" is not declared`,
	} {
		const cluster = "apiVersion: mainstay.dev/v1alpha1\nkind: Cluster\nmetadata: {name: c}\nspec:\n  alerts: {%s}\n"
		files := map[string][]byte{"mainstay.yaml": fmt.Appendf(nil, cluster, alerts), "a.yaml": []byte(alertSecrets)}
		_, problems, err := new(load.Loader).Load(t.Context(), load.Files(files, ""))
		got := fmt.Sprint(problems)
		located := len(problems) == 0 || strings.HasPrefix(got, "[mainstay.yaml:5:")
		if err != nil || (want == "") != (len(problems) == 0) || !strings.Contains(got, want) || !located {
			t.Errorf("%s: got %s, %v; want %q at mainstay.yaml:5", alerts, got, err, want)
		}
		if strings.Contains(got, "hidden") {
			t.Errorf("%s: the problem repeats the address (P11): %s", alerts, got)
		}
	}
}
