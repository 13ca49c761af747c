package node

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net/http"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
	"k8s.io/component-base/version"
	kubeprobe "k8s.io/kubernetes/pkg/probe"
	httpprobe "k8s.io/kubernetes/pkg/probe/http"
)

// The purpose of a request, which applications can read in its User-Agent.
const (
	forProbe = "probe"
	forHook  = "lifecycle"
)

// followOthers is whether redirects to other hosts are followed.
const followOthers = false

// userAgent returns the kubelet's User-Agent: many applications leave its requests out of their logs.
func userAgent(purpose string) string {
	return "kube-" + purpose + "/" + version.DefaultKubeBinaryVersion
}

// checkHTTP runs an HTTP probe, using the kubelet's code.
func checkHTTP(ctx context.Context, a *corev1.HTTPGetAction, t target) error {
	req, err := httpRequest(ctx, a, t, forProbe)
	if err != nil {
		return err
	}
	const noTimeout = 0 // ctx has one
	outcome, text, err := httpprobe.New(followOthers).Probe(req, noTimeout)
	switch {
	case err != nil:
		return err
	case outcome == kubeprobe.Warning:
		return doubtful{errors.New(text)}
	case outcome != kubeprobe.Success:
		return errors.New(text)
	}
	return nil
}

// callHook calls a lifecycle hook. As in Kubernetes, an answer with any status is a success, even an answer in plain
// HTTP to an HTTPS request.
func callHook(ctx context.Context, a *corev1.HTTPGetAction, t target) error {
	req, err := httpRequest(ctx, a, t, forHook)
	if err != nil {
		return err
	}
	client := &http.Client{
		Transport: &http.Transport{
			TLSClientConfig:   &tls.Config{InsecureSkipVerify: true}, // as the kubelet does
			DisableKeepAlives: true,
		},
		CheckRedirect: httpprobe.RedirectChecker(followOthers),
	}
	err = call(client, req)
	if errors.Is(err, http.ErrSchemeMismatch) {
		req.URL.Scheme = "http"
		req.Header.Del("Authorization")
		err = call(client, req)
	}
	return err
}

// maxHookAnswer is how many bytes of a response are read, so that the application can finish writing a short one.
const maxHookAnswer = 10 << 10

// call sends a request and discards the answer.
func call(client *http.Client, req *http.Request) error {
	resp, err := client.Do(req)
	if err != nil {
		return err
	}
	_, _ = io.CopyN(io.Discard, resp.Body, maxHookAnswer) // an error changes nothing: there was an answer
	return resp.Body.Close()
}

// httpRequest returns the kubelet's request for a probe or hook.
func httpRequest(ctx context.Context, a *corev1.HTTPGetAction, t target, purpose string) (*http.Request, error) {
	n, err := port(t.Container, a.Port)
	if err != nil {
		return nil, err
	}
	resolved := *a
	resolved.Port = intstr.FromInt(n)
	named := func(h corev1.HTTPHeader) bool { return strings.EqualFold(h.Name, "User-Agent") }
	if !slices.ContainsFunc(a.HTTPHeaders, named) {
		own := corev1.HTTPHeader{Name: "User-Agent", Value: userAgent(purpose)}
		resolved.HTTPHeaders = append(slices.Clone(a.HTTPHeaders), own)
	}
	req, err := httpprobe.NewRequestForHTTPGetAction(&resolved, t.Container, t.IP, purpose)
	if err != nil {
		return nil, err
	}
	return req.WithContext(ctx), nil
}
