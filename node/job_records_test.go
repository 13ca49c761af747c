package node

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/node/hook"
	"github.com/mainstay-cluster/mainstay/node/jobresults"
	"github.com/mainstay-cluster/mainstay/node/runtime"
	"github.com/mainstay-cluster/mainstay/node/runtime/runtimetest"
)

func TestJobRecordsSurviveOutageAndRestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		engine := runtimetest.NewFake()
		var down atomic.Bool
		engine.Intercept(func(context.Context, runtimetest.Call) error {
			if down.Load() {
				return errors.New("the engine is down")
			}
			return nil
		})
		shared := &hook.Node{Log: quiet()}
		a := jobresults.Feature(shared, engine)
		var poll nodeproto.PodsRequest
		if a.Request(&poll); poll.Records != nil {
			t.Error("records are listed before they have been read")
		}
		a.Register(t.Context(), &nodeproto.Registration{})
		go func() { _ = a.Tasks[0](t.Context()) }()
		respond := func(changes *nodeproto.RecordChanges) { a.Response(&nodeproto.PodsResponse{Records: changes}) }
		respond(&nodeproto.RecordChanges{Keep: map[types.UID]string{"a": "1", "b": "2"}})
		synctest.Wait()

		down.Store(true)
		respond(&nodeproto.RecordChanges{Keep: map[types.UID]string{"c": "3"}, Drop: []types.UID{"a"}})
		synctest.Wait()
		a.Request(&poll)
		if diff := cmp.Diff([]types.UID{"b", "c"}, poll.Records.UIDs); diff != "" {
			t.Errorf("the next poll lists (-want +got):\n%s", diff)
		}
		down.Store(false)
		time.Sleep(2 * runtime.RetryBackoff.Max)

		var got nodeproto.Registration
		jobresults.Feature(shared, engine).Register(t.Context(), &got)
		if diff := cmp.Diff(map[types.UID]string{"b": "2", "c": "3"}, got.Records); diff != "" {
			t.Errorf("a restarted agent finds (-want +got):\n%s", diff)
		}
	})
}
