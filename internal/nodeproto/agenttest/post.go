package agenttest

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
)

// headBytes is enough to hold all fields that precede a response's first list.
const headBytes = 256

// decodeHead is for a response that can be large. It decodes only the fields that precede the first nested object.
func decodeHead(body io.Reader, response any) error {
	head := make([]byte, headBytes)
	n, err := io.ReadFull(body, head)
	if err != nil && err != io.ErrUnexpectedEOF {
		return err
	}
	if n == 0 {
		return errors.New("it is empty") // the server stopped mid-response
	}
	flat, _, _ := bytes.Cut(head[1:n], []byte("{"))
	end := bytes.LastIndexByte(flat, ',')
	if end < 0 {
		return errors.New("it does not begin with scalar fields")
	}
	return json.Unmarshal(append(append([]byte("{"), flat[:end]...), '}'), response)
}

// into returns a function that decodes a whole response.
func into(response any) func(io.Reader) error {
	return func(body io.Reader) error { return json.NewDecoder(body).Decode(response) }
}

// post sends a request and receives all of the response, of which decode reads what it needs. decode may be nil.
func (a *Agent) post(ctx context.Context, path string, request any, decode func(body io.Reader) error) error {
	body, err := json.Marshal(request)
	if err != nil {
		return fmt.Errorf("encode request for %s: %w", path, err)
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, a.Server+path, bytes.NewReader(body))
	if err != nil {
		return fmt.Errorf("create request for %s: %w", path, err)
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := a.Client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode >= http.StatusBadRequest {
		reason, _ := io.ReadAll(io.LimitReader(resp.Body, 4<<10)) // a partial message is better than none
		return apierrors.NewGenericServerResponse(
			resp.StatusCode, http.MethodPost, nodeproto.NodesResource, a.Name, string(reason), 0, false)
	}
	if decode != nil {
		if err := decode(resp.Body); err != nil {
			return fmt.Errorf("read response from %s: %w", path, err)
		}
	}
	_, err = io.Copy(io.Discard, resp.Body)
	return err
}
