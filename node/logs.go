package node

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/node/link"
	"github.com/mainstay-cluster/mainstay/node/runtime"
	"github.com/mainstay-cluster/mainstay/node/session"
)

// logBuffer is how many bytes of a log are read at once. A followed log is passed on as it grows.
const logBuffer = 32 << 10

// LogHandler serves containers' output as plain text, at link.PathLogs. The query parameters are: uid of the Pod,
// previous=true for the attempt before the newest, follow=true, tail=N lines, since=RFC3339, timestamps=true, limit=N
// bytes, stream=Stdout or Stderr. Errors are Status objects. The caller must authenticate requests; the handler does
// not.
func LogHandler(rt runtime.Runtime, sessions *session.Manager) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET "+link.PathLogs+"{namespace}/{pod}/{container}", func(w http.ResponseWriter, r *http.Request) {
		if err := serveLog(w, r, rt, sessions); err != nil && r.Context().Err() == nil {
			writeStatus(w, err)
		}
	})
	return mux
}

// wantedLog is a request for a container's output.
type wantedLog struct {
	Namespace string
	Pod       string
	Container string
	UID       string // of the Pod; "" for any
	Previous  bool   // the attempt before the newest
	Limit     int64  // bytes; 0 for no limit
	Options   runtime.LogOptions
}

// serveLog answers a request. It returns an error only if it has not started writing the response.
func serveLog(w http.ResponseWriter, r *http.Request, rt runtime.Runtime, sessions *session.Manager) error {
	want, err := parseLog(r)
	if err != nil {
		return apierrors.NewBadRequest(err.Error())
	}
	id, err := sessions.DebugID(types.UID(want.UID), want.Container)
	switch {
	case err != nil:
		return err
	case id != "" && want.Previous:
		return apierrors.NewBadRequest("debug container " + want.Container + " has no previous log: it runs only once")
	case id == "":
		if id, err = findLog(r.Context(), rt, want); err != nil {
			return err
		}
	}
	from, err := rt.Logs(r.Context(), id, want.Options)
	if errors.Is(err, runtime.ErrNotFound) {
		return apierrors.NewNotFound(corev1.Resource("pods"), want.Pod)
	}
	if err != nil {
		return apierrors.NewInternalError(fmt.Errorf("read logs of container %s: %w", want.Container, err))
	}
	defer from.Close()
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	if want.Options.Stream != "" {
		w.Header().Set(link.StreamHeader, string(want.Options.Stream))
	}
	w.WriteHeader(http.StatusOK)
	var text io.Reader = from
	if want.Limit > 0 {
		text = io.LimitReader(from, want.Limit)
	}
	stream(w, text)
	return nil
}

// stream forwards output as it arrives. The response has already started, so an error breaks it off.
func stream(w http.ResponseWriter, from io.Reader) {
	out := http.NewResponseController(w)
	_ = out.Flush() // a transport that cannot flush sends everything at the end
	buf := make([]byte, logBuffer)
	for {
		n, err := from.Read(buf)
		if n > 0 {
			if _, failed := w.Write(buf[:n]); failed != nil {
				return
			}
			_ = out.Flush() // likewise
		}
		if err != nil {
			if !errors.Is(err, io.EOF) {
				_ = out.SetWriteDeadline(time.Unix(1, 0)) // a deadline in the past aborts the response
			}
			return
		}
	}
}

func parseLog(r *http.Request) (wantedLog, error) {
	q := r.URL.Query()
	want := wantedLog{
		Namespace: r.PathValue("namespace"),
		Pod:       r.PathValue("pod"),
		Container: r.PathValue("container"),
		UID:       q.Get("uid"),
	}
	p := params{q: q}
	want.Previous = p.flag("previous")
	want.Options.Follow = p.flag("follow")
	want.Options.Timestamps = p.flag("timestamps")
	want.Limit = p.number("limit", 0)
	if tail := int(p.number("tail", -1)); tail >= 0 {
		want.Options.Tail = &tail
	}
	want.Options.Since = p.moment("since")
	want.Options.Stream = runtime.Stream(q.Get("stream"))
	return want, p.err
}

