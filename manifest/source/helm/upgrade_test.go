package helm_test

import (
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

func TestP9ObjectThatDiffersInAnUpgradeGetsANote(t *testing.T) {
	got := withTemplate(`{kind: ConfigMap, metadata: {name: a}, data: {new: "{{ .Release.IsInstall }}"}}`, "").render(t)
	if got.field("data.new") != "true" || len(got.Notes) != 1 {
		t.Errorf("got %v, with the notes %v", got.json(), got.Notes)
	}
}
