//go:build integration

package e2e

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
)

const fluxKustomizations = `apiVersion: kustomize.toolkit.fluxcd.io/v1
kind: Kustomization
metadata: {name: infrastructure}
spec: {path: ./infrastructure, prune: true, sourceRef: {kind: GitRepository, name: flux-system}}
---
apiVersion: kustomize.toolkit.fluxcd.io/v1
kind: Kustomization
metadata: {name: apps}
spec:
  path: ./apps
  prune: true
  targetNamespace: default
  sourceRef: {kind: GitRepository, name: flux-system}
  dependsOn: [{name: infrastructure}]
`

const privateCA = `{apiVersion: cert-manager.io/v1, kind: Issuer, metadata: {name: self}, spec: {selfSigned: {}}}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata: {name: root}
spec: {isCA: true, commonName: root, secretName: root, issuerRef: {name: self}, privateKey: {algorithm: ECDSA}}
---
{apiVersion: cert-manager.io/v1, kind: Issuer, metadata: {name: ca}, spec: {ca: {secretName: root}}}
`

// authService accepts the user ada. It is Ready once it has the file /tmp/ready, and has the CA's certificate in /ca.
const authService = `apiVersion: apps/v1
kind: Deployment
metadata: {name: auth}
spec:
  selector: {matchLabels: {app: auth}}
  template:
    metadata: {labels: {app: auth}}
    spec:
      containers:
      - name: app
        image: busybox:1
        command: [sh, -c, 'cd /tmp; echo /:ada:sesame >httpd.conf; touch index.html; httpd -f -p 8080 -c httpd.conf']
        ports: [{name: http, containerPort: 8080}]
        readinessProbe: {exec: {command: [test, -f, /tmp/ready]}, periodSeconds: 1, ` + probeTimeout + `}
        volumeMounts: [{name: ca, mountPath: /ca}]
      volumes: [{name: ca, secret: {secretName: root, items: [{key: ca.crt, path: ca.crt}]}}]
`

// guardedSites routes two hosts to the Service web, and asks the Service auth about each request.
const guardedSites = `apiVersion: cert-manager.io/v1
kind: Certificate
metadata: {name: web}
spec: {secretName: web-tls, dnsNames: [traefik.example.com], issuerRef: {name: ca}, privateKey: {algorithm: ECDSA}}
---
apiVersion: traefik.io/v1alpha1
kind: Middleware
metadata: {name: sso}
spec: {forwardAuth: {address: "http://auth.default.svc.cluster.local/"}}
---
apiVersion: traefik.io/v1alpha1
kind: IngressRoute
metadata: {name: web}
spec:
  entryPoints: [websecure]
  tls: {secretName: web-tls}
  routes: [{match: 'Host("traefik.example.com")', middlewares: [{name: sso}], services: [{name: web, port: 80}]}]
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: web
  annotations:
    cert-manager.io/issuer: ca
    nginx.ingress.kubernetes.io/auth-url: http://auth.default.svc.cluster.local/
spec:
  ingressClassName: nginx
  tls: [{hosts: [nginx.example.com], secretName: nginx-tls}]
  rules:
  - host: nginx.example.com
    http: {paths: [{path: /, pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}}]}
`

const monitoredService = `apiVersion: v1
kind: Service
metadata: {name: web, labels: {app: web}}
spec: {selector: {app: web}, ports: [{name: http, port: 80, targetPort: http}]}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata: {name: web}
spec: {selector: {matchLabels: {app: web}}, endpoints: [{port: http, path: /healthz}]}
`

// storedRoute is a guarded route that routers cannot serve. With its definition, it is accepted and only stored.
const storedRoute = `apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: ingressroutes.traefik.io}
spec:
  group: traefik.io
  scope: Namespaced
  names: {kind: IngressRoute, plural: ingressroutes}
  versions:
  - name: v1alpha1
    served: true
    storage: true
    schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}
---
apiVersion: traefik.io/v1alpha1
kind: IngressRoute
metadata: {name: admin}
spec:
  routes:
  - match: Host("nginx.example.com") && PathPrefix("/healthz")
    middlewares: [{name: admins@file}]
    services: [{name: web, port: 80}]
`

func greeting(text string) string {
	return "{apiVersion: v1, kind: ConfigMap, metadata: {name: web}, data: {GREETING: " + text + "}}"
}

