package edit

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apiequality "k8s.io/apimachinery/pkg/api/equality"

	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// drainTaint is the key of the taint that Drain adds.
const drainTaint = "drain"

// Cordon keeps new Pods off a node.
func Cordon(spec *corev1.NodeSpec) { spec.Unschedulable = true }

// Drain cordons a node, and evicts its Pods.
func Drain(spec *corev1.NodeSpec) {
	Cordon(spec)
	addTaint(spec, drainTaint)
}

// Abandon asserts that a node is gone with its data.
func Abandon(spec *corev1.NodeSpec) { addTaint(spec, corev1.TaintNodeOutOfService) }

// Uncordon undoes Cordon, Drain and Abandon.
func Uncordon(spec *corev1.NodeSpec) {
	spec.Unschedulable = false
	spec.Taints = slices.DeleteFunc(spec.Taints, func(t corev1.Taint) bool {
		return t.Key == drainTaint || t.Key == corev1.TaintNodeOutOfService
	})
}

func addTaint(spec *corev1.NodeSpec, key string) {
	taint := corev1.Taint{Key: key, Effect: corev1.TaintEffectNoExecute}
	if !slices.ContainsFunc(spec.Taints, func(t corev1.Taint) bool { return t.MatchTaint(&taint) }) {
		spec.Taints = append(spec.Taints, taint)
	}
}

// EditNode changes the spec of a node, and returns the result. It declares the node if necessary.
func (e *Editor) EditNode(ctx context.Context, name string, change func(*corev1.NodeSpec)) (corev1.NodeSpec, error) {
	var before corev1.NodeSpec
	declared := findNode(e.objects, name)
	if declared != nil {
		before = declared.Object.(*corev1.Node).Spec
	}
	after := *before.DeepCopy()
	change(&after)
	if apiequality.Semantic.DeepEqual(before, after) {
		return after, nil
	}
	edited := maps.Clone(e.edited)
	var err error
	if declared == nil {
		err = e.declareNode(ctx, edited, name, after)
	} else {
		err = e.changeNode(ctx, edited, declared, after)
	}
	if err == nil {
		err = e.acceptNode(ctx, edited, name, after)
	}
	if err != nil {
		const format = "cannot edit Node %s, so no file was changed: %w\nTo do it by hand, declare:\n\n%s"
		return after, fmt.Errorf(format, name, err, nodeManifest(name, after))
	}
	return after, nil
}

func findNode(objects []load.Object, name string) *load.Object {
	return objectNamed(objects, Target{Kind: "Node", Name: name})
}

func nodeManifest(name string, spec corev1.NodeSpec) string {
	manifest := fields{{"apiVersion", "v1"}, {"kind", "Node"}, {"metadata", fields{{"name", name}}}}
	if all := nodeFields(spec); len(all) > 0 {
		manifest = append(manifest, field{"spec", all})
	}
	return strings.Join(manifest.blockLines(defaultIndent), "\n") + "\n"
}

// nodeFields returns the fields of a spec that a manifest may declare.
func nodeFields(spec corev1.NodeSpec) (all fields) {
	if spec.Unschedulable {
		all = append(all, field{"unschedulable", literal("true")})
	}
	var taints list
	for _, t := range spec.Taints {
		taint := fields{{"key", t.Key}}
		if t.Value != "" {
			taint = append(taint, field{"value", t.Value})
		}
		taints = append(taints, append(taint, field{"effect", string(t.Effect)}))
	}
	if len(taints) > 0 {
		all = append(all, field{"taints", taints})
	}
	return all
}

// declareNode adds a file for a node to edited. If the tree has a kustomization at its root, it lists the file there.
func (e *Editor) declareNode(ctx context.Context, edited map[string][]byte, name string, spec corev1.NodeSpec) error {
	entries, err := e.tree.List(ctx, load.Entry{})
	if err != nil {
		return err
	}
	base := "node-" + name + ".yaml"
	edited[path.Join(e.tree.Prefix(), base)] = []byte(nodeManifest(name, spec))
	for _, entry := range entries {
		if entry.Path == base {
			return fmt.Errorf("%s exists, and does not declare it", base)
		}
		if !source.IsKustomization(entry.Path) {
			continue
		}
		f, err := e.read(path.Join(e.tree.Prefix(), entry.Path))
		if err != nil {
			return err
		}
		if listed, ok := f.appendText(f.kustomization(), "resources", base); ok {
			edited[f.name] = listed.text
		}
	}
	return nil
}

// changeNode adds the file that declares a node to edited, with another spec.
func (e *Editor) changeNode(ctx context.Context, edited map[string][]byte, o *load.Object, spec corev1.NodeSpec) error {
	if err := e.checkOnlyReader(ctx, o, o.Path); err != nil {
		return fmt.Errorf("%s %w", o.Path, err)
	}
	if o.File.IsEncrypted(o.Path) {
		return fmt.Errorf("%s is encrypted", o.Path)
	}
	f, err := e.read(o.Path)
	if err != nil {
		return err
	}
	_, line, column := o.Position("")
	at := yamltree.Position{Line: line, Column: column}
	before, after := nodeFields(o.Object.(*corev1.Node).Spec), nodeFields(spec)
	for _, key := range []string{"unschedulable", "taints"} {
		if old, wanted := before.find(key), after.find(key); flow(old, Scalar) != flow(wanted, Scalar) {
			f = f.replaceSpecField(at, key, wanted, after)
		}
	}
	edited[f.name] = f.text
	return nil
}

// replaceSpecField replaces a field in the spec of the object at a position with wanted, which may be empty. all is the
// whole new spec. It leaves the file as it is if it cannot do that.
func (f file) replaceSpecField(at yamltree.Position, key string, wanted, all fields) file {
	spec := f.objectAt(at).Get("spec")
	if spec != nil && spec.Type == yamltree.Object && f.isFlow(spec) {
		return f.replaceFlow(spec, all)
	}
	f = f.removeBlockField(spec, key)
	object := f.objectAt(at)
	spec = object.Get("spec")
	isEmpty := spec == nil || spec.Type == yamltree.Null
	switch {
	case isEmpty && len(wanted) > 0:
		f, _ = f.add(object, field{"spec", wanted})
	case len(wanted) > 0:
		f, _ = f.add(spec, wanted[0])
	case isEmpty:
		f = f.removeBlockField(object, "spec")
	}
	return f
}

// acceptNode keeps the edited files if they give a node its spec, and change no other object.
func (e *Editor) acceptNode(ctx context.Context, edited map[string][]byte, name string, spec corev1.NodeSpec) error {
	set, problems, err := e.loadWith(ctx, edited)
	if err != nil {
		return err
	}
	if len(problems) > 0 {
		p := problems[0]
		return rejection("it would be rejected: " + strings.TrimPrefix(p.Field+": "+p.Message, ": "))
	}
	node := findNode(set.Objects, name)
	if node == nil || !apiequality.Semantic.DeepEqual(node.Object.(*corev1.Node).Spec, spec) {
		return rejection("the edit would have no effect")
	}
	declarations := map[Target][]byte{}
	for i := range set.Objects {
		declarations[targetOf(&set.Objects[i])] = set.Objects[i].Declared
	}
	for i := range e.objects {
		other := &e.objects[i]
		if targetOf(other) != targetOf(node) && !bytes.Equal(other.Declared, declarations[targetOf(other)]) {
			return rejection("the edit would also change " + titleOf(other))
		}
	}
	e.objects, e.edited = set.Objects, edited
	return nil
}
