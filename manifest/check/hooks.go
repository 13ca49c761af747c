package check

import (
	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest"
)

// HookPhases reports Jobs with hooks of two phases. Only a release tells an install from an upgrade.
func HookPhases(c *manifest.Compilation) {
	for _, d := range c.All {
		for _, key := range []string{object.ArgoHook, object.HelmHook} {
			if d.ID.Kind != "Job" || key == object.HelmHook && d.Release != "" {
				continue
			}
			hooks := object.UsedHooks(key, d.Object.GetAnnotations()[key])
			for _, hook := range hooks {
				first, _ := object.HookPhase(key, hooks[0])
				if phase, ok := object.HookPhase(key, hook); ok && phase != first {
					const text = "hooks %s and %s would run the Job at different times: " +
						"keep one, or replace both with %s"
					c.Reject(d.FieldProblem(object.CodeUnsupportedValue, "metadata.annotations["+key+"]", text,
						display.Shorten(hooks[0]), hook, object.BeforeAnnotation))
					break
				}
			}
		}
	}
}
