// Package wording words reasons for their reader: the author of Kubernetes manifests, or of a Compose file. A reason is
// a Code or a format, with Refs and other arguments. It becomes text once, where it is stored in a status or printed,
// and nothing parses or rewrites that text. Callers never ask who the reader is. Start at For and Name.
package wording

import (
	"fmt"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// Reader is whoever has declared an object. The zero value reads Kubernetes' terms.
type Reader struct{ isCompose bool }

// For returns the reader of messages about an object.
func For(obj metav1.Object) Reader {
	return Reader{isCompose: obj.GetLabels()[object.ComposeProjectLabel] != ""}
}

// Text words a code. One without a wording stands for itself.
func (r Reader) Text(code Code, args ...any) string {
	w, ok := wordings[code]
	switch {
	case !ok:
		return string(code)
	case r.isCompose:
		return r.Sprintf(w.compose, args...)
	}
	return r.Sprintf(w.kubernetes, args...)
}

// Sprintf is like fmt.Sprintf, but words each argument that is a Code.
func (r Reader) Sprintf(format string, args ...any) string {
	worded := make([]any, len(args))
	for i, arg := range args {
		worded[i] = arg
		if code, ok := arg.(Code); ok {
			worded[i] = r.Text(code)
		}
	}
	return fmt.Sprintf(format, worded...)
}

// Reason words the reason for which a container waits or has exited.
func (r Reader) Reason(reason string) string {
	if words, ok := composeReasons[reason]; ok && r.isCompose {
		return words
	}
	return reason
}

// Ref refers to an object. It prints as its reader knows the object: "Deployment shop/web" or "service shop/web".
type Ref struct {
	Reader
	noun, scope, name string
	isPart            bool // it is a service, a replica or a volume of a Compose project
}

// Name returns the Ref of an object.
func Name(obj object.Object) Ref {
	ref := Missing(object.KindOf(obj).Kind, obj.GetNamespace(), obj.GetName())
	ref.Reader = For(obj)
	part := composeview.NamedPart(obj)
	_, isPod := obj.(*corev1.Pod)
	if isPod {
		part = composeview.ServiceIn(obj, "")
	}
	if part != nil {
		ref.noun, ref.scope = part.Kind, part.Project
		ref.name, ref.isPart = part.Name, true
	}
	if isPod && part != nil {
		ref.noun = "a replica of" // its own name is a hash
	}
	return ref
}

// Declared names an object as it is declared: by its kind and name, or as the part of a project that generates it.
func Declared(obj object.Object) string {
	if part := composeview.PartOf(obj); part != nil {
		return part.String()
	}
	return object.KindOf(obj).Kind + " " + display.Shorten(obj.GetName())
}

// Missing returns the Ref of an object that does not exist, or that the caller cannot read.
func Missing(kind, namespace, name string) Ref {
	if kind == "PersistentVolumeClaim" {
		kind = "claim"
	}
	return Ref{noun: kind, scope: namespace, name: name}
}

// Short is Name without the namespace, such as "Pod web-0".
func Short(obj object.Object) Ref { return Name(obj).Short() }

// Short omits the namespace or the project.
func (r Ref) Short() Ref {
	r.scope = ""
	return r
}

// As replaces Kubernetes' noun for the object.
func (r Ref) As(noun string) Ref {
	if !r.isPart {
		r.noun = noun
	}
	return r
}

// Quoted names a claim as kube-scheduler does.
func (r Ref) Quoted() string {
	if r.isPart {
		return r.Short().String()
	}
	return fmt.Sprintf("persistentvolumeclaim %q", r.name)
}

// Capitalized returns the name for the beginning of a sentence.
func (r Ref) Capitalized() string { return strings.ToUpper(r.noun[:1]) + r.String()[1:] }

func (r Ref) String() string {
	if r.scope == "" {
		return r.noun + " " + r.name
	}
	return r.noun + " " + r.scope + "/" + r.name
}
