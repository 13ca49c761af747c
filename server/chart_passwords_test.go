package server

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/loadtest"
	"github.com/mainstay-cluster/mainstay/state"
)

const passwordChart = `{{ $password := default (randAlphaNum 16) .Values.own }}
{{ $secret := default "db" .Values.secret }}{{ $key := default "password" .Values.key }}
{{ $name := default "db" .Values.name }}
{apiVersion: v1, kind: Secret, metadata: {name: {{ $secret }}}, stringData: { {{ $key }}: {{ $password }} }}
{{ with .Values.copy }}
---
{apiVersion: v1, kind: Secret, metadata: {name: {{ . }}}, stringData: {password: {{ $password }} }}
{{ end }}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: db}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 10Mi}}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: {{ $name }}}
spec:
  selector: {matchLabels: {app: {{ $name }}}}
  template:
    metadata: {labels: {app: {{ $name }}}}
    spec:
      volumes: [{name: data, persistentVolumeClaim: {claimName: db}}]
      containers:
      - name: main
        image: "hello:1.0"
        args: [serve, "--salt={{ randAlpha (int (default 10 .Values.salt)) }}"]
        {{- if not .Values.noAuth }}
        env:
        - {name: PASSWORD, valueFrom: {secretKeyRef: {name: {{ default $secret .Values.existing }}, key: {{ $key }} }}}
        {{- end }}
`

func passwordRelease(values string) map[string]string {
	const mine = "{apiVersion: v1, kind: Secret, metadata: {name: mine}, stringData: {password: x}}"
	return map[string]string{
		"postgresql/Chart.yaml":        "{apiVersion: v2, name: db, version: 1.0.0}",
		"postgresql/templates/db.yaml": passwordChart,
		"db.yaml":                      chartRelease + "  values: {" + values + "}\n",
		"mine.yaml":                    mine,
	}
}

// isHeld commits files, and reports whether the cluster holds them. wasPlanned is what the plan has said.
func (c *releaseCluster) isHeld(files map[string]string) (isHeld, wasPlanned bool) {
	c.t.Helper()
	c.write(files)
	_, planned := c.planDirectory(c.t, c.repo)
	c.commit(c.t, nil)
	var rev *object.Revision
	until(c.t, c.running, "the commit is stored", func(r state.Reader) (ok bool) {
		rev, ok = state.Get[*object.Revision](r, state.Key{Name: c.head(c.t)[:12]})
		return ok
	})
	if rev.Status.Phase == object.RevisionRejected {
		c.t.Fatalf("the commit is rejected: %+v", rev.Status)
	}
	return rev.Status.Phase == object.RevisionHeld, strings.Contains(planned, "Change-Password: default/db")
}

func TestP13GeneratedPasswordNeverChangesWithoutHold(t *testing.T) {
	c := newReleaseCluster(t, "")
	c.commit(t, passwordRelease(""))
	c.await(object.RevisionConverged)
	for _, step := range []struct {
		values string
		want   bool
	}{
		{"key: postgres-password", true},
		{"secret: db-auth", true},
		{"secret: db-auth, name: renamed", true},
		{"copy: app-binding", true},
		{"existing: mine", true},
		{"salt: 12", true},
		{"own: other", true},
		{"copy: web-binding", false},
		{"noAuth: true", false},
	} {
		isHeld, wasPlanned := c.isHeld(passwordRelease(step.values))
		if isHeld != step.want || wasPlanned != step.want {
			t.Errorf("%s: held %t, and in the plan %t; want %t", step.values, isHeld, wasPlanned, step.want)
		}
	}
}

