package load

import (
	"bytes"
	"iter"
)

// unread holds the objects that may be declared in the parts of a tree that could not be read. References to them are
// not reported as missing.
type unread struct {
	all   bool              // any object may be declared: some part was not looked at
	names map[identity]bool // the objects that may be declared, without their namespaces
}

// referable are the kinds of objects that others refer to.
var referable = []string{
	"Namespace", "ConfigMap", "Secret",
	"PersistentVolumeClaim", "PersistentVolume", "StorageClass", "StatefulSet",
	"Service", "IngressClass", "Gateway", "ReferenceGrant",
	"Job", "Deployment", "DaemonSet", "ReplicaSet", "ReplicationController",
	"PriorityClass", "RuntimeClass", "LimitRange", "HorizontalPodAutoscaler",
	"Role", "ClusterRole",
	"Cluster",
}

// mayDeclare reports whether an unread part may declare an object, in any namespace.
func (u *unread) mayDeclare(kind, name string) bool {
	return u.all || u.names[identity{kind: kind, name: name}]
}

// mayDeclareAny reports whether an unread part may declare an object of a kind.
func (u *unread) mayDeclareAny(kind string) bool {
	for id := range u.names {
		if id.kind == kind {
			return true
		}
	}
	return u.all
}

func (u *unread) add(kind, name string) {
	switch {
	case u.all:
		return
	case len(u.names) >= maxUnread:
		u.all, u.names = true, nil
		return
	case u.names == nil:
		u.names = make(map[identity]bool)
	}
	u.names[identity{kind: kind, name: name}] = true
}

func (u *unread) merge(other unread) {
	u.all = u.all || other.all
	for id := range other.names {
		u.add(id.kind, id.name)
	}
}

// text adds the objects that a broken document may declare. Their kinds and names must appear in its text, so it adds
// every word as a possible name for every kind that the document mentions.
func (u *unread) text(document []byte) {
	for _, kind := range referable {
		if !hasWord(document, kind) && !hasWord(document, kind+"List") {
			continue
		}
		for word := range wordsIn(document) {
			u.add(kind, string(bytes.Trim(word, "-.")))
			if u.all {
				return
			}
		}
	}
}

// hasWord reports whether a text has a word. Dots and dashes at its ends do not count.
func hasWord(text []byte, wanted string) bool {
	for word := range wordsIn(text) {
		if string(bytes.Trim(word, "-.")) == wanted {
			return true
		}
	}
	return false
}

// wordsIn returns the parts of a text that may be kinds or names of objects.
func wordsIn(text []byte) iter.Seq[[]byte] {
	return bytes.FieldsFuncSeq(text, func(r rune) bool { return !inNames(r) })
}

func inNames(r rune) bool {
	return r >= 'a' && r <= 'z' || r >= '0' && r <= '9' || r >= 'A' && r <= 'Z' || r == '-' || r == '.'
}

// unreadOf returns the objects that the file may declare in documents that could not be read.
func (p *problems) unreadOf(text []byte) unread {
	if len(p.lost) == 0 || p.unread.all {
		return p.unread
	}
	for _, d := range split(text) {
		last := d.above + 1 + bytes.Count(d.text, []byte("\n")) // includes the end of the text, after its last line
		for line := d.above + 1; line <= last; line++ {
			if p.lost[line] {
				p.unread.text(d.text)
				break
			}
		}
	}
	return p.unread
}
