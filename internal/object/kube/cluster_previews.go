package kube

import (
	"fmt"
	"io/fs"
	"path"
	"slices"

	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

const (
	maxPreviewProjects   = 10
	maxPreviewProjectLen = 40 // leaves room in a DNS label for the number and a suffix
	minPreviewSize       = 64 << 20
)

func validatePreviews(at *field.Path, cluster *object.ClusterSpec) (errs field.ErrorList) {
	if len(cluster.Previews) > maxPreviewProjects {
		return field.ErrorList{field.TooMany(at, len(cluster.Previews), maxPreviewProjects)}
	}
	for i, spec := range cluster.Previews {
		at := at
		if len(cluster.Previews) > 1 {
			at = at.Index(i)
		}
		isSameProject := func(other object.PreviewsSpec) bool { return other.Project == spec.Project }
		if slices.ContainsFunc(cluster.Previews[:i], isSameProject) {
			errs = append(errs, field.Duplicate(at.Child("project"), spec.Project))
		}
		errs = append(errs, validatePreviewsEntry(at, spec.WithDefaults(), cluster)...)
	}
	return errs
}

func validatePreviewsEntry(
	at *field.Path, spec object.PreviewsSpec, cluster *object.ClusterSpec,
) (errs field.ErrorList) {
	require := func(isValid bool, name string, value any, format string, args ...any) {
		if !isValid {
			errs = append(errs, field.Invalid(at.Child(name), value, fmt.Sprintf(format, args...)))
		}
	}
	isName := len(validation.IsDNS1123Label(spec.Project)) == 0 && len(spec.Project) <= maxPreviewProjectLen
	require(isName, "project", spec.Project,
		"must name a Compose project, in at most %d lower-case letters, digits and -", maxPreviewProjectLen)
	require(len(validation.IsDNS1123Subdomain(spec.Domain)) == 0, "domain", spec.Domain,
		"must be a domain, such as preview.example.com")

	isShared := slices.ContainsFunc(cluster.Compose, func(p object.ComposeProjectSpec) bool {
		return p.EnvFile != "" && path.Clean(p.EnvFile) == path.Clean(spec.EnvFile)
	})
	require(fs.ValidPath(path.Clean(spec.EnvFile)), "envFile", spec.EnvFile, "must be a file below --path")
	require(!isShared, "envFile", spec.EnvFile,
		"would give a project's secrets to unreviewed code: give previews a file of their own")
	require(spec.DataFrom == "" || cluster.Backups != nil, "dataFrom", spec.DataFrom, "needs spec.backups")

	require(spec.Max > 0 && spec.Max <= object.MaxPreviews, "max", spec.Max, "must be from 1 to %d", object.MaxPreviews)
	const tooSmall = "must be at least 64Mi, such as 2Gi"
	require(spec.Memory.Value() >= minPreviewSize, "memory", spec.Memory.String(), tooSmall)
	require(spec.VolumeSize.Value() >= minPreviewSize, "volumeSize", spec.VolumeSize.String(), tooSmall)
	return errs
}
