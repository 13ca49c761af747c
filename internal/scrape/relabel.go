package scrape

import (
	"cmp"
	"crypto/md5"
	"encoding/binary"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// Each rule can double a label or their number. A target that exceeds these limits is dropped.
const (
	maxLabelBytes = 16 << 10 // of a label that a rule writes
	maxLabels     = 1000
)

// rule is an entry of relabelings. It works as in Prometheus' relabel_configs.
type rule struct {
	SourceLabels []string `json:"sourceLabels"`
	Separator    *string  `json:"separator"`
	TargetLabel  string   `json:"targetLabel"`
	Regex        string   `json:"regex"`
	Modulus      uint64   `json:"modulus"`
	Replacement  *string  `json:"replacement"`
	Action       string   `json:"action"`

	pattern *regexp.Regexp
}

// prepare checks a rule, and sets its defaults.
func (r *rule) prepare() *FieldError {
	r.Action = strings.ToLower(cmp.Or(r.Action, "replace"))
	r.Separator, r.Replacement = cmp.Or(r.Separator, new(";")), cmp.Or(r.Replacement, new("$1"))
	var err error
	r.pattern, err = regexp.Compile("^(?s:" + cmp.Or(r.Regex, "(.*)") + ")$")
	hasTarget := slices.Contains(
		[]string{"replace", "keepequal", "dropequal", "hashmod", "lowercase", "uppercase"}, r.Action)
	switch {
	case err != nil:
		return &FieldError{"regex", "is not a valid regular expression"}
	case !hasTarget && !slices.Contains([]string{"keep", "drop", "labelmap", "labeldrop", "labelkeep"}, r.Action):
		return &FieldError{"action", "is not an action of Prometheus"}
	case hasTarget && r.TargetLabel == "":
		return &FieldError{"targetLabel", "is required for this action"}
	case r.Action == "hashmod" && r.Modulus == 0:
		return &FieldError{"modulus", "is required for this action"}
	}
	return nil
}

// apply changes the labels of a target, and reports whether the target is kept.
func (r *rule) apply(labels labelSet) bool {
	var values []string
	size := 0
	for _, name := range r.SourceLabels {
		values = append(values, labels[name])
		size += len(labels[name]) + len(*r.Separator)
		if size > maxLabels*maxLabelBytes {
			return false
		}
	}
	value := strings.Join(values, *r.Separator)
	switch r.Action {
	case "keep", "drop":
		return r.pattern.MatchString(value) == (r.Action == "keep")
	case "keepequal", "dropequal":
		return (labels[r.TargetLabel] == value) == (r.Action == "keepequal")
	case "lowercase":
		return labels.write(r.TargetLabel, strings.ToLower(value))
	case "uppercase":
		return labels.write(r.TargetLabel, strings.ToUpper(value))
	case "hashmod":
		sum := md5.Sum([]byte(value))
		return labels.write(r.TargetLabel, strconv.FormatUint(binary.BigEndian.Uint64(sum[8:])%r.Modulus, 10))
	case "labeldrop", "labelkeep":
		maps.DeleteFunc(labels, func(name, _ string) bool {
			return r.pattern.MatchString(name) == (r.Action == "labeldrop")
		})
	case "labelmap":
		before := maps.Clone(labels)
		for _, name := range slices.Sorted(maps.Keys(before)) {
			if r.pattern.MatchString(name) && !labels.write(r.expand(*r.Replacement, name), before[name]) {
				return false
			}
		}
	case "replace":
		if r.pattern.MatchString(value) {
			return labels.write(r.expand(r.TargetLabel, value), r.expand(*r.Replacement, value))
		}
	}
	return true
}

// expand replaces references such as $1 in a template. value must match the rule. If the result could be far too long
// for a label, it is only long enough for write to refuse it.
func (r *rule) expand(template, value string) string {
	if strings.Count(template, "$")*len(value) > maxLabels*maxLabelBytes {
		return strings.Repeat(" ", maxLabelBytes+1)
	}
	return string(r.pattern.ExpandString(nil, template, value, r.pattern.FindStringSubmatchIndex(value)))
}

// labelSet holds the labels of a target. None is empty.
type labelSet map[string]string

func (l labelSet) set(name, value string) {
	l[name] = value
	if name == "" || value == "" {
		delete(l, name)
	}
}

// write is like set, but reports whether the labels are within the limits.
func (l labelSet) write(name, value string) bool {
	l.set(name, value)
	return len(name)+len(value) <= maxLabelBytes && len(l) <= maxLabels
}
