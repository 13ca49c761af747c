// Package render is the child's side of package gotemplate. It must never run in a server's own process. Start at
// Serve.
package render

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"strings"
	"text/template"

	"k8s.io/apimachinery/pkg/runtime"

	"github.com/mainstay-cluster/mainstay/manifest/child"
	"github.com/mainstay-cluster/mainstay/manifest/gotemplate"
)

var errTooLarge = fmt.Errorf("the output is larger than %d bytes", gotemplate.MaxOutput)

// Serve is the job gotemplate.Job.
func Serve(from *json.Decoder, to *json.Encoder) error { return child.Respond(from, to, respond) }

func respond(requests []gotemplate.Request) (response gotemplate.Response) {
	funcs := functions()
	room := gotemplate.MaxOutput
	for _, request := range requests {
		for _, t := range request.Templates {
			out := &limitedBuffer{room: room}
			if err := execute(t.Text, funcs, request, out); err != nil {
				return gotemplate.Response{Error: &gotemplate.Error{Name: t.Name, Message: err.Error()}}
			}
			room = out.room
			response.Outputs = append(response.Outputs, out.content.Bytes())
		}
	}
	return response
}

// dataOf returns new maps for each template, because a template can modify them.
func dataOf(request gotemplate.Request) map[string]any {
	data := stringsOf(request.Values)
	maps.Copy(data, runtime.DeepCopyJSON(request.Data))
	for name, group := range request.Groups {
		data[name] = stringsOf(group)
	}
	return data
}

func stringsOf(values map[string][]byte) map[string]any {
	out := make(map[string]any, len(values))
	for key, value := range values {
		out[key] = string(value)
	}
	return out
}

// execute runs one template. Its error is safe to show.
func execute(text string, funcs template.FuncMap, request gotemplate.Request, out *limitedBuffer) error {
	if err := gotemplate.Check(text); err != nil {
		return err
	}
	t, err := template.New("t").Option("missingkey=" + cmp.Or(request.MissingKey, "error")).Funcs(funcs).Parse(text)
	if err == nil {
		err = t.Execute(out, dataOf(request))
	}
	if err == nil || errors.Is(err, errTooLarge) {
		return err
	}
	return redact(err.Error(), text)
}

var (
	position   = regexp.MustCompile(`^template: t:(\d+):`)
	missingKey = regexp.MustCompile(`^[^>]*>: map has no entry for key "(\w+)"$`)
	failedCall = regexp.MustCompile(`^[^>]*>: error calling (\w+): `)
)

// redact rewrites the message of a failed template, which may quote values. It keeps the line number. It keeps the name
// of a key or function only if that name appears in the template.
func redact(message, text string) error {
	what := "an action failed"
	if match := missingKey.FindStringSubmatch(message); match != nil && strings.Contains(text, "."+match[1]) {
		what = "there is no key " + match[1]
	} else if match := failedCall.FindStringSubmatch(message); match != nil && strings.Contains(text, match[1]) {
		what = "the function " + match[1] + " failed"
	}
	if match := position.FindStringSubmatch(message); match != nil {
		return fmt.Errorf("line %s: %s", match[1], what)
	}
	return errors.New(what)
}

type limitedBuffer struct {
	content bytes.Buffer
	room    int
}

func (b *limitedBuffer) Write(p []byte) (int, error) {
	b.room -= len(p)
	if b.room < 0 {
		return 0, errTooLarge
	}
	return b.content.Write(p)
}
