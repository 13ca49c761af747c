package traefik

import (
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object/addon/traefikapi"
	"github.com/mainstay-cluster/mainstay/manifest"
	"github.com/mainstay-cluster/mainstay/manifest/survey"
)

// Survey implements survey.Addon. It finds the middlewares that projects name as NAME@file, and nothing defines.
func Survey(s *survey.Surveyor) {
	declared := map[string]bool{}
	for d := range manifest.OfType[*traefikapi.Middleware](s.Objects) {
		if d.ID.Namespace == corev1.NamespaceDefault {
			declared[d.ID.Name] = true
		}
	}
	for d, route := range manifest.OfType[*traefikapi.IngressRoute](s.Objects) {
		if !d.Application.IsProject() {
			continue
		}
		v := s.Of(d.Application)
		for _, rule := range route.Spec.Routes {
			for _, ref := range rule.Middlewares {
				if ref.Namespace == corev1.NamespaceDefault && !declared[ref.Name] {
					v.FileMiddlewares = append(v.FileMiddlewares, ref.Name)
					v.Raise(survey.CannotRun, "Middleware default/"+ref.Name+" is not declared")
				}
			}
		}
	}
}
