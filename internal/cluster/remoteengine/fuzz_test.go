package remoteengine_test

import (
	"strings"
	"testing"
	"time"

	"github.com/fxamacker/cbor/v2"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/cluster/remoteengine/remotetest"
	"github.com/keepmq/keepmq/internal/cluster/rpc"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// FuzzServe sends any argument under any name, with a session open as handle 1.
func FuzzServe(f *testing.F) {
	type fields = map[string]any
	id := engine.SessionID{Owner: auth.Principal{Org: "a", Kind: auth.User}}
	arg := require.Value(rpc.Marshal(fields{
		"ID": id, "Count": 1, "Message": engine.Message{Org: "a", Topic: require.Value(topic.ParseName("t")), QoS: 1, Retain: true},
	}))
	for name := range strings.FieldsSeq("publish ack claim subscribe read close retained stats snapshot export import") {
		f.Add(name, arg)
	}
	f.Fuzz(func(t *testing.T, name string, arg []byte) {
		if len(name) > 255 {
			return
		}
		local := remotetest.Open(t)
		host := remotetest.Serve(t, local)
		c := rpc.Open(require.Value(host.Dial(t.Context())), nil)
		require.Value(rpc.Method[any, any]("claim").Call(t.Context(), c, fields{"Org": "a", "Handle": 1, "Arg": fields{"ID": id, "Expiry": time.Hour}}))
		request := fields{"Org": "a", "Handle": 1, "Arg": cbor.RawMessage(arg)}
		_ = rpc.Notice[any](name).Send(c, request)
		_, _ = rpc.Method[any, any](name).Call(t.Context(), c, request)
		host.Down()
		c.Wait()
		if s := require.Value(local.Stats(t.Context(), auth.Principal{})); s.Held != 0 {
			t.Errorf("%d sessions are still held", s.Held)
		}
	})
}
