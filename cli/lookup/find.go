package lookup

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// Match is what an argument names. Its Object is nil if there is no such thing.
type Match struct {
	// Object is the workload of a Compose service, the claim of a volume, the Namespace of a project, or any other.
	Object    object.Object
	Container string // set for a Compose service

	project   object.Object // set if a project has the name, even if a container has it too
	isReplica bool          // it was found by a numbered container name
	pod       string        // the Pod whose container has that name, or ""
}

// Arg returns the object as KIND/NAME, or the Pod if the user has named one replica.
func (m Match) Arg() string {
	if m.pod != "" {
		return "pod/" + m.pod
	}
	return object.KindOf(m.Object).Singular() + "/" + m.Object.GetName()
}

// Ref identifies the object.
func (m Match) Ref() Ref {
	return Ref{object.KindOf(m.Object), m.Object.GetNamespace(), m.Object.GetName()}
}

// OrProject returns the project instead of a container that is named like it.
func (m Match) OrProject() Match {
	if m.project != nil {
		return Match{Object: m.project}
	}
	return m
}

// Namespace returns the namespace that the match is in, or that it is.
func (m Match) Namespace() string {
	if m.IsNamespace() {
		return m.Object.GetName()
	}
	return m.Object.GetNamespace()
}

// IsNamespace reports whether the match is a Compose project or another namespace.
func (m Match) IsNamespace() bool {
	_, is := m.Object.(*corev1.Namespace)
	return is
}

// Find returns what an argument names among some objects. All commands resolve names with it. The argument is, in this
// order:
//
//	KIND/NAME
//	[PROJECT/]SERVICE
//	the name of a container in Docker
//	PROJECT
//	[PROJECT/]VOLUME
//	[NAMESPACE/]NAME, of a workload before any other kind
//
// namespace is "" unless the user has chosen one. If several projects have a name, the working directory's counts.
func Find(objects []object.Object, arg, namespace string, workingProject func() string) (Match, error) {
	name, isService := ParseServiceName(arg)
	if !isService {
		if t, err := ParseKindName(arg); err == nil {
			if m, err := t.Find(objects, namespace); m.Object != nil || err != nil {
				return m, err
			}
		}
		return findVolume(objects, arg, workingProject) // its project may be named like a kind
	}
	if m, err := name.findIn(objects, namespace, workingProject); m.Object != nil || err != nil {
		return m, err
	}
	m, err := findByContainerName(objects, arg, namespace)
	if m.project = findProject(objects, arg); m.Object == nil && m.project != nil {
		return m.OrProject(), nil
	}
	if m.Object != nil || err != nil {
		return m, err
	}
	if m, err := findVolume(objects, arg, workingProject); m.Object != nil || err != nil {
		return m, err
	}
	return findObject(objects, name.Service, cmp.Or(name.project, namespace))
}

// Find is like the function Find, for the first name of a target.
func (t Target) Find(objects []object.Object, namespace string) (Match, error) {
	isOtherKind := func(obj object.Object) bool { return object.KindOf(obj).GroupKind() != t.Kind.GroupKind() }
	return findObject(slices.DeleteFunc(slices.Clone(objects), isOtherKind), t.Names[0], namespace)
}

// findObject returns the object with a name that has the best rank.
func findObject(objects []object.Object, name, namespace string) (Match, error) {
	var found []object.Object
	for _, obj := range objects {
		isAnywhere := namespace == "" && !object.SettingsOf(obj).Temporary
		isInScope := isAnywhere || obj.GetNamespace() == namespace || obj.GetNamespace() == ""
		if obj.GetName() == name && isInScope {
			found = append(found, obj)
		}
	}
	if len(found) == 0 {
		return Match{}, nil
	}
	best := slices.MinFunc(found, func(a, b object.Object) int { return rank(a) - rank(b) })
	var choices []string
	for _, obj := range found {
		if rank(obj) == rank(best) {
			choices = append(choices, strings.TrimSuffix(Match{Object: obj}.Arg()+" -n "+obj.GetNamespace(), " -n "))
		}
	}
	if choices = slices.Compact(slices.Sorted(slices.Values(choices))); len(choices) > 1 {
		return Match{}, fmt.Errorf("several objects are called %s: specify %s", name, strings.Join(choices, " or "))
	}
	return Match{Object: best}, nil
}

// rank is lowest for what `ps` lists. Between equal kinds, the namespace default wins, as it does in kubectl.
func rank(obj object.Object) (n int) {
	if _, isPod := obj.(*corev1.Pod); !isPod && object.KindOf(obj).Workload == nil {
		n += 2
	}
	if obj.GetNamespace() != metav1.NamespaceDefault {
		n++
	}
	return n
}
