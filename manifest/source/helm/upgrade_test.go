package helm_test

import (
	"fmt"
	"testing"

	"github.com/mainstay-cluster/mainstay/internal/object/release"
)

func TestOnlyTemplatesThatAskForItRollAtEachUpgrade(t *testing.T) {
	const secretChecksum = `{{ include (print .Template.BasePath "/secret.yaml") . | sha256sum }}`
	const kept = `{{ with lookup "v1" "Secret" "shop" "db" }}{{ b64dec .data.a }}{{ else }}{{ randAlpha 16 }}{{ end }}`
	const secretFile = secret + `  a: {{ include "kept" . }}` + "\n  b: {{ randAlphaNum 9 }} # {{ .Release.IsUpgrade }}"
	for annotation, want := range map[string]bool{
		`{{ randAlphaNum 5 }}`:               true,
		`{{ randAlphaNum 5 | sha256sum }}`:   true,
		`{{ now | unixEpoch }}`:              true,
		`{{ .Chart.Version }}`:               false,
		`{{ include "kept" . | sha256sum }}`: false,
		secretChecksum:                       false,
	} {
		got := newFixture(map[string]string{
			"app/templates/_kept.tpl":   `{{ define "kept" }}` + kept + `{{ end }}`,
			"app/templates/secret.yaml": secretFile,
			"app/templates/a.yaml": "{kind: Deployment, metadata: {name: a}, " +
				"spec: {template: {metadata: {annotations: {checksum/a: '" + annotation + "'}}}}}",
		}, "").withKey("k").render(t)
		rolls := got.field("spec.template.metadata.annotations["+release.ChecksumAnnotation+"]") != ""
		if rolls != want || len(got.Notes) > 0 {
			t.Errorf("%s: rolls %t, want %t; notes %v", annotation, rolls, want, got.Notes)
		}
	}
}

func TestChecksumOfOwnSecretFollowsIt(t *testing.T) {
	for _, field := range []string{"data", "metadata.resourceVersion"} {
		checksumWith := func(values string) string {
			return newFixture(map[string]string{
				"app/templates/secret.yaml": secret + "  a: {{ .Values.a }}",
				"app/templates/a.yaml": `{{ $s := lookup "v1" "Secret" "shop" "db" }}` +
					`{kind: Deployment, spec: {template: {metadata: {annotations: ` +
					`{sum: '{{ if $s }}{{ toJson $s.` + field + ` | sha256sum }}{{ end }}'}}}}}`,
			}, values).render(t).field("spec.template.metadata.annotations.sum")
		}
		if first := checksumWith("a: one"); first == checksumWith("a: two") || first != checksumWith("{a: one, b: c}") {
			t.Errorf("the checksum of %s does not change exactly with the Secret", field)
		}
	}
}

func TestJobThatIsNamedByTheRevisionExistsOnce(t *testing.T) {
	const job = "{apiVersion: batch/v1, kind: Job, metadata: {name: a-{{ .Release.Revision }}}, spec: {template: {}}}"
	got := withTemplate(job+" # {{ .Release.IsUpgrade }}", "").render(t)
	checksum := got.field("spec.template.metadata.annotations[" + release.ChecksumAnnotation + "]")
	if len(got.documents) != 1 || got.documents[0].Event != "" || checksum == "" {
		t.Errorf("got %v", got.json())
	}
}

func TestPodHookBecomesJob(t *testing.T) {
	const pod = "{apiVersion: v1, kind: Pod, metadata: {name: a, labels: {a: b}, annotations: {helm.sh/hook: %s}}, " +
		"spec: {restartPolicy: Never}}"
	job := withTemplate(fmt.Sprintf(pod, "post-install"), "").render(t)
	hasPod := job.field("spec.template.spec.restartPolicy") == "Never" &&
		job.field("spec.template.metadata.labels.a") == "b"
	if job.field("kind") != "Job" || !hasPod || job.documents[0].Event != release.Install {
		t.Errorf("got %v", job.json())
	}
	if test := withTemplate(fmt.Sprintf(pod, "test"), "").render(t); test.field("kind") != "Pod" {
		t.Errorf("a test has become %v", test.json())
	}
}

func TestP9HookBeforeUpgradeGetsANoteOnConfiguration(t *testing.T) {
	const hook = "{apiVersion: batch/v1, kind: Job, metadata: {name: a, annotations: {helm.sh/hook: pre-upgrade}}}\n"
	alone, beside := withTemplate(hook, "").render(t), withTemplate(hook+"---\n"+secret+"  a: b", "").render(t)
	if len(alone.Notes) != 0 || len(beside.Notes) != 1 {
		t.Errorf("alone, the notes are %v; beside a Secret, %v", alone.Notes, beside.Notes)
	}
}

func TestP9ObjectThatDiffersInAnUpgradeGetsANote(t *testing.T) {
	got := withTemplate(`{kind: ConfigMap, metadata: {name: a}, data: {new: "{{ .Release.IsInstall }}"}}`, "").render(t)
	if got.field("data.new") != "true" || len(got.Notes) != 1 {
		t.Errorf("got %v, with the notes %v", got.json(), got.Notes)
	}
}
