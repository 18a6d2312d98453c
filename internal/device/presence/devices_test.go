package presence

import (
	"context"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// Who is connected is listed by type and id, and who is not any more; who never was, who
// was deleted, and others' devices are in neither list.
func TestDevices(t *testing.T) {
	w, ctx := start(t), context.Background()
	_, err := w.Registry.Devices.CreateDeviceType(ctx, root, records.DeviceType{Org: ours, ID: "g", Class: records.ClassGateway})
	must(t, err)
	devices := []records.Device{}
	for _, name := range []string{"g:x", "t:a1", "t:a2", "t:b1", "t:gone", "t:never"} {
		typ, id, _ := strings.Cut(name, ":")
		d, _, err := w.Registry.Devices.CreateDevice(ctx, root, records.Device{Org: ours, Type: typ, ID: id})
		must(t, err)
		devices = append(devices, d)
		if id != "never" {
			w.Note(Event{Who: d.Principal(), Client: ClientOf(d), Connected: true})
		}
		if id == "a2" {
			w.Note(Event{Who: d.Principal(), Client: ClientOf(d), Cause: ByClient})
		}
	}
	w.Note(device(theirs, true))
	w.Note(Event{Who: auth.Principal{Org: ours, Kind: auth.Application, ID: "a-ours00-0123456789"}, Client: "a:ours00:x", Connected: true})
	must(t, w.Write(ctx))
	must(t, w.Registry.Devices.DeleteDevice(ctx, root, ours, "t", "gone"))

	for _, x := range []struct {
		connected   bool
		typ, prefix string
		after       records.DeviceName
		limit       int
		want        string
	}{
		{connected: true, limit: 9, want: "g:x t:a1 t:b1"},
		{connected: true, limit: 2, want: "g:x t:a1"},
		{connected: true, limit: 9, after: records.DeviceName{Type: "t", ID: "a1"}, want: "t:b1"},
		{connected: true, limit: 9, typ: "t", want: "t:a1 t:b1"},
		{connected: true, limit: 9, typ: "t", after: records.DeviceName{Type: "t", ID: "a1"}, want: "t:b1"},
		{connected: true, limit: 9, typ: "t", after: records.DeviceName{Type: "g", ID: "x"}, want: "t:a1 t:b1"},
		{connected: true, limit: 9, typ: "g", after: records.DeviceName{Type: "t", ID: "a1"}, want: ""},
		{connected: true, limit: 9, prefix: "b", want: "t:b1"},
		{connected: true, limit: 9, typ: "t", prefix: "a", want: "t:a1"},
		{connected: true, limit: 9, typ: "t", prefix: "a", after: records.DeviceName{Type: "t", ID: "a1"}, want: ""},
		{connected: false, limit: 9, want: "t:a2"},
		{connected: false, limit: 9, typ: "t", prefix: "b", want: ""},
	} {
		all, err := w.Devices(ctx, root, ours, x.connected, x.typ, x.prefix, x.after, x.limit)
		must(t, err)
		var got []string
		for _, s := range all {
			got = append(got, s.Type+":"+s.Device)
		}
		if strings.Join(got, " ") != x.want {
			t.Errorf("%+v: got %q", x, got)
		}
	}

	of, err := w.Of(ctx, root, ours, devices)
	must(t, err)
	if len(of) != 4 || !of[records.DeviceName{Type: "g", ID: "x"}].Connected || of[records.DeviceName{Type: "t", ID: "a2"}].Connected {
		t.Errorf("the states of devices: %+v", of)
	}
	stranger := iam.Actor{Principal: auth.Principal{Org: theirs, Kind: auth.Application, ID: "a-theirs-0123456789"}}
	if _, err := w.Of(ctx, stranger, ours, devices); errs.CodeOf(err) != errs.NotFound && errs.CodeOf(err) != errs.Denied {
		t.Errorf("a stranger: %v", err)
	}
	if _, err := w.Devices(ctx, stranger, ours, true, "", "", records.DeviceName{}, 9); errs.CodeOf(err) != errs.NotFound && errs.CodeOf(err) != errs.Denied {
		t.Errorf("a stranger: %v", err)
	}
}