func TestFluxRepositoryServesGuardedSites(t *testing.T) {
	t.Parallel()
	web := strings.Replace(deployment("web", "hello:1.0", 1), "spec:",
		"  annotations: {reloader.stakater.com/auto: 'true'}\nspec:", 1)
	c := newCluster(t, map[string]string{
		"cluster/flux.yaml":        fluxKustomizations,
		"infrastructure/ca.yaml":   privateCA,
		"infrastructure/auth.yaml": authService + service("auth", "ClusterIP", "", ""),
		"apps/web.yaml":            web + "        envFrom: [{configMapRef: {name: web}}]\n",
		"apps/greeting.yaml":       greeting("hello"),
		"apps/service.yaml":        monitoredService,
		"apps/sites.yaml":          guardedSites,
	})
	c.host.BusyboxImage(t, "busybox:1")
	c.args = append([]string{"--path", "cluster"}, listenOnAllInterfaces...)
	c.up(t)

	t.Log("the application's Pods wait for the infrastructure")
	c.awaitOutput(t, []string{c.bin, "get", "pods"}, "auth-", "Running")
	c.awaitStatus(t, "deployment/web .* waits for Deployment auth")
	pods := c.pods(t)
	if len(pods) != 1 {
		t.Fatalf("want only the Pod of auth: %+v", pods)
	}
	client := c.siteClient(t, c.mainstay(t, "exec", pods[0].Name, "--", "cat", "/ca/ca.crt"))
	c.mainstay(t, "exec", pods[0].Name, "--", "touch", "/tmp/ready")
	c.converge(t, c.head(t))

	t.Log("both sites have a certificate from the CA, and need the password")
	for _, host := range []string{"traefik.example.com", "nginx.example.com"} {
		c.awaitPage(t, client, "https://"+host, "401 ")
		c.awaitPage(t, client, "https://ada:sesame@"+host, "200 hello from web-")
		c.awaitPage(t, client, "https://ada:wrong@"+host, "401 ")
		c.awaitPage(t, client, "http://"+host, "401 ") // after the redirect
	}

	t.Log("a changed ConfigMap replaces the Pod, and the scrape target follows")
	c.converge(t, c.commit(t, "greet", map[string]string{"apps/greeting.yaml": greeting("welcome")}))
	c.awaitPage(t, client, "https://ada:sesame@traefik.example.com", "200 welcome from web-")
	c.awaitReadyPods(t, 2)
	c.awaitScrapeTarget(t, c.pods(t, "-l", "app=web")[0])

	t.Log("the Ingress is no way around a guarded route that is only stored")
	const site = "https://ada:sesame@nginx.example.com/"
	c.converge(t, c.commit(t, "guard a path", map[string]string{"cluster/admin.yaml": storedRoute}))
	c.awaitPage(t, client, site+"healthz", "500 ")
	c.awaitPage(t, client, site, "200 welcome")
}

// siteClient returns a client that trusts only a CA, and finds every host name at the cluster's host.
func (c *cluster) siteClient(t *testing.T, ca string) *http.Client {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(ca))
	transport := &http.Transport{
		TLSClientConfig: &tls.Config{RootCAs: roots},
		DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
			_, port, _ := net.SplitHostPort(address)
			return new(net.Dialer).DialContext(ctx, network, net.JoinHostPort(c.host.IP.String(), port))
		},
	}
	t.Cleanup(transport.CloseIdleConnections)
	return &http.Client{Transport: transport, Timeout: patience}
}

// awaitPage waits until the status and the body of a response, with a space between them, begin with want.
func (c *cluster) awaitPage(t *testing.T, client *http.Client, url, want string) {
	t.Helper()
	eventually(t, url+" responds with "+want, func() error {
		response, err := client.Get(url)
		if err != nil {
			return err
		}
		defer response.Body.Close()
		body, err := io.ReadAll(response.Body)
		if got := fmt.Sprintf("%d %s", response.StatusCode, body); !strings.HasPrefix(got, want) {
			if response.StatusCode == http.StatusOK && strings.HasPrefix(want, "401") {
				t.Fatalf("%s is not guarded: %s", url, got)
			}
			return fmt.Errorf("got %q", got)
		}
		return err
	})
}

// awaitScrapeTarget waits until a Pod is the only target of monitoredService.
func (c *cluster) awaitScrapeTarget(t *testing.T, p pod) {
	t.Helper()
	api := c.api(t)
	eventually(t, p.Name+" is the only scrape target", func() error {
		response, err := api.client.Get(api.base + "/mainstay/v1/scrape-targets")
		if err != nil {
			return err
		}
		defer response.Body.Close()
		out, _ := io.ReadAll(response.Body) // a partial body is not valid JSON
		var groups []struct {
			Targets []string
			Labels  map[string]string
		}
		if json.Unmarshal(out, &groups) != nil || len(groups) != 1 ||
			strings.Join(groups[0].Targets, ",") != p.IP+":8080" ||
			groups[0].Labels["pod"] != p.Name || groups[0].Labels["__metrics_path__"] != "/healthz" {
			return fmt.Errorf("got %s", out)
		}
		return nil
	})
}
