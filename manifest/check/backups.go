package check

import (
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/kube"
	"github.com/mainstay-cluster/mainstay/internal/restic"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
)

const (
	backupTargetField = "spec.backups.repository"
	backupSecretField = "spec.backups.secretRef"
)

// checkBackups checks spec.backups, and the Velero hooks that it puts into effect. It reads no value of a Secret.
func (c *checker) checkBackups(all []decode.Located, unparsed *decode.Unparsed) {
	cluster := c.clusterSettings()
	if cluster == nil || cluster.Spec.Backups == nil || cluster.Spec.Backups.Repository == "" {
		return
	}
	for _, d := range all {
		c.checkVeleroHooks(d)
	}
	spec := cluster.Spec.Backups
	if err := restic.ValidateTarget(spec.Repository); err != nil {
		c.add(c.cluster.FieldProblem(object.CodeInvalidValue, backupTargetField, "%v", err))
		return
	}
	keys, complete := c.backupKeys(spec.SecretRef, unparsed)
	if err := restic.ValidateCredentials(keys); err != nil {
		c.add(c.cluster.FieldProblem(object.CodeInvalidReference, backupSecretField, "Secret %s/%s: %s",
			spec.SecretRef.Namespace, spec.SecretRef.Name, object.OneLine(err.Error())))
	} else if err := restic.RequireCredentials(spec.Repository, keys); err != nil && complete {
		c.add(c.cluster.FieldProblem(object.CodeInvalidReference, backupTargetField, "%v", err))
	}
}

// backupKeys returns the keys of the Secret in spec.backups. complete is false if it may have others.
func (c *checker) backupKeys(ref *corev1.SecretReference, unparsed *decode.Unparsed) (keys []string, complete bool) {
	if ref == nil {
		return nil, true
	}
	id := decode.Identity{Kind: "Secret", Namespace: ref.Namespace, Name: ref.Name}
	target, declared := c.byIdentity[id]
	switch {
	case !plainArgument.MatchString(ref.Name): // validation reports this, without repeating a pasted password
	case c.isFetched(id):
		return keysOf(c.fetched[id].Object.(*object.ExternalSecret))
	case declared:
		return slices.Collect(maps.Keys(target.Object.(*corev1.Secret).Data)), true
	case !unparsed.All && !unparsed.MayDeclare(id.Kind, id.Name):
		const text = "Secret %s is not declared in the repository: create it with %s"
		c.addUndeclared(id, c.cluster.FieldProblem(object.CodeUndeclaredReference, backupSecretField+".name", text,
			id, createCommand(id, literalFlags(nil))))
	}
	return nil, false
}

// podTemplateOf returns the template of a Pod or a workload, or nil. path is the prefix of its fields.
func podTemplateOf(d decode.Located) (template *corev1.PodTemplateSpec, path string) {
	if pod, ok := d.Object.(*corev1.Pod); ok {
		return &corev1.PodTemplateSpec{ObjectMeta: pod.ObjectMeta, Spec: pod.Spec}, ""
	}
	if workload := d.Kind.Workload; workload != nil {
		return workload.Template(d.Object), strings.TrimSuffix(workload.PodSpec, "spec")
	}
	return nil, ""
}

func (c *checker) checkVeleroHooks(d decode.Located) {
	template, path := podTemplateOf(d)
	if template == nil {
		return
	}
	for _, prefix := range []string{kube.VeleroPreHook, kube.VeleroPostHook} {
		_, errs := kube.VeleroHook(template, prefix)
		for _, err := range errs {
			c.add(d.FieldProblem(object.CodeInvalidValue, path+err.Field, "%s", err.Detail))
		}
	}
}
