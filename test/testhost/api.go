package testhost

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"testing"
)

// API calls the engine directly, bypassing the code under test. If body is not nil, it is sent as JSON. If out is not
// nil, the response is decoded into it. An error fails the test.
func (h *Host) API(t testing.TB, method, path string, body, out any) {
	t.Helper()
	var payload io.Reader
	if body != nil {
		encoded, err := json.Marshal(body)
		must(t, err)
		payload = bytes.NewReader(encoded)
	}
	response, err := h.request(context.WithoutCancel(t.Context()), method, path, payload)
	must(t, err)
	if out != nil {
		must(t, json.Unmarshal(response, out))
	}
}

// GetIfExists decodes the engine's response to a GET into out. It returns false if the status is 404.
func (h *Host) GetIfExists(t testing.TB, path string, out any) bool {
	t.Helper()
	response, err := h.request(context.WithoutCancel(t.Context()), http.MethodGet, path, nil)
	if errors.Is(err, errNotFound) {
		return false
	}
	must(t, err)
	must(t, json.Unmarshal(response, out))
	return true
}

// errNotFound is the engine's 404.
var errNotFound = errors.New("not found")

// request returns the response's body. Any status of 400 or above is an error; a 404 wraps errNotFound.
func (h *Host) request(ctx context.Context, method, path string, body io.Reader) ([]byte, error) {
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", h.Socket())
	}
	client := http.Client{Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}
	req, err := http.NewRequestWithContext(ctx, method, "http://engine"+path, body)
	if err != nil {
		return nil, err
	}
	if body != nil {
		req.Header.Set("Content-Type", "application/json")
	}
	resp, err := client.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	content, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode == http.StatusNotFound {
		return content, fmt.Errorf("%s %s: %w: %s", method, path, errNotFound, bytes.TrimSpace(content))
	}
	if err == nil && resp.StatusCode >= http.StatusBadRequest {
		err = fmt.Errorf("%s %s: %s: %s", method, path, resp.Status, bytes.TrimSpace(content))
	}
	return content, err
}