// params parses query parameters and records the first error.
type params struct {
	q   url.Values
	err error
}

func (p *params) flag(name string) bool {
	v, err := strconv.ParseBool(p.or(name, "false"))
	p.note(name, err)
	return v
}

func (p *params) number(name string, absent int64) int64 {
	v, err := strconv.ParseInt(p.or(name, strconv.FormatInt(absent, 10)), 10, 64)
	p.note(name, err)
	return v
}

func (p *params) moment(name string) time.Time {
	text := p.q.Get(name)
	if text == "" {
		return time.Time{}
	}
	v, err := time.Parse(time.RFC3339Nano, text)
	p.note(name, err)
	return v
}

// or returns a parameter, or absent if it is not set.
func (p *params) or(name, absent string) string {
	if v := p.q.Get(name); v != "" {
		return v
	}
	return absent
}

func (p *params) note(name string, err error) {
	if err != nil && p.err == nil {
		p.err = fmt.Errorf("query parameter %s: %w", name, err)
	}
}

// findLog returns the engine's ID of the wanted attempt.
func findLog(ctx context.Context, rt runtime.Runtime, want wantedLog) (string, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, lookTimeout, errEngineSilent)
	defer cancel()
	pods, err := rt.Pods(ctx)
	if err != nil {
		return "", apierrors.NewInternalError(fmt.Errorf("look for pod %s/%s: %w", want.Namespace, want.Pod, err))
	}
	i := slices.IndexFunc(pods, func(p runtime.Pod) bool {
		return p.Pod.Namespace == want.Namespace && p.Pod.Name == want.Pod &&
			(want.UID == "" || string(p.Pod.UID) == want.UID)
	})
	if i < 0 {
		return "", want.notStarted(reasonCreating)
	}
	return pickLog(pods[i], want)
}

func (l wantedLog) notStarted(reason string) error {
	message := fmt.Sprintf("container %q in pod %q is waiting to start: %s", l.Container, l.Pod, reason)
	return apierrors.NewBadRequest(message)
}

// pickLog returns the engine's ID of the wanted attempt, which is one of p's containers.
func pickLog(p runtime.Pod, want wantedLog) (string, error) {
	if containerOf(p.Pod, want.Container) == nil {
		var all []string
		for c := range containers(p.Pod) {
			all = append(all, c.Name)
		}
		return "", apierrors.NewBadRequest(fmt.Sprintf("container %s is not valid for pod %s; it has %s",
			want.Container, want.Pod, strings.Join(all, ", ")))
	}
	var attempts []runtime.Container
	for _, c := range p.Containers {
		if c.Name == want.Container && c.State != runtime.Created {
			attempts = append(attempts, c)
		}
	}
	slices.SortStableFunc(attempts, func(a, b runtime.Container) int { return a.Attempt - b.Attempt })
	switch n := len(attempts); {
	case n == 0:
		if len(p.Pod.Spec.InitContainers) > 0 {
			return "", want.notStarted(reasonInitializing)
		}
		return "", want.notStarted(reasonCreating)
	case !want.Previous:
		return attempts[n-1].ID, nil
	case n == 1:
		message := fmt.Sprintf("previous terminated container %q in pod %q not found", want.Container, want.Pod)
		return "", apierrors.NewBadRequest(message)
	default:
		return attempts[n-2].ID, nil
	}
}

// writeStatus answers with err as a Status object.
func writeStatus(w http.ResponseWriter, err error) {
	var status apierrors.APIStatus
	if !errors.As(err, &status) {
		status = apierrors.NewInternalError(err)
	}
	s := status.Status()
	s.Kind, s.APIVersion = "Status", "v1"
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(int(s.Code))
	_ = json.NewEncoder(w).Encode(s) // it fails only if the client has gone
}
