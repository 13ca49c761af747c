package resolve

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/buildcontext"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
)

// noteHiddenFiles notes each mount over files that a build has copied. A push would seem to deploy them, but not do so.
func (r buildResolver) noteHiddenFiles(d decode.Located) {
	spec, specField := object.PodSpec(d.Object)
	if spec == nil {
		return
	}
	check := func(list string, containers []corev1.Container) {
		for i, c := range containers {
			for j, mount := range c.VolumeMounts {
				field := fmt.Sprintf("%s.%s[%d].volumeMounts[%d]", specField, list, i, j)
				r.noteMount(d, field, path.Clean(mount.MountPath), r.files[c.Image])
			}
		}
	}
	check("initContainers", spec.InitContainers)
	check("containers", spec.Containers)
}

func (r buildResolver) noteMount(d decode.Located, field, dir string, files buildcontext.Summary) {
	i := slices.IndexFunc(files.Destinations, func(to buildcontext.Destination) bool {
		return strings.HasPrefix(to.Path+"/", dir+"/")
	})
	if i < 0 {
		return
	}
	const text = "hides what %s:%d copies to %s, so a new build does not update those files: " +
		"to deploy them, remove this mount or narrow it"
	dockerfile, to := cmp.Or(files.DockerfilePath, "inline Dockerfile"), files.Destinations[i]
	r.Note(d.FieldProblem(object.CodeSuspiciousValue, field, text,
		display.Printable(dockerfile), to.Line, display.Printable(to.Path)))
}

// noteEncryptedFiles notes each encrypted file of variables that a build copies.
func (r buildResolver) noteEncryptedFiles(d decode.Located, files buildcontext.Summary) {
	const text = "copies %s into the image, where it stays encrypted: list it in .dockerignore, " +
		"and pass its variables with env_file, or as a build secret"
	for _, file := range files.EncryptedEnvFiles {
		note := buildcontext.Error{Code: object.CodeSuspiciousValue, Field: "spec.dockerfile"}
		note.Path, note.Line = display.Printable(files.DockerfilePath), file.Line
		note.Message = fmt.Sprintf(text, display.Printable(file.Path))
		r.noteOnce(d, note)
	}
}

// noteOnce adds a note about a Dockerfile, which several builds may share.
func (r buildResolver) noteOnce(d decode.Located, note buildcontext.Error) {
	if !r.noted[note] {
		r.Note(contextProblem(d, &note))
	}
	r.noted[note] = true
}
