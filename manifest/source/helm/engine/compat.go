package engine

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"fmt"
	"math"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"text/template"
	"time"

	"helm.sh/helm/v4/pkg/chart/loader/archive"
	chart "helm.sh/helm/v4/pkg/chart/v2"
)

// Charts render as with Helm 4.3. The library is Helm 4.2, because 4.3 needs the modules of Kubernetes 1.37. This file
// and archive.go supply the difference, and can be deleted when Kubernetes' modules are upgraded.

// helmVersion is what charts see as .Capabilities.HelmVersion.Version.
const helmVersion = "v4.3"

var (
	dependencyArchive = regexp.MustCompile(`^(charts/[^_./][^/]*/)*charts/[^_./][^/]*\.tgz$`) // Helm skips "_" and "."
	valuesFile        = regexp.MustCompile(`^(charts/[^/]+/)*values\.yaml$`)
)

// withFinalNewline prepares a values file. Helm drops a last line that has no line break and exactly fills its buffer.
func withFinalNewline(text []byte) []byte {
	if len(text) == 0 || bytes.HasSuffix(text, []byte("\n")) {
		return text
	}
	return append(slices.Clip(text), '\n')
}

// addFinalNewlines applies withFinalNewline to the values of a chart and its dependencies. It reports whether it has
// changed a file.
func addFinalNewlines(files []*archive.BufferedFile) (changed bool) {
	for _, file := range files {
		switch {
		case valuesFile.MatchString(file.Name):
			text := withFinalNewline(file.Data)
			changed = changed || len(text) != len(file.Data)
			file.Data = text
		case dependencyArchive.MatchString(file.Name):
			unpacked, err := archive.LoadArchiveFiles(bytes.NewReader(file.Data))
			if err == nil && addFinalNewlines(unpacked) { // Helm reports the error
				file.Data = pack(unpacked)
				changed = true
			}
		}
	}
	return changed
}

// pack returns an archive of files that have been in one before. So nothing can fail.
func pack(files []*archive.BufferedFile) []byte {
	var packed bytes.Buffer
	zipped, _ := gzip.NewWriterLevel(&packed, gzip.NoCompression)
	entries := tar.NewWriter(zipped)
	for _, file := range files {
		_ = entries.WriteHeader(&tar.Header{Name: "chart/" + file.Name, Size: int64(len(file.Data))})
		_, _ = entries.Write(file.Data)
	}
	_ = entries.Close()
	_ = zipped.Close()
	return packed.Bytes()
}

// clearEmptyFiles makes the content of empty files nil, because .Files.Lines panics on any other empty slice.
func clearEmptyFiles(c *chart.Chart) {
	for _, file := range c.Files {
		if len(file.Data) == 0 {
			file.Data = nil
		}
	}
	for _, dependency := range c.Dependencies() {
		clearEmptyFiles(dependency)
	}
}

// durationFunctions returns Helm's functions for durations. All but mustToDuration treat an invalid one as zero.
func durationFunctions() template.FuncMap {
	orZero := func(value any) time.Duration {
		d, _ := toDuration(value)
		return d
	}
	return template.FuncMap{
		"mustToDuration":       toDuration,
		"durationNanoseconds":  func(d any) int64 { return orZero(d).Nanoseconds() },
		"durationMicroseconds": func(d any) int64 { return orZero(d).Microseconds() },
		"durationMilliseconds": func(d any) int64 { return orZero(d).Milliseconds() },
		"durationSeconds":      func(d any) float64 { return orZero(d).Seconds() },
		"durationMinutes":      func(d any) float64 { return orZero(d).Minutes() },
		"durationHours":        func(d any) float64 { return orZero(d).Hours() },
		"durationDays":         func(d any) float64 { return orZero(d).Hours() / 24 },
		"durationWeeks":        func(d any) float64 { return orZero(d).Hours() / 24 / 7 },
		"durationRoundTo":      func(d, unit any) time.Duration { return orZero(d).Round(orZero(unit)) },
		"durationTruncateTo":   func(d, unit any) time.Duration { return orZero(d).Truncate(orZero(unit)) },
	}
}

// toDuration converts a duration, a text such as "1h30m", or a number of seconds.
func toDuration(value any) (time.Duration, error) {
	if d, ok := value.(time.Duration); ok {
		return d, nil
	}
	text := strings.TrimSpace(fmt.Sprint(value))
	if d, err := time.ParseDuration(text); err == nil {
		return d, nil
	}
	if number := reflect.ValueOf(value); number.CanInt() || number.CanUint() {
		return time.ParseDuration(text + "s") // exact, where a float would round
	}
	seconds, err := strconv.ParseFloat(text, 64)
	nanoseconds := seconds * float64(time.Second)
	fits := math.Abs(nanoseconds) < math.MaxInt64 // false for NaN
	if err != nil || !fits {
		return 0, fmt.Errorf("%q is not a duration", text)
	}
	return time.Duration(nanoseconds), nil
}
