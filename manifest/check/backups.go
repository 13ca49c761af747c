package check

import (
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/backuphook"
	"github.com/mainstay-cluster/mainstay/internal/restic"
	"github.com/mainstay-cluster/mainstay/manifest"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
)

const (
	backupTargetField = "spec.backups.repository"
	backupSecretField = "spec.backups.secretRef"
)

// checkBackups checks spec.backups, and the Velero hooks that it puts into effect. It reads no value of a Secret.
func checkBackups(c *manifest.Compilation) {
	spec := c.Settings.Backups
	if spec == nil || spec.Repository == "" {
		return
	}
	for _, d := range c.All {
		checkVeleroHooks(c, d)
	}
	if err := restic.ValidateTarget(spec.Repository); err != nil {
		c.Reject(c.Cluster.FieldProblem(object.CodeInvalidValue, backupTargetField, "%v", err))
		return
	}
	if err := restic.CheckS3Host(spec.Repository); err != nil {
		c.Note(c.Cluster.FieldProblem(object.CodeRecommendation, backupTargetField, "%v", err))
	}
	keys, complete := backupKeys(c, spec.SecretRef)
	if err := restic.ValidateCredentials(keys); err != nil {
		c.Reject(c.Cluster.FieldProblem(object.CodeInvalidReference, backupSecretField, "Secret %s/%s: %s",
			spec.SecretRef.Namespace, spec.SecretRef.Name, display.OneLine(err.Error())))
	} else if err := restic.RequireCredentials(spec.Repository, keys); err != nil && complete {
		c.Reject(c.Cluster.FieldProblem(object.CodeInvalidReference, backupTargetField, "%v", err))
	}
}

// backupKeys returns the keys of the Secret in spec.backups. complete is false if it may have others.
func backupKeys(c *manifest.Compilation, ref *corev1.SecretReference) (keys []string, complete bool) {
	if ref == nil {
		return nil, true
	}
	id := manifest.SecretID(ref.Namespace, ref.Name)
	target, declared := c.ByID[id]
	switch {
	case !manifest.IsPlainArgument(ref.Name): // validation reports this, without repeating a pasted password
	case c.IsFetched(id):
		return c.Created[id].Keys, !c.Created[id].HasOtherKeys
	case declared:
		return slices.Collect(maps.Keys(target.Object.(*corev1.Secret).Data)), true
	case c.IsMissing(id):
		c.Reject(manifest.MissingSecret(*c.Cluster, backupSecretField+".name", id, manifest.LiteralFlags()))
	}
	return nil, false
}

func checkVeleroHooks(c *manifest.Compilation, d decode.Located) {
	template, path := d.PodTemplate()
	if template == nil {
		return
	}
	for _, prefix := range []string{backuphook.VeleroPreHook, backuphook.VeleroPostHook} {
		_, errs := backuphook.VeleroHook(template, prefix)
		for _, err := range errs {
			c.Reject(d.FieldProblem(object.CodeInvalidValue, path+err.Field, "%s", err.Detail))
		}
	}
}