func TestP13ValueThatHelmWouldKeepIsHeld(t *testing.T) {
	const consumer = `
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: db}
spec:
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}}
    spec: {containers: [{name: main, image: "hello:1.0", args: [serve], envFrom: [{%sRef: {name: db}}]}]}`
	const secret = "{apiVersion: v1, kind: Secret, metadata: {name: db, annotations: {%s}}, stringData: {a: %s}}"
	const existing = `{{ with lookup "v1" "Secret" "default" "db" }}{{ b64dec .data.a }}` +
		`{{ else }}{{ $.Values.a }}{{ end }}`
	const shifted = `{apiVersion: v1, kind: ConfigMap, metadata: {name: db}, data: {
{{ if eq .Values.a "second" }}added: {{ randAlpha 12 }},{{ end }} id: {{ randAlpha 12 }} }}`
	for name, tc := range map[string]struct {
		template, kind string
		want           bool
	}{
		"install hook": {fmt.Sprintf(secret, "helm.sh/hook: pre-install", "{{ .Values.a }} "), "secret", true},
		"lookup":       {fmt.Sprintf(secret, "", existing+" "), "secret", true},
		"other call":   {shifted, "configMap", true},
		"plain value":  {fmt.Sprintf(secret, "", "{{ .Values.a }} "), "secret", false},
	} {
		t.Run(name, func(t *testing.T) {
			c := newReleaseCluster(t, "")
			files := func(values string) map[string]string {
				files := passwordRelease(values)
				files["postgresql/templates/db.yaml"] = tc.template + fmt.Sprintf(consumer, tc.kind)
				return files
			}
			c.commit(t, files("a: first"))
			c.await(object.RevisionConverged)
			if isHeld, wasPlanned := c.isHeld(files("a: first, b: other")); isHeld || wasPlanned {
				t.Errorf("another value: held %t, and in the plan %t", isHeld, wasPlanned)
			}
			if isHeld, wasPlanned := c.isHeld(files("a: second")); isHeld != tc.want || wasPlanned != tc.want {
				t.Errorf("held %t, and in the plan %t; want %t", isHeld, wasPlanned, tc.want)
			}
		})
	}
}

func TestP13InstallSecretWithGeneratedPartIsHeldButCertificateIsNot(t *testing.T) {
	const install = `{apiVersion: v1, kind: Secret, metadata: {name: db, annotations: {helm.sh/hook: pre-install}},
stringData: {password: "{{ .Values.a }}-{{ randAlphaNum 9 }}"}}`
	const certificate = `{{ $c := genSignedCert "db" nil (list .Values.a) 1 (genCA "ca" 1) }}
{apiVersion: v1, kind: Secret, metadata: {name: db}, stringData: {password: {{ quote $c.Cert }} }}`
	for template, want := range map[string]bool{install: true, certificate: false} {
		t.Run(fmt.Sprint(want), func(t *testing.T) {
			c := newReleaseCluster(t, "")
			files := func(values string) map[string]string {
				files := passwordRelease(values + ", secret: unused, existing: db")
				files["postgresql/templates/secret.yaml"] = template
				return files
			}
			c.commit(t, files("a: first"))
			c.await(object.RevisionConverged)
			if isHeld, _ := c.isHeld(files("a: second")); isHeld != want {
				t.Errorf("held %t, want %t", isHeld, want)
			}
		})
	}
}

func TestGeneratedPasswordCanBeKeptAcrossRename(t *testing.T) {
	c := newReleaseCluster(t, "")
	c.commit(t, passwordRelease(""))
	c.await(object.RevisionConverged)
	old := (&chartCluster{running: c.running}).password()
	if isHeld, _ := c.isHeld(passwordRelease("secret: db-auth, own: " + old)); isHeld {
		t.Error("the commit is held, although it gives the chart the same password")
	}
}

const checksumChart = `apiVersion: apps/v1
kind: Deployment
metadata: {name: mail}
spec:
  selector: {matchLabels: {app: mail}}
  template:
    metadata:
      labels: {app: mail}
      annotations: {checksum/secret: {{ include (print .Template.BasePath "/secret.yaml") . | sha256sum }} }
    spec: {containers: [{name: main, image: "hello:1.0", args: [serve], envFrom: [{secretRef: {name: mail}}]}]}
---
apiVersion: batch/v1
kind: Job
metadata: {name: hook, annotations: {helm.sh/hook: post-upgrade}}
spec: {template: {spec: {restartPolicy: Never, containers: [{name: main, image: "hello:1.0", args: [hook]}]}}}
`

const checksumSecret = `apiVersion: v1
kind: Secret
metadata: {name: mail}
stringData: { {{ with .Values.password }}URL: "smtp://{{ . }}@{{ $.Values.host }}"{{ end }} }
`

