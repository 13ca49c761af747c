package engine

import (
	"bytes"
	"fmt"
	"io"
	"math"
	"reflect"
	"strconv"
	"strings"
	"text/template"
	"time"

	chart "helm.sh/helm/v4/pkg/chart/v2"
	"helm.sh/helm/v4/pkg/chart/v2/loader"
)

// Charts render as with Helm 4.3. The library is Helm 4.2, because 4.3 needs the modules of Kubernetes 1.37. This file
// and archive.go supply the difference, and can be deleted when Kubernetes' modules are upgraded.

// helmVersion is what charts see as .Capabilities.HelmVersion.Version.
const helmVersion = "v4.3"

// loadValues parses a values file. Helm drops a last line that has no line break and exactly fills its buffer.
func loadValues(text []byte) (map[string]any, error) {
	if lacksFinalNewline(text) {
		return loader.LoadValues(io.MultiReader(bytes.NewReader(text), strings.NewReader("\n")))
	}
	return loader.LoadValues(bytes.NewReader(text))
}

func lacksFinalNewline(text []byte) bool {
	return len(text) > 0 && !bytes.HasSuffix(text, []byte("\n"))
}

// repairChart corrects what Helm has loaded, in a chart and its dependencies.
func repairChart(c *chart.Chart) error {
	for _, file := range c.Files {
		if len(file.Data) == 0 {
			file.Data = nil // .Files.Lines panics on any other empty slice
		}
	}
	for _, file := range c.Raw {
		if file.Name == "values.yaml" && lacksFinalNewline(file.Data) {
			values, err := loadValues(file.Data)
			if err != nil {
				return fmt.Errorf("cannot load values.yaml: %w", err)
			}
			c.Values = values
		}
	}
	for _, dependency := range c.Dependencies() {
		if err := repairChart(dependency); err != nil {
			return fmt.Errorf("error unpacking subchart %s in %s: %w", dependency.Name(), c.Name(), err)
		}
	}
	return nil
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
