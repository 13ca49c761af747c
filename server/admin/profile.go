package admin

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"runtime"
	"runtime/pprof"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/backoff"
)

// ProfileCPU is the only profile that is recorded over a duration. The others are complete immediately.
const ProfileCPU = "cpu"

// Profiles returns the names of the profiles that a server can record.
func Profiles() []string { return []string{ProfileCPU, "heap", "allocs", "goroutine"} }

// Profile returns a profile of the server's process in pprof's format. Only ProfileCPU uses duration.
func (c Client) Profile(ctx context.Context, name string, duration time.Duration) ([]byte, error) {
	errTimeout := fmt.Errorf("the server did not respond within %s", duration+timeout)
	ctx, cancel := context.WithTimeoutCause(ctx, duration+timeout, errTimeout)
	defer cancel()
	query := url.Values{"name": {name}, "duration": {duration.String()}}
	stream, err := c.open(ctx, http.MethodGet, "/profile?"+query.Encode(), nil)
	if err != nil {
		return nil, err
	}
	defer stream.Close()
	profile, err := io.ReadAll(stream)
	if err != nil {
		return nil, fmt.Errorf("read the profile: %w", err)
	}
	return profile, nil
}

// sendProfile responds with a profile. It does not use net/http/pprof, whose import adds handlers to the default mux.
func sendProfile(w http.ResponseWriter, r *http.Request) error {
	query := r.URL.Query()
	name := query.Get("name")
	if name == ProfileCPU {
		duration, err := time.ParseDuration(query.Get("duration"))
		if err != nil {
			return fmt.Errorf("read the duration: %w", err)
		}
		return writeCPUProfile(r.Context(), w, duration)
	}
	profile := pprof.Lookup(name)
	if profile == nil {
		return fmt.Errorf("there is no profile %q", name)
	}
	if name == "heap" || name == "allocs" {
		runtime.GC() // these profiles are only as new as the last collection
	}
	return profile.WriteTo(w, 0)
}

// writeCPUProfile records for duration, or until the client disconnects.
func writeCPUProfile(ctx context.Context, w io.Writer, duration time.Duration) error {
	if err := pprof.StartCPUProfile(w); err != nil {
		return fmt.Errorf("%w: wait until the other profile is complete", err)
	}
	defer pprof.StopCPUProfile()
	backoff.Sleep(ctx, duration)
	return nil
}
