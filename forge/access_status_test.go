package forge

import (
	"errors"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mainstay-cluster/mainstay/forge/rest"
)

func TestAccessStatusTellsOutagesFromSingleRejections(t *testing.T) {
	var access Access
	notFound := &rest.RejectedError{Status: http.StatusNotFound}
	for i, call := range []struct {
		commit  string
		err     error
		failing bool
	}{
		{"a", notFound, false},
		{"a", notFound, false},
		{"b", notFound, true},
		{"c", nil, false},
		{"c", &rest.RateLimitError{}, false},
		{"c", errors.New("connection refused"), true},
		{"c", nil, false},
		{"c", &rest.RejectedError{Status: http.StatusUnauthorized}, true},
	} {
		access.calls.record(opSetStatus, call.commit, call.err)
		if status, _ := access.Status(); status.Problem != "" != call.failing {
			t.Errorf("after call %d, the problem is %q", i, status.Problem)
		}
	}
}

func TestAccessStatusHasTheTokensExpiry(t *testing.T) {
	for _, value := range []string{"2030-01-02 03:04:05 UTC", "2030-01-02 05:04:05 +0200"} {
		var access Access
		header := http.Header{}
		header.Set(tokenExpiryHeader, value)
		access.calls.recordToken(header)
		if status, _ := access.Status(); !status.TokenExpires.Equal(time.Date(2030, 1, 2, 3, 4, 5, 0, time.UTC)) {
			t.Errorf("%s: the token expires at %s", value, status.TokenExpires)
		}
	}
}

func TestAccessStatusForgetsADenialThatIsNotRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var access Access
		access.calls.record(opComment, "7", &rest.RejectedError{Status: http.StatusForbidden})
		time.Sleep(deniedExpiry)
		if status, _ := access.Status(); status.Problem != "" {
			t.Errorf("the problem is still %q", status.Problem)
		}
	})
}
