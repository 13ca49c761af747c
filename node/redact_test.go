package node

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/mainstay-cluster/mainstay/node/runtime"
	"github.com/mainstay-cluster/mainstay/node/runtime/runtimetest"
)

func wantRedacted(t *testing.T, c *cluster) {
	t.Helper()
	sent, err := json.Marshal([]any{c.server.events, c.server.reports})
	if err != nil || strings.Contains(string(sent), "canary") || !strings.Contains(string(sent), "(hidden)") {
		t.Errorf("the agent has sent %.2000s, %v", sent, err)
	}
}

func TestP11FailedStartRepeatsNoSecret(t *testing.T) {
	for format, value := range map[string]string{
		"cannot use %s":                    "canary",
		"invalid environment variable: %q": "a\x00\"canary",
		"mount //nas/a:/b, data: user=app,pass=canary: x,sec=%s: connection refused": "other",
	} {
		inCluster(t, func(c *cluster) {
			c.server.config = secretWith(value)
			c.engine.Behave(func(runtime.ContainerConfig) runtimetest.Behaviour {
				return runtimetest.Behaviour{StartErr: fmt.Errorf(format, value)}
			})
			c.server.bind(aPod("web", secretEnv))
			c.advance(time.Minute)
			c.restart()
			c.advance(time.Minute)
			wantRedacted(t, c)
		})
	}
}

// Every call about the Pod fails, so the test also covers calls that are added later.
func TestP11NoErrorOfTheEngineRepeatsASecret(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.server.config = secretWith("canary")
		c.server.bind(aPod("web", secretEnv))
		c.settle()
		id := c.containerID("uid-web", "app")
		c.engine.Intercept(func(_ context.Context, call runtimetest.Call) error {
			if call.UID == "" {
				return nil
			}
			return fmt.Errorf("%s: cannot use canary", call.Method)
		})
		c.engine.Kill(id, 1)
		c.advance(time.Minute)
		wantRedacted(t, c)
	})
}

func TestP11ProbeEventRepeatsNoSecret(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.server.config = secretWith("canary")
		c.engine.OnExec(func(runtime.Container, []string) (int, []byte, error) {
			return 1, []byte("cannot use canary"), nil
		})
		c.server.bind(aPod("web", secretEnv, withReadinessProbe))
		c.advance(time.Minute)
		wantRedacted(t, c)
	})
}

func TestP11ProbeEventRepeatsNoPartOfASecret(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.server.config = secretWith("postgres://app:canary@db")
		c.engine.OnExec(func(runtime.Container, []string) (int, []byte, error) {
			return 1, []byte("cannot use canary"), nil
		})
		c.server.bind(aPod("web", secretEnv, withReadinessProbe))
		c.advance(time.Minute)
		c.restart()
		c.advance(time.Minute)
		wantRedacted(t, c)
	})
}
