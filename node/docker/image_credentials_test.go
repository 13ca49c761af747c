//go:build integration

package docker

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/docker/docker/api/types/image"
	"github.com/google/go-containerregistry/pkg/registry"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// Credentials that the private registries below accept.
const (
	robot        = "robot$shop"
	password     = "c4n4ry-p4ssw0rd"
	refreshToken = "c4n4ry-r3fr3sh"
	accessToken  = "c4n4ry-4cc3ss"
)

// authCheck checks the credentials of a request. If they are missing or wrong, it answers the request and returns
// false.
type authCheck func(host string, w http.ResponseWriter, r *http.Request) bool

// privateRegistry serves team/app:1 to requests that its guard accepts.
type privateRegistry struct{ host, ref string }

func (f *fixture) privateRegistry(t *testing.T, guard authCheck) privateRegistry {
	t.Helper()
	images := registry.New(registry.Logger(log.New(io.Discard, "", 0)))
	var filled atomic.Bool
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !filled.Load() || guard(r.Host, w, r) {
			images.ServeHTTP(w, r)
		}
	}))
	t.Cleanup(server.Close)
	host := strings.TrimPrefix(server.URL, "http://")
	ref := host + "/team/app:1"
	f.host.BusyboxImage(t, ref) // the engine must lack this image afterwards, or it would download nothing
	f.push(t, ref, ref)
	filled.Store(true)
	return privateRegistry{host: host, ref: ref}
}

func unauthorized(w http.ResponseWriter, challenge string) bool {
	w.Header().Set("WWW-Authenticate", challenge)
	w.WriteHeader(http.StatusUnauthorized)
	fmt.Fprint(w, `{"errors": [{"code": "UNAUTHORIZED", "message": "authentication required"}]}`)
	return false
}

// byPassword requires name and password in each request.
func byPassword(_ string, w http.ResponseWriter, r *http.Request) bool {
	user, secret, _ := r.BasicAuth()
	return user == robot && secret == password || unauthorized(w, `Basic realm="test"`)
}

// byToken requires a token, which /token issues for name and password, or for a refresh token.
func byToken(host string, w http.ResponseWriter, r *http.Request) bool {
	if r.URL.Path != "/token" {
		const challenge = `Bearer realm="http://%s/token",service="test",scope="repository:team/app:pull"`
		return r.Header.Get("Authorization") == "Bearer "+accessToken || unauthorized(w, fmt.Sprintf(challenge, host))
	}
	user, secret, _ := r.BasicAuth()
	if user == robot && secret == password || r.PostFormValue("refresh_token") == refreshToken {
		fmt.Fprintf(w, `{"token": %q, "access_token": %q}`, accessToken, accessToken)
		return false
	}
	return unauthorized(w, `Basic realm="test"`)
}

// pullSecret holds one account for a registry.
func pullSecret(t *testing.T, name, registry, user, secret string) corev1.Secret {
	t.Helper()
	account := map[string]string{"username": user, "password": secret}
	raw, err := json.Marshal(map[string]any{"auths": map[string]any{registry: account}})
	check(t, err)
	return corev1.Secret{
		ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: name},
		Type:       corev1.SecretTypeDockerConfigJson, Data: map[string][]byte{corev1.DockerConfigJsonKey: raw},
	}
}

