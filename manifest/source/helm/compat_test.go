package helm_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

func withArchive(t *testing.T, files map[string]string) *fixture {
	f := newFixture(nil, "")
	f.Chart = fetchedChart(t, archiveOf(files))
	return f
}

func TestTemplatesRenderAsWithHelm43(t *testing.T) {
	long := strings.Repeat("x", 4096-len("last: ")) // the line is as long as Helm's buffer
	dependency := archiveOf(map[string]string{
		"Chart.yaml":  "{apiVersion: v2, name: sub, version: 1.0.0}",
		"sig.prov":    "signed",
		"values.yaml": "{\nlast: " + long[1:] + "}", // not valid without its last line
	})
	for expression, want := range map[string]string{
		`.Capabilities.HelmVersion.Version`:     "v4.3",
		`.Files.Lines "empty" | len`:            "0",
		`.Files.Get "large" | len`:              "6291456",
		`.Subcharts.sub.Files.Get "sig.prov"`:   "signed",
		`.Values.last`:                          long,
		`.Values.sub.last`:                      long[1:],
		`mustToDuration " 90m "`:                "1h30m0s",
		`mustToDuration 9000000001`:             "2500000h0m1s",
		`mustToDuration "1.5"`:                  "1.5s",
		`mustToDuration .Values.seconds`:        "2777h46m40s",
		`mustToDuration 2 | durationSeconds`:    "2",
		`durationNanoseconds "1us"`:             "1000",
		`durationMicroseconds 0.5`:              "500000",
		`durationMilliseconds "-1m"`:            "-60000",
		`durationMinutes "90s"`:                 "1.5",
		`durationHours 1800`:                    "0.5",
		`durationDays "36h"`:                    "1.5",
		`durationWeeks "336h"`:                  "2",
		`durationRoundTo "93s" "1m"`:            "2m0s",
		`durationRoundTo "93s" "never"`:         "1m33s",
		`durationTruncateTo "93s" 60`:           "1m0s",
		`durationSeconds .Values.missing`:       "0",
		`durationSeconds "NaN"`:                 "0",
		`durationSeconds 9223372036854775807`:   "0",
		`durationSeconds "9223372036854775807"`: "0",
	} {
		files := map[string]string{
			"Chart.yaml":           chartFile,
			"values.yaml":          "seconds: 10000000\nlast: " + long,
			"empty":                "",
			"charts/sub-1.0.0.tgz": string(dependency),
			"templates/a.yaml":     "result: '{{ " + expression + " }}'",
		}
		if strings.Contains(expression, "large") {
			files["large"] = strings.Repeat("0", 6<<20)
		}
		if got := withArchive(t, files).render(t).field("result"); got != want {
			t.Errorf("%s = %.40q, want %.40q", expression, got, want)
		}
	}
}

func TestMustToDurationRejectsOtherText(t *testing.T) {
	got := withTemplate(`a: {{ mustToDuration "soon" }}`, "").try(t).Problems
	if len(got) != 1 || !strings.Contains(got[0].Message, `mustToDuration "soon"`) {
		t.Errorf("problems %v", got)
	}
}

func TestArchiveLimitsIncludeDependencies(t *testing.T) {
	// nested returns a chart with levels of dependencies in archives. Each level has the files.
	nested := func(levels int, files map[string]string) map[string]string {
		files["Chart.yaml"] = chartFile
		for range levels {
			files["charts/app.tgz"] = string(archiveOf(files))
		}
		return files
	}
	emptyFiles := func(count int) map[string]string {
		files := map[string]string{}
		for i := range count {
			files[fmt.Sprint(i)] = ""
		}
		return files
	}
	largeFile := map[string]string{"a": strings.Repeat("0", 33<<20)}
	for name, tc := range map[string]struct {
		files   map[string]string
		refused bool
	}{
		"50,000 entries":          {files: nested(0, emptyFiles(49_999))},
		"50,001 entries":          {files: nested(0, emptyFiles(50_000)), refused: true},
		"entries of two archives": {files: nested(1, emptyFiles(25_000)), refused: true},
		"bytes of two archives":   {files: nested(1, largeFile), refused: true},
		"30 levels":               {files: nested(30, emptyFiles(0))},
		"31 levels":               {files: nested(31, emptyFiles(0)), refused: true},
	} {
		got := withArchive(t, tc.files).try(t).Problems
		refused := len(got) == 1 && got[0].Code == object.CodeLimitExceeded
		if refused != tc.refused || !refused && len(got) > 0 {
			t.Errorf("%s: problems %v", name, got)
		}
	}
}
