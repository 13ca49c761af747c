package images

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// A pull must not be cancelled while a layer is being unpacked: the layer would have to be downloaded again, and the
// next pull would get no further.
func TestImagePullIsCanceledWhenStalled(t *testing.T) {
	const (
		pulling     = `{"status":"Pulling from web","id":"1"}`
		pending     = `{"status":"Pulling fs layer","id":"b"}`
		downloading = `{"status":"Downloading","progressDetail":{"current":7,"total":9},"id":"a"}`
		downloaded  = `{"status":"Download complete","id":"a"}`
		extracting  = `{"status":"Extracting","progressDetail":{"current":1,"units":"s"},"id":"a"}`
	)
	goesOn := strings.Replace(downloading, "7", "8", 1)
	later := strings.Replace(extracting, "1", "9", 1)
	for name, tc := range map[string]struct {
		messages []string // one a minute
		silence  time.Duration
		givenUp  bool
	}{
		"nothing comes":                  {nil, 3 * time.Minute, true},
		"a download goes on":             {[]string{downloading, goesOn, downloaded}, 0, false},
		"a download stands still":        {[]string{downloading, downloading, downloading, downloading}, 0, true},
		"a layer is unpacked in silence": {[]string{downloading, downloaded}, 50 * time.Minute, false},
		"everything was downloaded":      {[]string{pulling}, 50 * time.Minute, false},
		"a layer is unpacked forever":    {[]string{downloaded}, 2 * time.Hour, true},
		"seconds are counted forever":    {[]string{downloaded, extracting, later}, time.Hour, true},
		"another layer does not come":    {[]string{downloaded, pending}, 3 * time.Minute, true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var gaveUp error
				watch := newPullWatchdog(func(err error) { gaveUp = err })
				defer watch.timer.Stop()
				err := ReadProgress(strings.NewReader(strings.Join(tc.messages, "")), func(p Progress) {
					watch.observe(p)
					time.Sleep(time.Minute)
				})
				time.Sleep(tc.silence)
				synctest.Wait()
				if err != nil || (gaveUp != nil) != tc.givenUp {
					t.Errorf("cancelled: %v (%v), want %v", gaveUp, err, tc.givenUp)
				}
			})
		})
	}
}

// Newer engines may send only the second of the two fields.
func TestProgressErrorIsReadFromEitherField(t *testing.T) {
	for _, failure := range []string{`{"error":"no space left"}`, `{"errorDetail":{"message":"no space left"}}`} {
		err := ReadProgress(strings.NewReader(`{"status":"Extracting"}`+failure), func(Progress) {})
		if err == nil || err.Error() != "no space left" {
			t.Errorf("%s: %v", failure, err)
		}
	}
	truncated := strings.NewReader(`{"status":`)
	if err := ReadProgress(truncated, func(Progress) {}); err == nil || errors.Unwrap(err) == nil {
		t.Errorf("a stream that breaks off: %v", err)
	}
}
