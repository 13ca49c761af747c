package project

import (
	"errors"
	"strconv"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// step is a function of compose-go that reads or changes a project. None of those in use reads a file.
type step func(map[string]any) (map[string]any, error)

// run runs a step on a copy of a project. Some steps panic on values that they do not expect.
func (s step) run(root *node) (result map[string]any, err error) {
	defer func() {
		if recover() != nil {
			err = errors.New("panic")
		}
	}()
	return s(root.raw().(map[string]any))
}

// apply returns the result of a step. If the step fails, that is an empty project.
func (r *reader) apply(root *node, s step) *node {
	if raw, ok := r.try(root, s); ok {
		return attach(raw, nil, []*node{root})
	}
	return newObject(root.place)
}

// try runs a step. The errors of compose-go have no position, so if it fails, try looks for the values that fail alone.
func (r *reader) try(root *node, s step) (map[string]any, bool) {
	raw, err := s.run(root)
	if err != nil {
		r.blame(nil, root, err, func(n *node) error {
			_, err := s.run(n)
			return err
		})
	}
	return raw, err == nil
}

// blame reports the innermost values of n that fail a check on their own, or else n with its error.
func (r *reader) blame(key Key, n *node, err error, check func(*node) error) {
	isFound := false
	visit := func(name string, child *node, wrap func(*node) *node) {
		checkChild := func(n *node) error { return check(wrap(n)) }
		if !r.spend(child.place, fileWork) {
			return
		}
		if childErr := checkChild(child); childErr != nil && hintFor(key, childErr) == hintFor(key, err) ||
			childErr != nil && len(key) < 3 && (len(key) < 2 || key[0] == "services") {
			isFound = true
			r.blame(key.Child(name), child, childErr, checkChild)
		}
	}
	for _, name := range n.names() {
		visit(name, n.fields[name], func(n *node) *node { return &node{fields: map[string]*node{name: n}} })
	}
	for i, item := range n.items {
		visit(strconv.Itoa(i), item, func(n *node) *node { return &node{items: []*node{n}} })
	}
	if !isFound {
		r.refuseValue(key, n, err)
	}
}

// refuseValue reports a value that compose-go rejects.
func (r *reader) refuseValue(key Key, n *node, err error) {
	message := hintFor(key, err)
	if places := n.allVariables(); len(places) > 0 {
		message += " (it uses the variable at " + places[0].Path + ":" + strconv.Itoa(places[0].Line) + ")"
	}
	r.refuse(object.CodeInvalidValue, key, n, "%s", message)
}

// hints translate the errors of compose-go, which repeat values that may be secret. The first match counts.
var hints = []struct{ cause, hint string }{
	{"duration", "must be a duration with a unit, such as 30s or 1m30s"},
	{"invalid boolean", "must be true or false"},
	{"command line", "has a quote or a bracket that is not closed: correct it, or write the command as a list"},
	{"missing a mount target", "needs a target"},
	{"missing a target port", "needs a target"},
	{"invalid ip address", "needs a valid host_ip"},
	{"additional host", "must be HOST=ADDRESS"},
	{"attributes are mutually exclusive", "may have only one of file, environment and content"},
	{"must be set", "needs file or environment, or content if it is a config"},
	{"conflicting parameters", "is external, so it may have only a name: remove its other keys"},
	{"external.name conflict", "has two names: remove external.name"},
	{`"device_ids" attributes`, "may have only one of count and device_ids"},
	{"cannot override", "has another form than the value that it overrides: tag it with !override"},
	{"invalid size", "must be a size, such as 512m or 2g"},
	{"strconv.", "must be a number"},
}

func hintFor(key Key, err error) string {
	switch {
	case key.matches("services.*.ports.*") && !strings.HasPrefix(err.Error(), "service"):
		return "must be [[ADDRESS:]PUBLISHED:]TARGET[/PROTOCOL], such as 8080:80, with ports up to 65535"
	case key.matches("services.*.volumes.*") && strings.Contains(err.Error(), "spec"):
		return "must be [SOURCE:]TARGET[:MODE], such as ./data:/data:ro"
	}
	if len(key) > 2 && (strings.HasPrefix(key[len(key)-1], "mem") || strings.HasSuffix(key[len(key)-1], "size")) {
		return "must be a size, such as 512m or 2g"
	}
	for _, h := range hints {
		if strings.Contains(err.Error(), h.cause) {
			return h.hint
		}
	}
	return "is not valid: `docker compose config` tells why"
}
