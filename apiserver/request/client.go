package request

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"net/http"
)

// Client sends JSON to other servers.
type Client struct {
	Transport        http.RoundTripper
	MaxResponseBytes int64 // 0 means no limit
}

// StatusError is a response that is not a success.
type StatusError struct {
	Code int
	Body []byte
}

func (e *StatusError) Error() string {
	return fmt.Sprintf("it responded with %d %s", e.Code, http.StatusText(e.Code))
}

// Do sends in, and decodes the response into out. Either may be nil.
func (c Client) Do(ctx context.Context, method, url string, in, out any) (err error) {
	var body []byte
	if in != nil {
		if body, err = json.Marshal(in); err != nil {
			return fmt.Errorf("encode the request: %w", err)
		}
	}
	req, err := http.NewRequestWithContext(ctx, method, url, bytes.NewReader(body))
	if err != nil {
		return fmt.Errorf("create the request: %w", err)
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := c.Transport.RoundTrip(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	content, err := io.ReadAll(io.LimitReader(resp.Body, cmp.Or(c.MaxResponseBytes, math.MaxInt64)))
	switch {
	case err != nil:
		return fmt.Errorf("read the response: %w", err)
	case resp.StatusCode/100 != 2:
		return &StatusError{Code: resp.StatusCode, Body: content}
	case out == nil:
		return nil
	}
	return json.Unmarshal(content, out)
}
