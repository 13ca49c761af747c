package session

import (
	"io"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
	"k8s.io/streaming/pkg/httpstream"

	"github.com/mainstay-cluster/mainstay/cli/clitest"
)

func TestPortForwardResolvesPorts(t *testing.T) {
	service := &corev1.Service{}
	service.Spec.Ports = []corev1.ServicePort{{Name: "http", Port: 80, TargetPort: intstr.FromString("echo")}}
	for _, tc := range []struct {
		arg     string
		service *corev1.Service
		want    string // "" for an error
	}{
		{"80", nil, "80:80"},
		{"8080:80", nil, "8080:80"},
		{"echo", nil, "7:7"},
		{":echo", nil, ":7"},
		{"nope", nil, ""},
		{"80", service, "80:7"},
		{"8080:http", service, "8080:7"},
		{"7", service, ""},
	} {
		if got, err := ResolvePort(tc.arg, tc.service, clitest.EchoPod()); got != tc.want {
			t.Errorf("%s (of a Service: %t) = %q, %v, want %q", tc.arg, tc.service != nil, got, err, tc.want)
		}
	}
}

func TestBrowserCommandDependsOnOS(t *testing.T) {
	t.Setenv("DISPLAY", "")
	t.Setenv("WAYLAND_DISPLAY", "")
	for goos, want := range map[string]string{
		"darwin":  "open https://a/",
		"windows": "rundll32 url.dll,FileProtocolHandler https://a/",
		"linux":   "", // without a display
	} {
		if got, err := browserCommand(goos, "https://a/"); strings.Join(got, " ") != want {
			t.Errorf("%s: got %q, %v, want %q", goos, got, err, want)
		}
	}
}

type closeRecorder struct {
	httpstream.Connection
	closed bool
}

func (c *closeRecorder) Close() error {
	c.closed = true
	return nil
}

type textStream struct {
	httpstream.Stream
	text io.Reader
}

func (s textStream) Read(p []byte) (int, error) { return s.text.Read(p) }

func TestPortForwardClosesSessionOnAgentError(t *testing.T) {
	for text, want := range map[string]bool{"": false, "nothing listens": true} {
		connection := &closeRecorder{}
		session := &forwardSession{Connection: connection}
		_, err := io.ReadAll(&errorStream{Stream: textStream{text: strings.NewReader(text)}, session: session})
		if err != nil || connection.closed != want {
			t.Errorf("after %q, closed = %t, want %t (%v)", text, connection.closed, want, err)
		}
	}
}
