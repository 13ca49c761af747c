package simulation

import (
	"fmt"
	"io"
	"maps"
	"net/http"
	"path"
	"regexp"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/apiserver/catalog"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/sops"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/state"
)

// plantedSecret matches the password as it is and in base64, with some of the text before it.
var plantedSecret = regexp.MustCompile(`.{0,200}(hunter2|aHVudGVyM)`)

// checkNoLeak looks for the password in logs, plans, webhooks and checks, and in all that an auditor gets from the
// API, the CLI and the web UI (P11).
func (l *life) checkNoLeak() {
	outputs := map[string]string{
		"the output": l.cluster.output.Drain(),
		"a check":    fmt.Sprint(l.cluster.forge.Recorded()),
	}
	l.output.WriteString(outputs["the output"])
	for _, kind := range l.kindsInUse() {
		outputs["the list of "+kind.GroupResource().String()] = l.listAsAuditor(kind, "")
	}
	if l.isBuilt() { // before that, the auditor has no role
		maps.Copy(outputs, l.commandOutputs())
		maps.Copy(outputs, l.pageOutputs())
	}
	for where, text := range outputs {
		if strings.Contains(text, "hunter2") || strings.Contains(text, "aHVudGVyM") {
			l.t.Errorf("%s has the password: %s", where, plantedSecret.FindString(text))
		}
	}
}

func (l *life) listAsAuditor(kind object.Kind, query string) string {
	prefix := "apis"
	if kind.Group == "" {
		prefix = "api"
	}
	client := http.Client{Transport: l.cluster.transport("audrey", "auditors")}
	response, err := client.Get("https://server/" + path.Join(prefix, kind.Group, kind.Version, kind.Resource) + query)
	must(l.t, err)
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	must(l.t, err)
	if kind.Kind == "Pod" && l.isBuilt() && response.StatusCode != http.StatusOK {
		l.t.Errorf("the auditor cannot list Pods: %s", body)
	}
	return string(body)
}

// kindsInUse returns the kinds that have objects.
func (l *life) kindsInUse() []object.Kind {
	widgets := object.Kind{Resource: "widgets"}
	widgets.Group, widgets.Version = "example.com", "v1"
	kinds := []object.Kind{widgets, catalog.EventsV1Kind}
	for _, kind := range object.StoredKinds() {
		for range state.ListKind(l.view(), kind, "") {
			kinds = append(kinds, kind)
			break
		}
	}
	return kinds
}

// A watch replays objects whose declarations and controllers are gone.
func TestP11PasswordStaysHiddenThroughFailuresAndRemovals(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		l := newLife(t, 0)
		kinds := l.kindsInUse()
		query := fmt.Sprint("?watch=true&timeoutSeconds=1&resourceVersion=", l.view().Version)
		next := l.current.with("rollback", "false")
		for _, app := range []string{"cache", "tool", "logs", "substituted", "report"} {
			next = next.with(app+".removed", "yes")
		}
		l.commit(next, "remove")
		l.settle()
		var events strings.Builder
		for _, kind := range kinds {
			events.WriteString(l.listAsAuditor(kind, query))
		}
		if !strings.Contains(events.String(), `"substituted":"redacted"`) {
			t.Error("no watch has replayed the deleted HelmRelease")
		}
		l.cluster.output.Write([]byte(events.String()))
		l.check()
		l.commit(next.with("api.image", tagRefused).with("notes.image", tagRefused), "break")
		l.healthy = false
		l.settle()
		l.check()
	})
}

func TestP11PasswordOfEachSourceReachesOnlyItsContainer(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		l := newLife(t, 0)
		next := l.current.with("rollback", "false").with("tool.image", tagRefused)
		l.commit(next.with("logs.image", tagUnready).with("notes.image", tagCrash), "break")
		l.healthy = false
		l.settle()
		l.check()
		outputs := l.commandOutputs()
		maps.Copy(outputs, l.pageOutputs())
		for _, where := range []string{"mainstay describe pod tool -n shop", "the page events"} {
			for _, want := range []string{"SEALED=(hidden)", "EXTERNAL=(hidden)"} {
				if !strings.Contains(outputs[where], want) {
					t.Errorf("%s lacks %s: %s", where, want, outputs[where])
				}
			}
		}
	})
}

func TestP11RejectionNamesNoObjectAfterASecret(t *testing.T) {
	t.Parallel()
	l := &life{t: t, key: newLifeKey(t)}
	files := l.files(firstVariables())
	files["report/templates/named.yaml"] = []byte(`{{ if hasPrefix "hunter" .Values.referenced }}
apiVersion: v1
kind: ConfigMap
metadata: {name: "{{ .Values.referenced }}"}
immutable: 5
{{ end }}`)
	loader := load.Loader{Server: &load.Server{Key: l.key.forServer()}}
	_, problems, err := loader.LoadDecrypted(t.Context(), load.Files(files, ""))
	must(t, err)
	text := fmt.Sprintf("%#v", problems)
	if plantedSecret.MatchString(text) || !strings.Contains(text, "rejected after decryption") {
		t.Errorf("problems: %s", text)
	}
}

func TestP11LintWarnsOfEncryptedValuesThatAreShown(t *testing.T) {
	t.Parallel()
	const manifests = `{apiVersion: v1, kind: Pod, metadata: {name: a}, spec: {containers: [{name: app, image: app}]}}
---
{apiVersion: networking.k8s.io/v1, kind: Ingress, metadata: {name: a}, spec: {rules: [{host: a.example.com}]}}
`
	files := map[string][]byte{"a.yaml": newLifeKey(t).encrypt(sops.YAML, []byte(manifests), "^(containers|host)$")}
	set, problems, err := new(load.Loader).Load(t.Context(), load.Files(files, ""))
	must(t, err)
	for _, want := range []string{"the name of a container is shown", "host names are shown"} {
		if !strings.Contains(fmt.Sprint(set.Notes), want) {
			t.Errorf("no note says %q: %v, problems: %v", want, set.Notes, problems)
		}
	}
}

func TestP11KeyMadeFromSecretIsRejected(t *testing.T) {
	t.Parallel()
	const configMap = "{apiVersion: v1, kind: ConfigMap, metadata: {name: keyed, namespace: shop}, data: {%q: a}}"
	for name, key := range map[string]string{
		"report/templates/keyed.yaml": "{{ .Values.referenced }}",
		"substituted/keyed.yaml":      "${TOKEN}",
	} {
		files := (&life{t: t, key: newLifeKey(t)}).files(firstVariables())
		files[name] = fmt.Appendf(nil, configMap, key)
		_, problems, err := new(load.Loader).Load(t.Context(), load.Files(files, ""))
		must(t, err)
		if len(problems) != 1 || !strings.Contains(problems[0].Message, "a key is made from an encrypted value") {
			t.Errorf("%s has the problems %v", name, problems)
		}
	}
}
