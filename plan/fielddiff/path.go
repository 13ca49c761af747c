package fielddiff

import (
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/redact"
)

// path is the path of a value, such as spec.containers[name=web].image.
type path struct {
	text          string
	redacted      bool   // values at this path must not be shown
	variable      string // the name of the item at this path, such as an environment variable
	setting       string // the name that suggests that the values at and below this path are secret, or ""
	before, after *Tree  // the encrypted fields at and below this path
}

func (p path) field(name string) path {
	if name == "" {
		return p
	}
	child := p.child(strings.TrimPrefix(p.text+"."+name, "."), name, name)
	if name == "value" {
		return child.named(p.variable)
	}
	return child
}

// named returns the path as that of a setting with this name.
func (p path) named(name string) path {
	if redact.IsSecret(name, "") {
		p.setting = name
	}
	return p
}

// IsVariableName reports whether a key of a ConfigMap is unlike the name of a file.
func IsVariableName(key string) bool { return !strings.Contains(key, ".") }

// element returns the path of an item that is shown as key, and has the given indexes or keys before and after.
func (p path) element(key, before, after string) path {
	return p.child(p.text+"["+key+"]", before, after)
}

// entry returns the path of an entry of a map.
func (p path) entry(name string) path {
	if name != "" && !strings.ContainsAny(name, "./[]=") {
		return p.field(name)
	}
	return p.element(name, name, name)
}

func (p path) child(text, before, after string) path {
	return path{
		text:     text,
		redacted: p.redacted,
		setting:  p.setting,
		before:   p.before.At(before),
		after:    p.after.At(after),
	}
}

// isEncrypted reports whether the value is or contains an encrypted field, before or after.
func (p path) isEncrypted() bool { return p.before != nil || p.after != nil }

// differs reports whether a value that is compared as a whole has changed. Encrypted fields are compared by their
// ciphertexts; equal compares the values.
func (p path) differs(equal func() bool) bool {
	return !p.before.equal(p.after) || !p.before.isLeaf() && !equal()
}
