package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"
)

// maxRetries makes a call wait for at most 15 times the first delay. Mainstay repeats a call that still fails.
const maxRetries = 4

// retriedCodes are the errors after which the same request may succeed within seconds.
var retriedCodes = []string{"rate_limit_exceeded", "conflict", "locked"}

// api is a client of https://docs.hetzner.cloud/reference/cloud.
type api struct {
	endpoint, token string
	firstDelay      time.Duration // before the first retry; it then doubles
}

// apiError is the API's description of a failure.
type apiError struct {
	Code    string `json:"code"`
	Message string `json:"message"`
}

func (e *apiError) Error() string { return e.Message + " (" + e.Code + ")" }

// errorCode returns the API's code for err, or "".
func errorCode(err error) string {
	if e, ok := errors.AsType[*apiError](err); ok {
		return e.Code
	}
	return ""
}

// call sends in as JSON, and decodes the response into out. Each may be nil.
func (a api) call(ctx context.Context, method, path string, in, out any) (err error) {
	var body []byte
	if in != nil {
		if body, err = json.Marshal(in); err != nil {
			return err
		}
	}
	err = a.send(ctx, method, path, body, out)
	for retry := 0; retry < maxRetries && slices.Contains(retriedCodes, errorCode(err)); retry++ {
		time.Sleep(a.firstDelay << retry)
		err = a.send(ctx, method, path, body, out)
	}
	if err != nil {
		path, _, _ = strings.Cut(path, "?")
		return fmt.Errorf("%s %s: %w", method, path, err)
	}
	return nil
}

func (a api) send(ctx context.Context, method, path string, body []byte, out any) error {
	req, err := http.NewRequestWithContext(ctx, method, a.endpoint+path, bytes.NewReader(body))
	if err != nil {
		return err
	}
	req.Header.Set("Authorization", "Bearer "+a.token)
	req.Header.Set("Content-Type", "application/json")
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode >= http.StatusMultipleChoices {
		var failure struct{ Error *apiError }
		if json.NewDecoder(resp.Body).Decode(&failure) != nil || failure.Error == nil {
			return errors.New(resp.Status)
		}
		return failure.Error
	}
	if out == nil {
		return nil
	}
	return json.NewDecoder(resp.Body).Decode(out)
}
