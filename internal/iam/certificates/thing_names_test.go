package certificates_test

import (
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam/authorities"
	"github.com/keepmq/keepmq/internal/iam/iamtest"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/pki/ca"
)

const macName = "02:00:00:12:34:56"

func TestThingNames(t *testing.T) {
	w, ctx := iamtest.Plants(t), t.Context()
	_, err := w.Orgs.CreateOrg(ctx, w.Admin, records.Org{ID: "watson", Profile: records.ProfileIoT2})
	require.OK(t, err)
	w.NewType(t, "watson", "t", records.ClassDevice)
	for _, typ := range []string{"t", "u", "plant1"} {
		w.NewType(t, "plant1", typ, records.ClassDevice)
	}
	f := iamtest.NewFactory(t, w)
	f.AddTo("plant1", authorities.ClientAuthority{Identity: ca.IdentityCommonName, Types: []string{"t"}, Most: 9})
	longest := strings.Repeat("n:", 64)
	for _, name := range []string{macName, longest, "7"} {
		for _, said := range []string{name, name, "t:" + name} {
			w.SignsIn(t, iamtest.Showing(f.Named(said)), "device:plant1:t:"+name)
		}
	}
	w.NewDevice(t, records.Device{Org: "plant1", Type: "u", ID: "t:8"})
	w.NewDevice(t, records.Device{Org: "watson", Type: "t", ID: macName})
	for _, d := range []records.Device{
		{Org: "watson", Type: "t", ID: longest + "n"},
		{Org: "plant1", Type: "t", ID: longest + "n"},
		{Org: "plant1", Type: "u", ID: "t:7"},
		{Org: "plant1", Type: "t", ID: "8"},
		{Org: "plant1", Type: "t", ID: "d:plant1:t:7"},
		{Org: "plant1", Type: "t", ID: "7~20260101T000000Z"},
		{Org: "plant1", Type: "plant1", ID: "t:9"},
	} {
		_, _, err := w.Devices.CreateDevice(ctx, w.Admin, d)
		iamtest.WantCode(t, err, errs.Invalid)
	}
	for _, name := range []string{"u:1", longest + "n", "a b", "8"} {
		w.SignsIn(t, iamtest.Showing(f.Named(name)), "")
	}
}
