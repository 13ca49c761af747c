package fielddiff

import "github.com/mainstay-cluster/mainstay/internal/redact"

// Change is one field before and after. Old and New are compact JSON, or "" if the field is absent. A value that
// must not be shown is replaced with Redacted.
type Change struct {
	Path string `json:"path"` // field path, such as spec.containers[name=web].image
	Old  string `json:"old,omitempty"`
	New  string `json:"new,omitempty"`
	// Encrypted is set if the field is or contains a value that is encrypted in Git, before or after.
	Encrypted bool `json:"encrypted,omitempty"`
	// Diff is the result of ObjectChange.DiffOf. It is set only in records, because records truncate Old and New.
	Diff []string `json:"diff,omitempty"`
}

// Redact hides the values that the field has.
func (f *Change) Redact() {
	for _, value := range []*string{&f.Old, &f.New} {
		if *value != "" {
			*value = Redacted
		}
	}
}

// HideSetting hides what redact.Setting does. If that leaves no difference, it hides both values whole.
func (f *Change) HideSetting(name string) {
	differs := f.Old != f.New
	for _, value := range []*string{&f.Old, &f.New} {
		if *value != "" {
			*value = redact.Setting(name, *value)
		}
	}
	if differs && f.Old == f.New {
		f.Redact()
	}
}

// Redacted replaces a value that must not be shown.
const Redacted = redact.Hidden
