package api_test

import (
	"strings"
	"testing"
)

func TestSearchAndCountDevices(t *testing.T) {
	f := start(t)
	org := "/api/v1/orgs/" + string(f.first.Org.ID)
	for id, serial := range map[string]string{"cold-2": "SN55013", "cold-10": "SN55014"} {
		f.ask(t, f.admin, "POST", org+"/devices", map[string]any{"type": "sensor", "id": id, "info": map[string]string{"serial_number": serial}}).is(t, 201)
	}
	f.ask(t, f.admin, "PATCH", org+"/devices/sensor/cold-10", map[string]any{"disabled": true}).is(t, 200)
	for query, want := range map[string]string{
		"":                           "cold-10/disabled cold-2/offline sensor-1/offline", // the released order
		"sort=name":                  "cold-2/offline cold-10/disabled sensor-1/offline",
		"search=sn5501":              "cold-2/offline cold-10/disabled",
		"search=COLD&disabled=false": "cold-2/offline",
		"state=offline&prefix=s":     "sensor-1/offline",
	} {
		var list struct{ Items []struct{ ID, State string } }
		f.ask(t, f.admin, "GET", org+"/devices?"+query, nil).is(t, 200).into(t, &list)
		var got []string
		for _, d := range list.Items {
			got = append(got, d.ID+"/"+d.State)
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%q lists %v, want %s", query, got, want)
		}
	}
	var counts struct{ Total, Offline, Disabled int }
	f.ask(t, f.admin, "GET", org+"/device-counts?search=cold", nil).is(t, 200).into(t, &counts)
	if counts.Total != 2 || counts.Offline != 1 || counts.Disabled != 1 {
		t.Errorf("the counts are %+v", counts)
	}
	f.ask(t, f.admin, "GET", org+"/devices?search=%00", nil).is(t, 200)
	f.ask(t, f.admin, "GET", org+"/devices?group=missing", nil).is(t, 404)
}
