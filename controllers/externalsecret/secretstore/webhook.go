package secretstore

import (
	"context"
	"errors"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/object/addon/esapi"
	"github.com/mainstay-cluster/mainstay/manifest/gotemplate"
)

// Webhook is the Provider that fetches each value with one request.
type Webhook struct {
	Client  *Client
	Spec    *esapi.WebhookProvider
	Secrets map[string]map[string][]byte // the data of Spec.Secrets, by their names in templates

	calls map[esapi.RemoteRef]webhookCall
}

type webhookCall struct {
	request
	jsonPath string
}

// Prepare renders the requests for all references that will be read, so that one child process does it all.
func (w *Webhook) Prepare(ctx context.Context, render gotemplate.Func, refs []esapi.RemoteRef) error {
	address := []gotemplate.Template{{Name: "url", Text: w.Spec.URL}}
	others := []gotemplate.Template{
		{Name: "body", Text: w.Spec.Body},
		{Name: "result.jsonPath", Text: w.Spec.Result.JSONPath},
	}
	headers := slices.Sorted(maps.Keys(w.Spec.Headers))
	for _, name := range headers {
		others = append(others, gotemplate.Template{Name: "of header " + name, Text: w.Spec.Headers[name]})
	}
	var requests []gotemplate.Request
	for _, ref := range refs {
		requests = append(requests,
			gotemplate.Request{Templates: address, Groups: w.groups(ref, url.QueryEscape)},
			gotemplate.Request{Templates: others, Groups: w.groups(ref, strings.Clone)})
	}
	outputs, err := render(ctx, requests)
	if err != nil {
		return err
	}
	w.calls = map[esapi.RemoteRef]webhookCall{}
	for i, ref := range refs {
		w.calls[ref] = w.callOf(outputs[i*(len(address)+len(others)):], headers)
	}
	return nil
}

// groups returns the data of the templates for one reference.
func (w *Webhook) groups(ref esapi.RemoteRef, escape func(string) string) map[string]map[string][]byte {
	groups := map[string]map[string][]byte{"remoteRef": {
		"key":      []byte(escape(ref.Key)),
		"property": []byte(escape(ref.Property)),
		"version":  []byte(escape(ref.Version)),
	}}
	maps.Copy(groups, w.Secrets)
	return groups
}

// callOf builds a call from the rendered URL, body, JSONPath and headers, in that order.
func (w *Webhook) callOf(rendered [][]byte, headers []string) webhookCall {
	r := request{
		method:  w.Spec.Method,
		url:     strings.TrimSpace(string(rendered[0])),
		header:  http.Header{},
		body:    rendered[1],
		timeout: w.Spec.Timeout.Duration,
	}
	for i, name := range headers {
		r.header.Set(name, strings.TrimSpace(string(rendered[3+i])))
	}
	return webhookCall{r, string(rendered[2])}
}

// read returns the selected part of the response. Without a JSONPath, that is the whole body as a string.
func (w *Webhook) read(ctx context.Context, ref esapi.RemoteRef) (any, error) {
	call := w.calls[ref]
	resp, err := w.Client.do(ctx, call.request)
	switch {
	case err != nil:
		return nil, err
	case resp.code == http.StatusNotFound:
		return nil, ErrNotFound
	case resp.err() != nil:
		return nil, resp.err()
	case call.jsonPath == "":
		return string(resp.body), nil
	}
	var root any
	if err := decodeJSON(resp.body, &root); err != nil {
		return nil, err
	}
	return selectPath(root, call.jsonPath)
}

// Value implements Provider. As in External Secrets Operator, a list stands for its first item.
func (w *Webhook) Value(ctx context.Context, ref esapi.RemoteRef) ([]byte, error) {
	value, err := w.read(ctx, ref)
	if list, ok := value.([]any); ok {
		if len(list) == 0 {
			return nil, errNoMatch
		}
		value = list[0]
	}
	return bytesOf(value), err
}

// Values implements Provider.
func (w *Webhook) Values(ctx context.Context, ref esapi.RemoteRef) (map[string][]byte, error) {
	value, err := w.read(ctx, ref)
	if err != nil {
		return nil, err
	}
	return propertiesOf(value)
}

// Find implements Provider.
func (w *Webhook) Find(context.Context, *esapi.RemoteFind) (map[string][]byte, error) {
	return nil, errors.New("a webhook cannot list secrets: use extract")
}
