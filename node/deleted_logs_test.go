package node

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/node/logs"
	"github.com/mainstay-cluster/mainstay/node/runtime"
	"github.com/mainstay-cluster/mainstay/node/runtime/runtimetest"
	"github.com/mainstay-cluster/mainstay/node/session"
)

// deletedLog requests the log of the deleted Pod web, as a server does.
func (c *cluster) deletedLog(query string) string {
	w := httptest.NewRecorder()
	path := nodeproto.PathLogs + "default/web/app?uid=uid-web&deleted=true&" + query
	handler := logs.Handler(c.engine, session.New(c.engine, "", nil), c.deletedLogs)
	handler.ServeHTTP(w, httptest.NewRequest(http.MethodGet, path, nil))
	return fmt.Sprint(w.Code, " ", w.Body)
}

func TestLogsOutliveTheirPodAndTheAgent(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.engine.Behave(func(config runtime.ContainerConfig) runtimetest.Behaviour {
			output := fmt.Sprintln("crash", config.Attempt)
			return runtimetest.Behaviour{Output: output, Exits: config.Attempt < 2, ExitCode: 1}
		})
		c.server.bind(aPod("web"))
		c.advance(time.Minute)
		c.server.delete("uid-web", 1)
		c.advance(5 * time.Second)
		c.restart()
		if c.server.has("uid-web") || c.containerID("uid-web", "app") != "" {
			t.Fatal("the Pod is not removed")
		}
		for query, want := range map[string]string{"follow=true": "200 crash 2\n", "previous=true": "200 crash 1\n"} {
			if got := c.deletedLog(query); got != want {
				t.Errorf("%s: %q, want %q", query, got, want)
			}
		}
		if pods := c.deletedLogs.Pods(); len(pods) != 1 || !pods[0].Failed {
			t.Errorf("the archive has %+v, want one failed Pod", pods)
		}
	})
}

// Restoring a backup brings a deleted Pod back with its UID.
func TestRestoredPodHasItsNewLog(t *testing.T) {
	inCluster(t, func(c *cluster) {
		for _, output := range []string{"before\n", "after\n"} {
			c.engine.Behave(always(runtimetest.Behaviour{Output: output}))
			c.server.bind(aPod("web"))
			c.advance(time.Minute)
			running := c.deletedLog("")
			c.server.delete("uid-web", 1)
			c.advance(time.Minute)
			if deleted := c.deletedLog(""); running != "200 "+output || deleted != running {
				t.Errorf("the log is %q, and %q after the deletion, want %q", running, deleted, output)
			}
		}
	})
}

func TestLogsOfStoppedPodsYieldToDiskPressure(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.engine.Behave(always(runtimetest.Behaviour{Output: "bye\n", ExitCode: 143}))
		c.server.bind(aPod("web"), aPod("later"))
		c.settle()
		c.server.delete("uid-web", 1)
		c.advance(5 * time.Second)
		if pods := c.deletedLogs.Pods(); len(pods) != 1 || pods[0].Failed {
			t.Errorf("the archive has %+v, want one Pod that has not failed", pods)
		}
		c.engine.SetAvailability(roomWith(fullDisk))
		c.advance(time.Minute)
		c.server.delete("uid-later", 1)
		c.advance(5 * time.Second)
		if got := c.deletedLog(""); !strings.HasPrefix(got, "404 ") || !strings.Contains(got, "was deleted") {
			t.Errorf("the log is %q", got)
		}
		c.wantCalls("Logs", "web")
	})
}

func TestHangingLogDelaysRemovalOnlyBriefly(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.server.bind(aPod("web"))
		c.settle()
		c.engine.Intercept(func(ctx context.Context, call runtimetest.Call) error {
			if call.Method == "Logs" {
				<-ctx.Done()
			}
			return ctx.Err()
		})
		c.server.delete("uid-web", 1)
		c.advance(saveLogsTimeout + 2*time.Second)
		c.wantCalls("Logs", "web")
		if c.server.has("uid-web") {
			t.Error("the Pod is not removed")
		}
	})
}
