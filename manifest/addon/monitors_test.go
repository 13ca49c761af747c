package addon_test

import (
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/manifest/loadtest"
)

func TestMonitorFieldsWithoutEffectGetNotes(t *testing.T) {
	set, problems := loadtest.Load(t, map[string]string{"a.yaml": `apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata: {name: web}
spec:
  selector: {}
  sampleLimit: 0
  endpoints:
  - {port: http, honorLabels: false, followRedirects: true, interval: 30s}
  - basicAuth: {password: {name: web, key: password}}
    interval: soon
`})
	var notes []string
	for _, note := range set.Notes {
		notes = append(notes, note.String())
	}
	got := strings.Join(notes, "\n")
	for _, want := range []string{
		"/mainstay/v1/scrape-targets",
		"a.yaml:9:5: ServiceMonitor default/web: spec.endpoints[1].basicAuth: has no effect",
		"a.yaml:10:5: ServiceMonitor default/web: spec.endpoints[1].interval: must be a duration",
	} {
		if len(problems) > 0 || len(notes) != 3 || !strings.Contains(got, want) {
			t.Fatalf("problems %v, notes:\n%s\nwant three, and one with %q", problems, got, want)
		}
	}
}
