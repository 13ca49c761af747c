//go:build integration

package testhost

import (
	"net/http"
	"runtime"
	"testing"
	"time"
)

func TestKeepBusyEndsAtItsLimitAndCleansUp(t *testing.T) {
	h := New(t)
	stop := h.KeepBusy(t, time.Second)
	var containers []struct{ ID string }
	h.API(t, http.MethodGet, "/containers/json?all=true", nil, &containers)
	if len(containers) != busyPerCore*runtime.NumCPU() {
		t.Fatalf("%d containers", len(containers))
	}
	for _, c := range containers {
		var exit struct{ StatusCode int }
		h.API(t, http.MethodPost, "/containers/"+c.ID+"/wait", nil, &exit)
		if exit.StatusCode != 0 {
			t.Errorf("a container exited with code %d", exit.StatusCode)
		}
	}
	stop()
	h.API(t, http.MethodGet, "/containers/json?all=true", nil, &containers)
	if len(containers) > 0 {
		t.Errorf("%d containers are left", len(containers))
	}
}
