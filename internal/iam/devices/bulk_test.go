package devices_test

import (
	"fmt"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/networks"
	"github.com/keepmq/keepmq/internal/iam/records"
)

// BenchmarkImport measures one device of an import without SCRAM keys.
func BenchmarkImport(b *testing.B) {
	f := newFleet(b)
	b.ResetTimer()
	for first := 0; first < b.N; first += 500 {
		wanted := make([]devices.NewDevice, min(500, b.N-first))
		for i := range wanted {
			wanted[i] = devices.NewDevice{Device: records.Device{Type: "t", ID: fmt.Sprintf("m-%07d", first+i)}, NoSCRAM: true}
		}
		made, err := f.Devices.ImportDevices(b.Context(), root, org, wanted, devices.ImportOptions{})
		require.OK(f.t, err)
		require.OK(f.t, made[0].Err)
	}
}

func TestImportSetsSomeMetadata(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	f.create("south", "a")
	f.group("north", inNorth)
	f.group("gold", `metadata.tier = "gold" and metadata.region = "south"`)
	f.report("a", region("north"))
	d := records.Device{Type: "t", ID: "a", Details: records.Details{Metadata: `{"tier":"gold"}`}}
	_, err := f.Devices.ImportDevices(t.Context(), root, org, []devices.NewDevice{{Device: d}}, devices.ImportOptions{Update: true, UpdateMetadata: true})
	require.OK(t, err)
	f.expect("gold", "a")
	f.expect("north")
}

// The checks that a batch makes for all its devices at once also find one in its middle.
func TestImportNoticesADeletedDevice(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	f.create("north", "b")
	require.OK(t, f.Devices.DeleteDevice(t.Context(), root, org, "t", "b"))
	f.create("north", "a", "b", "c")
	lineages, err := f.Devices.Lineages(t.Context(), org)
	require.OK(t, err)
	if lineages.Of("t:b").Last().Reused == 0 {
		t.Error("the new device would get the history of the deleted one")
	}
}

func TestComplianceCoversEveryRangeOfDevices(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	var ids []string
	for i := range 510 {
		ids = append(ids, fmt.Sprintf("%04d", i))
	}
	f.create("north", ids...)
	_, err := f.Networks.SetPolicies(t.Context(), root, org, networks.Policies{Default: networks.PolicyCertificate})
	require.OK(t, err)
	counts, err := f.Networks.Compliance(t.Context(), root, org, networks.Policies{})
	require.OK(t, err)
	first, next, err := f.Networks.NonCompliant(t.Context(), root, org, iam.Page{Limit: 500})
	require.OK(t, err)
	rest, end, err := f.Networks.NonCompliant(t.Context(), root, org, iam.Page{Limit: 500, After: next})
	require.OK(t, err)
	if counts[0].Without != 510 || len(first) != 500 || len(rest) != 10 || end != "" {
		t.Errorf("counted %+v, and listed %d and %d devices", counts, len(first), len(rest))
	}
}
