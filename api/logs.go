package api

import (
	"cmp"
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
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/streaming/pkg/httpstream/wsstream"

	"github.com/mainstay-cluster/mainstay/node/link"
	"github.com/mainstay-cluster/mainstay/state"
)

// agentAnswer limits the wait for an agent's response headers. After that, following a log may go on forever.
const agentAnswer = 15 * time.Second

var errAgentSilent = fmt.Errorf("the agent did not answer within %s", agentAnswer)

// logs streams a container's output from the agent that runs it.
func (a *API) logs(w http.ResponseWriter, q request) error {
	view, err := a.consistent(q.r.Context())
	if err != nil {
		return err
	}
	pod, ok := state.Get[*corev1.Pod](view, q.key)
	if !ok {
		return apierrors.NewNotFound(q.kind.GroupResource(), q.key.Name)
	}
	if wsstream.IsWebSocketRequest(q.r) {
		if err := checkUpgrade(q.r, "log"); err != nil {
			return err
		}
	}
	query := q.r.URL.Query()
	container, err := containerFor(pod, query.Get("container"))
	if err != nil {
		return err
	}
	options, limit, err := logOptions(query, time.Now())
	if err != nil {
		return err
	}
	options.Set("uid", string(pod.UID))
	w.Header().Set("Content-Type", "text/plain")
	if pod.Spec.NodeName == "" {
		return sendLog(w, q.r, http.NoBody, func() {}) // as in Kubernetes: the log of a Pod without a node is empty
	}
	if err := stillWaiting(pod, container); err != nil {
		return err
	}
	if _, err := AgentAddress(view, pod.Spec.NodeName); err != nil {
		return err
	}
	at := url.URL{
		Scheme:   "https",
		Host:     pod.Spec.NodeName,
		Path:     link.PathLogs + pod.Namespace + "/" + pod.Name + "/" + container,
		RawQuery: options.Encode(),
	}
	return a.stream(w, q.r, at, limit)
}

// stillWaiting returns an error for a container that has never run, if its status says why. If the status gives no
// reason, the container may have started since, and only its agent knows.
func stillWaiting(pod *corev1.Pod, container string) error {
	for _, s := range slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses) {
		waiting := s.State.Waiting
		neverRan := waiting != nil && s.LastTerminationState.Terminated == nil
		if s.Name == container && neverRan && waiting.Message != "" {
			return apierrors.NewBadRequest(fmt.Sprintf("container %q in pod %q is waiting to start: %s: %s",
				container, pod.Name, waiting.Reason, waiting.Message))
		}
	}
	return nil
}

// stream copies the agent's response as it arrives.
func (a *API) stream(w http.ResponseWriter, r *http.Request, at url.URL, limit int64) error {
	if a.Agents == nil {
		return apierrors.NewServiceUnavailable("this server does not reach agents, so it has no logs")
	}
	ctx, cancel := context.WithCancelCause(r.Context())
	defer cancel(nil)
	silent := time.AfterFunc(agentAnswer, func() { cancel(errAgentSilent) })
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, at.String(), nil)
	if err != nil {
		return fmt.Errorf("ask agent for logs: %w", err)
	}
	resp, err := a.Agents.RoundTrip(req)
	silent.Stop()
	if err != nil {
		return apierrors.NewInternalError(fmt.Errorf("ask agent for logs: %w", cmp.Or(context.Cause(ctx), err)))
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return agentRefusal(resp)
	}
	if resp.Header.Get(link.StreamHeader) != at.Query().Get("stream") {
		return oldAgent(at.Host, "the parameter stream")
	}
	var body io.Reader = resp.Body
	if limit > 0 {
		body = io.LimitReader(body, limit)
	}
	return sendLog(w, r, body, func() { cancel(nil) })
}

// sendLog answers with a log, over a WebSocket if the client asks for one. See logOverWebSocket for gone.
func sendLog(w http.ResponseWriter, r *http.Request, body io.Reader, gone func()) error {
	if wsstream.IsWebSocketRequest(r) {
		logOverWebSocket(w, r, body, gone)
		return nil
	}
	w.WriteHeader(http.StatusOK)
	control := http.NewResponseController(w)
	if err := control.Flush(); err != nil {
		return fmt.Errorf("copy logs: %w", err)
	}
	if _, err := io.Copy(flushing{w, control}, body); err != nil {
		// A deadline in the past aborts the response. Otherwise the client would take it for the whole log.
		_ = control.SetWriteDeadline(time.Unix(1, 0))
		return fmt.Errorf("copy logs: %w", err)
	}
	return nil
}

