package caremote

import (
	"encoding/json"
	"math"
	"net"
	"reflect"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/cluster/rpc"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/pki/ca"
	"github.com/keepmq/keepmq/internal/storage/audit"
)

func arrivesAs[T any](t *testing.T, sent, want T) {
	t.Helper()
	b, err := rpc.Marshal(sent)
	require.OK(t, err)
	if got, err := rpc.Unmarshal[T](b); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %#v, %v\nwant %#v", got, err, want)
	}
}

func arrives[T any](t *testing.T, sent T) {
	t.Helper()
	arrivesAs(t, sent, sent)
}

func TestMessagesKeepTheirValues(t *testing.T) {
	at := time.Date(2026, 1, 2, 3, 4, 5, 6, time.UTC)
	who := auth.Principal{Org: "abc123", Kind: auth.Device, ID: "t:1"}
	arrives(t, issueRequest{"id", who, []byte{1}, time.Hour, who, "192.0.2.7", "r", published{"https://example.com"}})
	arrives(t, serverRequest{[]byte{1}, []string{"a"}, []net.IP{net.IPv6loopback, {127, 0, 0, 1}}, published{"x"}})
	arrives(t, revokeRequest{map[string]int{"0a": 1}})
	arrives(t, ca.CRL{Complete: []byte{1}, From: at, Until: at})
	arrives(t, ca.Status{Response: []byte{1}})
	arrives(t, ca.Fall{Authorities: 1, Orgs: []ca.OrgFall{{Org: "abc123", Certificates: 2, Devices: 3}}, Replaced: true})
	row := map[string]ca.Value{
		"null": {}, "zero": {V: int64(0)}, "large": {V: int64(math.MaxInt64)}, "negative": {V: int64(-1)},
		"text": {V: "1"}, "no text": {V: ""}, "false": {V: false}, "bytes": {V: []byte{0xff}}, "no bytes": {V: []byte{}},
	}
	arrives(t, changes{Changes: []ca.Change{{Seq: 1, Table: "t", Key: "k", Row: row}, {Seq: 2}}, Newest: 2})

	detail := map[string]any{"n": 7.0, "in": map[string]any{"list": []any{"a", true}}}
	arrives(t, asJSON[ca.Order]{ca.Order{Do: ca.OrderRevoke, By: audit.Event{Actor: who, Detail: detail}, Serial: "0a", Root: true, Reason: 1}})
	stored := map[string]any{"n": json.Number("7"), "in": detail["in"]}
	arrivesAs(t, asJSON[[]audit.Record]{[]audit.Record{{Time: at, Detail: stored}}}, asJSON[[]audit.Record]{[]audit.Record{{Time: at, Detail: detail}}})
}
