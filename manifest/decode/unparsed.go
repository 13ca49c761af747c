package decode

import (
	"bytes"
	"iter"
	"slices"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/addon"
)

// maxUnparsed limits the object names that are kept from the unparsed parts of a tree. If there are more, any
// object counts as possibly declared there.
const maxUnparsed = 50_000

// Unparsed holds the objects that may be declared in the parts of a tree that could not be read or parsed. References
// to them are not reported as missing.
type Unparsed struct {
	All   bool              // any object may be declared: some part was not read
	names map[Identity]bool // the objects that may be declared, without their namespaces
}

// referableKinds are the kinds of objects that others refer to.
var referableKinds = append([]string{
	"Namespace", "ConfigMap", "Secret",
	"PersistentVolumeClaim", "PersistentVolume", "StorageClass", "StatefulSet",
	"Service", "IngressClass", "Gateway", "ReferenceGrant",
	"Job", "Deployment", "DaemonSet", "ReplicaSet", "ReplicationController",
	"PriorityClass", "RuntimeClass", "LimitRange", "HorizontalPodAutoscaler",
	"Role", "ClusterRole",
	"Cluster",
}, addonKinds(func(k *addon.Kind) bool { return k.Referable })...)

// secretKinds are the kinds of objects that become or create a Secret.
var secretKinds = append(addonKinds(func(k *addon.Kind) bool { return len(k.SecretName) > 0 }), "SealedSecret")

func addonKinds(matches func(*addon.Kind) bool) (names []string) {
	for _, k := range object.Kinds() {
		if k.Addon != nil && matches(k.Addon) {
			names = append(names, k.Kind)
		}
	}
	return names
}

// MayDeclare reports whether an unparsed part may declare an object, in any namespace.
func (u *Unparsed) MayDeclare(kind, name string) bool {
	return u.All || u.names[Identity{Kind: kind, Name: name}]
}

// MayDeclareAny reports whether an unparsed part may declare an object of a kind.
func (u *Unparsed) MayDeclareAny(kind string) bool {
	for id := range u.names {
		if id.Kind == kind {
			return true
		}
	}
	return u.All
}

// Add records an object that may be declared.
func (u *Unparsed) Add(kind, name string) {
	switch {
	case u.All:
		return
	case len(u.names) >= maxUnparsed:
		u.All, u.names = true, nil
		return
	case u.names == nil:
		u.names = make(map[Identity]bool)
	}
	u.names[Identity{Kind: kind, Name: name}] = true
}

// Merge adds the objects of other.
func (u *Unparsed) Merge(other Unparsed) {
	u.All = u.All || other.All
	for id := range other.names {
		u.Add(id.Kind, id.Name)
	}
}

// addWords adds the objects that a broken document may declare. The kinds and names of those objects must appear in the
// text. So every word counts as a possible name, for every kind that the document mentions.
func (u *Unparsed) addWords(document []byte) {
	mentions := func(kind string) bool { return hasWord(document, kind) }
	for _, kind := range referableKinds {
		isCreated := kind == "Secret" && slices.ContainsFunc(secretKinds, mentions)
		if !isCreated && !mentions(kind) && !mentions(kind+"List") {
			continue
		}
		for word := range wordsIn(document) {
			u.Add(kind, string(bytes.Trim(word, "-.")))
			if u.All {
				return
			}
		}
	}
}

// hasWord reports whether text contains a word, ignoring dots and dashes around the word.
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
	return bytes.FieldsFuncSeq(text, func(r rune) bool { return !isNameChar(r) })
}

func isNameChar(r rune) bool {
	return r >= 'a' && r <= 'z' || r >= '0' && r <= '9' || r >= 'A' && r <= 'Z' || r == '-' || r == '.'
}

// IsEmpty reports whether nothing is unparsed.
func (u *Unparsed) IsEmpty() bool { return !u.All && len(u.names) == 0 }
