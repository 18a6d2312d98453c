package devices_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/credentials"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/iamtest"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/tokens"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/storage/store/dbtest"
)

// walk lists devices page by page and returns their "type:id".
func walk(t *testing.T, w *iamtest.World, org auth.OrgID, f devices.DeviceFilter, limit int) []string {
	t.Helper()
	var all []string
	p := iam.Page{Limit: limit}
	for range 100 {
		list, next, err := w.Devices.Devices(t.Context(), w.Admin, org, f, p)
		iamtest.Check(t, err)
		if len(list) > limit || next != "" && len(list) != limit {
			t.Fatalf("page of %d with limit %d, next %q", len(list), limit, next)
		}
		for _, d := range list {
			all = append(all, d.Type+":"+d.ID)
		}
		if p.After = next; next == "" {
			return all
		}
	}
	t.Fatalf("the pages do not end: %q", all[:10])
	return nil
}

func TestDevicesByPageAndFilter(t *testing.T) {
	w := iamtest.NewWorld(t)
	ctx := t.Context()
	org, other := w.NewOrg(t, records.ProfileIoT2), w.NewOrg(t, records.ProfileIoT2)
	w.NewType(t, org, "g", records.ClassGateway)
	w.NewDevice(t, records.Device{Org: org, Type: "g", ID: "gw"})
	w.NewType(t, other, "a", records.ClassDevice)
	w.NewDevice(t, records.Device{Org: other, Type: "a", ID: "p-9"})
	yes, no := true, false
	want := map[string][]string{}
	note := func(key, name string) { want[key] = append(want[key], name) }
	for _, typ := range []string{"a", "b"} {
		w.NewType(t, org, typ, records.ClassDevice)
		for i := range 12 {
			id, gateway := fmt.Sprintf("%s-%d", []string{"p", "q", "p"}[i%3], i), ""
			if i%4 == 0 {
				gateway = "g:gw"
				note("gateway", typ+":"+id)
			}
			w.NewDevice(t, records.Device{Org: org, Type: typ, ID: id, Gateway: gateway})
			note("all", typ+":"+id)
			note("type "+typ, typ+":"+id)
			if strings.HasPrefix(id, "p-") {
				note("prefix", typ+":"+id)
				if typ == "a" {
					note("a p-", typ+":"+id)
				}
				if typ == "a" && gateway != "" && i%2 == 0 {
					note("gateway a p-", typ+":"+id)
				}
			}
			if i%2 == 0 {
				iamtest.Check(t, w.Devices.SetDeviceDisabled(ctx, w.Admin, org, typ, id, true))
				note("disabled", typ+":"+id)
			} else if strings.HasPrefix(id, "p-") {
				note("enabled p-", typ+":"+id)
			}
		}
	}
	note("all", "g:gw")
	want["id"], want["id, type"], want["gateway, id"] = []string{"a:p-0", "b:p-0"}, []string{"b:p-0"}, []string{"a:p-0", "b:p-0"}
	const model = `M"1", {x}`
	for typ, serial := range map[string]string{"a": "7", "b": `7","model":"M`} {
		info, _ := json.Marshal(records.DeviceInfo{SerialNumber: serial, Model: model})
		iamtest.Check(t, iamtest.Second(w.Devices.DescribeDevice(ctx, w.Admin, org, typ, "p-2", records.DetailsChange{Info: info})))
	}
	want["serial"], want["model"] = []string{"a:p-2"}, []string{"a:p-2", "b:p-2"}
	for name, f := range map[string]devices.DeviceFilter{
		"all": {}, "type a": {Type: "a"}, "type b": {Type: "b"}, "prefix": {Prefix: "p-"}, "disabled": {Disabled: &yes},
		"enabled p-": {Disabled: &no, Prefix: "p-"}, "gateway": {Gateway: "g:gw"},
		"gateway a p-": {Gateway: "g:gw", Type: "a", Prefix: "p-", Disabled: &yes}, "a p-": {Type: "a", Prefix: "p-"}, "none": {Prefix: "zz"},
		"id": {ID: "p-0"}, "id, type": {ID: "p-0", Type: "b", Prefix: "q"}, "gateway, id": {ID: "p-0", Gateway: "g:gw"},
		"serial": {Info: records.DeviceInfo{SerialNumber: "7"}}, "model": {Info: records.DeviceInfo{Model: model}}, "no model": {Info: records.DeviceInfo{Model: "M"}},
	} {
		slices.Sort(want[name])
		for _, limit := range []int{1, 3, 1000} {
			got := walk(t, w, org, f, limit)
			slices.Sort(got)
			if !slices.Equal(got, want[name]) {
				t.Errorf("%s by %d: %q, want %q", name, limit, got, want[name])
			}
		}
	}
	for _, f := range []devices.DeviceFilter{{Type: "a b"}, {Prefix: "%"}, {ID: "a b"}, {Gateway: "x"}} {
		_, _, err := w.Devices.Devices(ctx, w.Admin, org, f, iam.Page{})
		iamtest.WantCode(t, err, errs.Invalid)
	}
	_, _, err := w.Devices.Devices(ctx, w.Admin, "nope00", devices.DeviceFilter{}, iam.Page{})
	iamtest.WantCode(t, err, errs.NotFound)
}