func TestChecksumChangesWithTheRealConfiguration(t *testing.T) {
	for name, tc := range map[string]struct{ reference, format string }{
		"whole values": {"", "password: %s"},
		"one value":    {"targetPath: password, literal: true", "%s"},
	} {
		t.Run(name, func(t *testing.T) {
			c := newReleaseCluster(t, "")
			deploy := func(password, host string, want ...string) {
				t.Helper()
				const secret = "{apiVersion: v1, kind: Secret, metadata: {name: values}, stringData: {values.yaml: %q}}"
				text := fmt.Sprintf(secret, fmt.Sprintf(tc.format, password))
				text = loadtest.Encrypt(t, c.key, "values.yaml", loadtest.SecretValues, text)
				spec := "  values: {host: " + host + "}\n"
				spec += "  valuesFrom: [{kind: Secret, name: values, " + tc.reference + "}]\n"
				c.commit(t, map[string]string{
					"postgresql/Chart.yaml":            "{apiVersion: v2, name: mail, version: 1.0.0}",
					"postgresql/templates/app.yaml":    checksumChart,
					"postgresql/templates/secret.yaml": checksumSecret,
					"db.yaml":                          chartRelease + spec,
					"values.yaml":                      text,
				})
				c.await(object.RevisionConverged)
				if got := c.Take(); !slices.Equal(got, want) {
					t.Fatalf("%s at %s has started %q, want %q", password, host, got, want)
				}
			}
			deploy("first", "old", "serve")
			deploy("first", "old") // only the ciphertext changes, as with a new key
			deploy("first", "new", "serve", "hook")
			deploy("second", "new", "serve", "hook")
		})
	}
}

func TestP8PlanShowsNoChangeOfGeneratedValueThatStays(t *testing.T) {
	const chart = `{{ $password := randAlphaNum 16 }}
{apiVersion: v1, kind: Secret, metadata: {name: db}, stringData: {a: {{ $password }}, b: x{{ sha1sum $password }} }}
---
{apiVersion: v1, kind: ConfigMap, metadata: {name: db}, data: {url: "//{{ $password }}@{{ .Values.host }}"}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: db}
spec:
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}}
    spec: {containers: [{name: main, image: "hello:1.0", args: [serve, {{ $password }}]}]}`
	c := newReleaseCluster(t, "")
	files := passwordRelease("host: old")
	files["postgresql/templates/db.yaml"] = chart
	c.commit(t, files)
	c.await(object.RevisionConverged)
	c.write(map[string]string{
		"postgresql/templates/db.yaml":    "",
		"postgresql/templates/moved.yaml": "{{ $unused := randAlphaNum 9 }}" + chart,
	})
	if _, out := c.planDirectory(t, c.repo); !strings.Contains(out, "No changes") {
		t.Errorf("the plan shows changes:\n%s", out)
	}
	c.write(map[string]string{"db.yaml": passwordRelease("host: new")["db.yaml"]})
	if _, out := c.planDirectory(t, c.repo); !strings.Contains(out, "data.url") || strings.Contains(out, "~ Secret") {
		t.Errorf("the plan must show only the new address:\n%s", out)
	}
}

func TestP9RebuildSaysThatItCannotHoldAPassword(t *testing.T) {
	c := newReleaseCluster(t, "")
	headNotes := func() string { return fmt.Sprint(revisionOf(c.running.store.View(), c.head(t)).Notes()) }
	const want = "a rebuild cannot check"
	c.commit(t, passwordRelease(""))
	c.await(object.RevisionConverged)
	if notes := headNotes(); strings.Contains(notes, want) {
		t.Errorf("an install has the notes %s", notes)
	}
	c.isHeld(passwordRelease("secret: db-auth"))
	if held := revisionOf(c.running.store.View(), c.head(t)).Status; !strings.Contains(held.Message, "a rebuild") {
		t.Errorf("the hold does not warn: %s", held.Message)
	}
	must(t, c.stop())
	must(t, os.RemoveAll(c.data))
	c.running, c.stop = c.startUp(t)
	c.await(object.RevisionConverged)
	if notes := headNotes(); !strings.Contains(notes, want) || !strings.Contains(notes, "templates/db.yaml") {
		t.Errorf("the rebuild has the notes %s", notes)
	}
}