func TestImagePullUsesCredentials(t *testing.T) {
	f := newFixture(t)
	home := t.TempDir()
	t.Setenv("DOCKER_CONFIG", home)
	t.Setenv("PATH", home+":"+os.Getenv("PATH"))
	helper := "#!/bin/sh\necho '{\"Username\": \"<token>\", \"Secret\": \"" + refreshToken + "\"}'\n"
	check(t, os.WriteFile(filepath.Join(home, "docker-credential-test"), []byte(helper), 0o755))
	login := func(text string) { check(t, os.WriteFile(filepath.Join(home, "config.json"), []byte(text), 0o600)) }

	for kind, guard := range map[string]authCheck{"Basic": byPassword, "Bearer": byToken} {
		t.Run(kind, func(t *testing.T) {
			r := f.privateRegistry(t, guard)
			pull := func(secrets ...corev1.Secret) error {
				given := func(context.Context) ([]corev1.Secret, error) { return secrets, nil }
				_, err := f.EnsureImage(t.Context(), r.ref, corev1.PullAlways, given)
				if err == nil {
					_, err = f.engine.API().ImageRemove(t.Context(), r.ref, image.RemoveOptions{})
				}
				return err
			}
			right := pullSecret(t, "right", r.host, robot, password)
			wrong := pullSecret(t, "wrong", r.host+"/team", robot, "c4n4ry-expired")
			login(`{}`)
			if err := pull(right); err != nil {
				t.Errorf("by a Secret: %v", err)
			}
			if err := pull(wrong, right); err != nil {
				t.Errorf("by the second of two Secrets: %v", err)
			}
			wantPullDenied(t, pull(wrong), "(with the credentials of Secret shop/wrong); an anonymous pull")
			wantPullDenied(t, pull(),
				"there are no credentials for "+r.host+" in "+home+"/config.json: add a pull Secret")
			login(fmt.Sprintf(`{"auths": {%q: {"username": %q, "password": %q}}}`, r.host, robot, password))
			if err := pull(wrong); err != nil {
				t.Errorf("by the node's own login: %v", err)
			}
			if kind == "Bearer" {
				login(fmt.Sprintf(`{"credHelpers": {%q: "test"}}`, r.host))
				if err := pull(); err != nil {
					t.Errorf("by an identity token of a helper: %v", err)
				}
			}
		})
	}
}

// Engines word a registry's errors differently, and the current one drops their codes.
func TestImagePullTriesNextCredentialsAfterAnyRefusal(t *testing.T) {
	f := sharedFixture(t)
	for name, tc := range map[string]struct {
		status        int
		code, message string
	}{
		"expired token": {http.StatusForbidden, "DENIED", "Your token has expired"},
		"rate limit":    {http.StatusTooManyRequests, "TOOMANYREQUESTS", "You have reached your pull rate limit"},
		"hidden image":  {http.StatusNotFound, "NAME_UNKNOWN", "There is no such repository"},
	} {
		t.Run(name, func(t *testing.T) {
			r := f.privateRegistry(t, func(host string, w http.ResponseWriter, r *http.Request) bool {
				if _, secret, _ := r.BasicAuth(); secret != "stale" {
					return byPassword(host, w, r)
				}
				if tc.status == http.StatusTooManyRequests && r.Method == http.MethodHead {
					return true // only downloads count
				}
				w.Header().Set("Content-Type", "application/json")
				w.WriteHeader(tc.status)
				fmt.Fprintf(w, `{"errors": [{"code": %q, "message": %q}]}`, tc.code, tc.message)
				return false
			})
			secrets := func(context.Context) ([]corev1.Secret, error) {
				stale := pullSecret(t, "stale", r.host+"/team", robot, "stale")
				return []corev1.Secret{stale, pullSecret(t, "fresh", r.host, robot, password)}, nil
			}
			if _, err := f.EnsureImage(t.Context(), r.ref, corev1.PullAlways, secrets); err != nil {
				t.Error(err)
			}
		})
	}
}

// wantPullDenied expects the error of a pull that explains why it failed and does not contain credentials.
func wantPullDenied(t *testing.T, err error, why string) {
	t.Helper()
	var failed *runtime.ImageError
	if !errors.As(err, &failed) || !strings.Contains(err.Error(), why) || !strings.Contains(err.Error(), "auth") {
		t.Errorf("error = %v, want one with %q", err, why)
		return
	}
	for _, secret := range []string{robot, "robot%24shop", "c4n4ry"} {
		if strings.Contains(err.Error(), secret) {
			t.Errorf("the error contains %s: %v", secret, err)
		}
	}
	t.Log(err)
}
