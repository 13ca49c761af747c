package rules

import (
	"testing"

	networkingv1 "k8s.io/api/networking/v1"
)

// FuzzAnnotation checks that any value of an annotation is either refused with a reason, or yields routes.
func FuzzAnnotation(f *testing.F) {
	f.Add(nginxPrefix+"auth-snippet", "# who\nproxy_set_header X-User \"$http_user\";")
	f.Add(nginxPrefix+"auth-url", "https://$host/oauth2/auth")
	f.Add(nginxPrefix+"proxy-body-size", "8m")
	f.Add(nginxPrefix+"rewrite-target", "/$2")
	f.Add(nginxPrefix+"cors-allow-origin", "https://*.example.com, http://localhost:3000")
	f.Add(nginxPrefix+"allowlist-source-range", "10.0.0.0/8,::1")
	f.Add("traefik.ingress.kubernetes.io/router.middlewares", "shop-auth@kubernetescrd")
	f.Fuzz(func(t *testing.T, name, value string) {
		ing := &networkingv1.Ingress{}
		ing.Namespace = "shop"
		ing.Annotations = map[string]string{nginxPrefix + "auth-url": "http://auth.shop.svc/check", name: value}
		backend := networkingv1.IngressBackend{Service: &networkingv1.IngressServiceBackend{Name: "web"}}
		ing.Spec.DefaultBackend = &backend
		problems := Problems(ing)
		for _, p := range problems {
			if p.Field == "" || p.Message == "" {
				t.Errorf("a problem without a field or a message: %+v", p)
			}
		}
		if len(problems) > 0 {
			return
		}
		Notes(ing)
		for _, host := range Hosts(ing) {
			if len(Parts(host, ing)) == 0 {
				t.Errorf("the host %q is not served", host)
			}
		}
	})
}