// flushing flushes after every write, so that `kubectl logs -f` shows lines at once.
type flushing struct {
	io.Writer
	control *http.ResponseController
}

func (f flushing) Write(b []byte) (int, error) {
	n, err := f.Writer.Write(b)
	return n, errors.Join(err, f.control.Flush())
}

// agentRefusal returns an agent's Status as an error, or its status code if the body is something else.
func agentRefusal(resp *http.Response) error {
	raw, _ := io.ReadAll(io.LimitReader(resp.Body, maxReview)) // a partial body does not decode as a Status
	var status metav1.Status
	if json.Unmarshal(raw, &status) == nil && status.Kind == "Status" {
		status.Code = int32(resp.StatusCode)
		return &apierrors.StatusError{ErrStatus: status}
	}
	return apierrors.NewInternalError(fmt.Errorf("the agent answered %s", resp.Status))
}

// containerFor returns the name of the container to read, as Kubernetes chooses it: the named one, which may be an init
// or debug container, or else the only one.
func containerFor(pod *corev1.Pod, name string) (string, error) {
	names := func(list []corev1.Container) (out []string) {
		for _, c := range list {
			out = append(out, c.Name)
		}
		return out
	}
	main, init := names(pod.Spec.Containers), names(pod.Spec.InitContainers)
	isNamed := func(c corev1.EphemeralContainer) bool { return c.Name == name }
	switch {
	case name == "" && len(main) == 1:
		return main[0], nil
	case name == "":
		message := fmt.Sprintf("a container name must be specified for pod %s, choose one of: [%s]",
			pod.Name, strings.Join(main, " "))
		if len(init) > 0 {
			message += fmt.Sprintf(" or one of the init containers: [%s]", strings.Join(init, " "))
		}
		return "", apierrors.NewBadRequest(message)
	case slices.Contains(main, name), slices.Contains(init, name),
		slices.ContainsFunc(pod.Spec.EphemeralContainers, isNamed):
		return name, nil
	}
	return "", apierrors.NewBadRequest(fmt.Sprintf("container %s is not valid for pod %s", name, pod.Name))
}

// logOptions translates Kubernetes' parameters into the agent's. limit is in bytes; 0 means none.
func logOptions(query url.Values, now time.Time) (out url.Values, limit int64, err error) {
	out = url.Values{}
	for _, flag := range []string{"follow", "previous", "timestamps"} {
		if isTrue(query.Get(flag)) {
			out.Set(flag, "true")
		}
	}
	tail, err := wholeNumber(query, "tailLines", 0)
	if err != nil {
		return nil, 0, err
	}
	if query.Has("tailLines") {
		out.Set("tail", strconv.FormatInt(tail, 10))
	}
	seconds, err := wholeNumber(query, "sinceSeconds", 1)
	if err != nil {
		return nil, 0, err
	}
	since := query.Get("sinceTime")
	switch {
	case since != "" && seconds > 0:
		return nil, 0, apierrors.NewBadRequest("at most one of `sinceTime` or `sinceSeconds` may be specified")
	case since != "":
		if _, err := time.Parse(time.RFC3339, since); err != nil {
			return nil, 0, apierrors.NewBadRequest(fmt.Sprintf("sinceTime: %v", err))
		}
		out.Set("since", since)
	case seconds > 0:
		out.Set("since", now.Add(-time.Duration(seconds)*time.Second).UTC().Format(time.RFC3339Nano))
	}
	if err := selectStream(query, out); err != nil {
		return nil, 0, err
	}
	limit, err = wholeNumber(query, "limitBytes", 1)
	return out, limit, err
}

// selectStream passes the parameter stream on, unless it selects all output.
func selectStream(query, out url.Values) error {
	switch stream := query.Get("stream"); {
	case stream == "" || stream == corev1.LogStreamAll:
	case stream != corev1.LogStreamStdout && stream != corev1.LogStreamStderr:
		return apierrors.NewBadRequest(fmt.Sprintf("stream must be All, Stdout or Stderr, not %q", stream))
	case query.Has("tailLines"):
		return apierrors.NewBadRequest("tailLines can only be combined with stream=All")
	default:
		out.Set("stream", stream)
	}
	return nil
}

// wholeNumber reads an optional parameter. It returns 0 if it is absent.
func wholeNumber(query url.Values, name string, least int64) (int64, error) {
	if !query.Has(name) {
		return 0, nil
	}
	n, err := strconv.ParseInt(query.Get(name), 10, 64)
	if err != nil || n < least {
		const why = "%s must be a whole number of at least %d, not %q"
		return 0, apierrors.NewBadRequest(fmt.Sprintf(why, name, least, query.Get(name)))
	}
	return n, nil
}
