package partitioning

import (
	"os"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/cluster/health"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/registry/registrytest"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/storage/store/dbtest"
)

func TestHotKey(t *testing.T) {
	for _, c := range []struct {
		name    string
		traffic engine.Traffic
		others  float64
		want    string
	}{
		{"one key", engine.Traffic{Messages: 500, TopKey: "a\x1b", TopShare: 0.8}, 100, `key "a\x1b", about 80%`},
		{"no key", engine.Traffic{Messages: 500, TopShare: 1}, 0, "topics without a key, about 100%"},
		{"many keys", engine.Traffic{Messages: 500, TopKey: "a", TopShare: 0.1}, 100, ""},
		{"even load", engine.Traffic{Messages: 120, TopKey: "a", TopShare: 1}, 100, ""},
		{"almost idle", engine.Traffic{Messages: 2, TopKey: "a", TopShare: 1}, 0, ""},
	} {
		layout := engine.Layout{Count: 2}
		got := describe([]engine.Load{
			{Org: "o", Partition: 1, Layout: layout, Traffic: c.traffic},
			{Org: "o", Layout: layout, Traffic: engine.Traffic{Messages: c.others}},
			{Org: "p", Layout: layout},
		}, 6)
		if got[1].Hot() != c.want || got[0].Group == got[1].Group || got[3].State != health.Unreachable {
			t.Errorf("%s: %+v", c.name, got)
		}
	}
}

func TestMain(m *testing.M) { os.Exit(dbtest.Main(m)) }

func TestOperatorSeesNoKeyOfAStranger(t *testing.T) {
	f := registrytest.New(t)
	s := New(f.Registry.Orgs, f.Registry.Access, nil, nil, f.Log)
	system := iam.Actor{Principal: auth.Principal{Kind: auth.System, ID: "test"}, Admin: true}
	operator := iam.Actor{Principal: auth.Principal{Kind: auth.Person, ID: "operator"}, Admin: true}
	o, err := s.CreateOrg(t.Context(), system, records.Org{})
	require.OK(t, err)
	for want, actor := range map[string]iam.Actor{"meter:1": system, "": operator} {
		got := s.hideKeys(t.Context(), actor, []health.Partition{{Org: string(o.ID), HotKey: "meter:1", HotPercent: 90}})[0]
		if got.HotKey != want || got.KeyHidden != (want == "") {
			t.Errorf("%s sees %+v", actor.Principal, got)
		}
	}
}
