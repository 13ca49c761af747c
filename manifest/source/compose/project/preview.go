package project

import (
	"github.com/mainstay-cluster/mainstay/manifest/source"
)

// Preview has the settings of a project that is loaded from a pull request.
type Preview struct {
	*source.Preview
	Address   map[string]string // the variables that tell each service where the preview is
	Variables map[string]string // those of the previews' envFile
}

func (r *reader) setPreviewAddress() {
	settings := r.choice.Preview
	if settings == nil {
		return
	}
	r.Preview = &Preview{Preview: settings, Variables: map[string]string{}}
	r.Preview.Address = map[string]string{"PREVIEW_HOST": settings.Host, "PREVIEW_URL": settings.URL()}
	for name, value := range r.Preview.Address {
		r.variables[name] = variable{value: value}
	}
}

// keepPreviewVariables must be called before any file of the pull request is read.
func (r *reader) keepPreviewVariables() {
	if r.Preview == nil {
		return
	}
	for name, v := range r.variables {
		r.Preview.Variables[name] = v.value
	}
}