// Every way to list devices is one range of an index, from the position on, in
// its order: then a page costs the same however many devices there are.
func TestDeviceListsUseAnIndex(t *testing.T) {
	w := iamtest.NewWorld(t)
	org := w.NewOrg(t, records.ProfileIoT2)
	w.NewType(t, org, "t", records.ClassDevice)
	if dbtest.OnPostgres() { // which decides by what is in the table
		iamtest.Check(t, w.DB.Update(iam.ForOrg(t.Context(), org), func(tx *store.Tx) error {
			const q = `INSERT INTO device (org, type, id, uid, class, token_hash, token_version, created_at)
				SELECT $1::text, 't', 'd' || i, 'd' || i, 'Device', '', 1, 1 FROM generate_series(1, 5000) i`
			_, err := tx.ExecContext(t.Context(), q, org)
			return err
		}))
	}
	yes := true
	for name, tc := range map[string]struct {
		f         devices.DeviceFilter
		first, on string // what of the index is searched, on the first page and on later ones
	}{
		"all":              {devices.DeviceFilter{}, "org=? AND (type,id)>(?,?)", ""},
		"type":             {devices.DeviceFilter{Type: "t"}, "org=? AND type=? AND id>?", ""},
		"prefix":           {devices.DeviceFilter{Prefix: "d"}, "org=? AND id>? AND id<?", "org=? AND (id,type)>(?,?) AND id<?"},
		"type, prefix":     {devices.DeviceFilter{Type: "t", Prefix: "d"}, "org=? AND type=? AND id>? AND id<?", ""},
		"disabled":         {devices.DeviceFilter{Disabled: &yes}, "org=? AND disabled=? AND (type,id)>(?,?)", ""},
		"disabled, type":   {devices.DeviceFilter{Disabled: &yes, Type: "t"}, "org=? AND disabled=? AND type=? AND id>?", ""},
		"disabled, prefix": {devices.DeviceFilter{Disabled: &yes, Prefix: "d"}, "org=? AND disabled=? AND id>? AND id<?", "org=? AND disabled=? AND (id,type)>(?,?) AND id<?"},
		"all three":        {devices.DeviceFilter{Disabled: &yes, Type: "t", Prefix: "d"}, "org=? AND disabled=? AND type=? AND id>? AND id<?", ""},
		"gateway":          {devices.DeviceFilter{Gateway: "g:g"}, "org=? AND gateway_type=? AND gateway_id=? AND (type,id)>(?,?)", ""},
		"gateway, type":    {devices.DeviceFilter{Gateway: "g:g", Type: "t"}, "org=? AND gateway_type=? AND gateway_id=? AND (type,id)>(?,?)", ""},
		"gateway, rest":    {devices.DeviceFilter{Gateway: "g:g", Prefix: "d", Disabled: &yes}, "org=? AND gateway_type=? AND gateway_id=? AND (type,id)>(?,?)", ""},
	} {
		if tc.on == "" {
			tc.on = tc.first
		}
		for _, page := range []struct{ typ, id, want string }{{"", "", tc.first}, {"t", "d1", tc.on}} {
			q, args := tc.f.Query(org, page.typ, page.id, 10)
			plan := queryPlan(t, w, q, args)
			if dbtest.OnPostgres() {
				if text := strings.Join(plan, "\n"); !strings.Contains(text, "Index Scan using") || strings.Contains(text, "Sort ") || strings.Contains(text, "Seq Scan") {
					t.Errorf("%s: %s is read as\n%s", name, q, text)
				}
				continue
			}
			if len(plan) != 1 || !strings.Contains(plan[0], "SEARCH device USING INDEX") || !strings.HasSuffix(plan[0], "("+page.want+")") {
				t.Errorf("%s: %s is read as %q, want %s", name, q, plan, page.want)
			}
		}
	}
}

// queryPlan returns how the store runs a query.
func queryPlan(t *testing.T, w *iamtest.World, q string, args []any) []string {
	t.Helper()
	var plan []string
	iamtest.Check(t, w.DB.View(iam.ForOrg(t.Context(), args[0].(auth.OrgID)), func(tx *store.Tx) error {
		explain := "EXPLAIN QUERY PLAN "
		if dbtest.OnPostgres() {
			explain = "EXPLAIN "
		}
		rows, err := tx.QueryContext(t.Context(), explain+q, args...)
		if err != nil {
			return err
		}
		defer rows.Close()
		for rows.Next() {
			var id, parent, unused int
			var detail string
			into := []any{&id, &parent, &unused, &detail}
			if dbtest.OnPostgres() {
				into = into[3:]
			}
			if err := rows.Scan(into...); err != nil {
				return err
			}
			plan = append(plan, detail)
		}
		return rows.Err()
	}))
	return plan
}

func TestDeviceRoundTrip(t *testing.T) {
	w := iamtest.NewWorld(t)
	ctx := t.Context()
	org := w.NewOrg(t, records.ProfileIoT2)
	w.NewType(t, org, "g", records.ClassGateway)
	w.NewType(t, org, "t", records.ClassDevice)
	w.NewDevice(t, records.Device{Org: org, Type: "g", ID: "gw"})
	made, token, err := w.Devices.CreateDevice(ctx, w.Admin, records.Device{Org: org, Type: "t", ID: "d", Gateway: "g:gw", Class: "ignored", Disabled: true})
	iamtest.Check(t, err)
	got, err := w.Devices.Device(ctx, w.Admin, org, "t", "d")
	iamtest.Check(t, err)
	if got != made || got.Class != records.ClassDevice || got.Disabled || got.TokenVersion != 1 || len(token.Reveal()) != tokens.TokenLength {
		t.Errorf("%+v, made %+v", got, made)
	}
	second, err := w.Credentials.RotateToken(ctx, w.Admin, auth.Principal{Org: org, Kind: auth.Device, ID: "t:d"}, credentials.Rotation{})
	iamtest.Check(t, err)
	if got, _ := w.Devices.Device(ctx, w.Admin, org, "t", "d"); got.TokenVersion != 2 || second.Equal(token) {
		t.Errorf("%+v", got)
	}
	iamtest.Check(t, w.Devices.DeleteDevice(ctx, w.Admin, org, "g", "gw"))
	if got, _ := w.Devices.Device(ctx, w.Admin, org, "t", "d"); got.Gateway != "" {
		t.Errorf("attached to a deleted gateway: %+v", got)
	}
}
