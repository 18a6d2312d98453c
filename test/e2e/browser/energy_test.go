package browser

import (
	"encoding/json"
	"net/http"
	"path/filepath"
	"testing"
	"time"

	"github.com/keepmq/keepmq/test/framework/server"
)

const energyDashboard = `{"name": "Plant", "range": "30d", "zone": "Europe/Berlin", "sharing": {"audience": "org"}, "panels": [
	{"kind": "consumption", "title": "Electricity", "width": 8, "height": 6, "compare": true, "sources": [{"type": "meter", "channel": "kwh"}]},
	{"kind": "consumption", "title": "Yesterday", "width": 4, "height": 2, "range": "yesterday", "compare": true, "sources": [{"channel": "kwh"}]},
	{"kind": "slider", "title": "Heating", "min": 16, "max": 24, "unit": "°C", "sources": [{"device": "hall"}],
		"control": {"key": "heating.target", "interval": 0.5}},
	{"kind": "button", "title": "Defrost", "sources": [{"device": "hall"}], "control": {"command": "defrost", "confirm": true}},
	{"kind": "table", "title": "Meters", "width": 4, "sort": "descending", "sources": [{"type": "meter", "channel": "kwh"}]},
	{"kind": "series", "title": "Setpoint", "width": 4, "sources": [{"device": "hall", "channel": "setpoint"}]},
	{"kind": "consumption", "title": "Hours", "range": "7d", "step": "hour", "sources": [{"device": "hall", "channel": "kwh"}]},
	{"kind": "map", "title": "Van", "width": 4, "track": true, "sources": [{"device": "hall"}]}]}`

func TestConsumptionAndControls(t *testing.T) {
	t.Parallel()
	s := server.Start(t, filepath.Join(t.TempDir(), "data"))
	api, org := s.SignIn(), "/orgs/"+s.Org
	api.Call(http.MethodPost, org+"/types", map[string]string{"id": "meter"}, nil)
	now := time.Now().Truncate(time.Hour)
	record := func(id, channel string, every time.Duration, values ...float64) {
		var times []int64
		for i := range values {
			times = append(times, now.Add(-time.Duration(len(values)-1-i)*every).UnixMilli())
		}
		api.Call(http.MethodPost, org+"/readings", map[string]any{"device": id, "channel": channel, "times": times, "values": values}, nil)
	}
	var device struct{ Token string }
	for k, id := range []string{"office", "store", "hall"} {
		api.Call(http.MethodPost, org+"/devices", map[string]string{"type": "meter", "id": id}, &device)
		totals := []float64{1000}
		for i := range 62 * 24 {
			totals = append(totals, totals[i]+float64((k+1)*(3+i/24%7)))
		}
		if id == "store" { // its meter was exchanged ten days ago
			for i := 52 * 24; i < len(totals); i++ {
				totals[i] += 500
			}
		}
		record(id, "kwh", time.Hour, totals...)
	}
	record("hall", "setpoint", 40*24*time.Hour, 16.5, 21)
	record("hall", "lat", time.Hour, 53.5, 53.1, 0, 52.4, 52.5)
	record("hall", "lon", time.Hour, 10, 8.8, 0, 9.7, 13.3)
	var dashboard, link struct{ ID, URL string }
	api.Call(http.MethodPost, org+"/dashboards", json.RawMessage(energyDashboard), &dashboard)
	api.Call(http.MethodPost, org+"/dashboards/"+dashboard.ID+"/links", map[string]string{}, &link)

	compare(t, run(t, s, "energy.mjs", map[string]any{"org": s.Org, "token": device.Token, "id": dashboard.ID, "link": link.URL}), map[string]string{
		"sorted":               `[["hall","store","office"],["hall","office","store"]]`,
		"on before the report": `"false"`,
		"device got":           `[{"light":true},{"heating":{"target":16.5}},"iot-2/cmd/defrost/fmt/json"]`,
		"first hour":           `"01:00"`,
		"file's heading":       `"From (Europe/Berlin);To (Europe/Berlin);hall (kWh);office (kWh);store (kWh);Total (kWh)"`,
		"file adds up":         `true`,
		"refused":              `[400,404,409]`,
		"visitor's panels":     `["Electricity","Yesterday","Meters","Setpoint","Hours","Van"]`,
		"alarm link":           `"channel=setpoint&device=meter%3Ahall#new-rule"`,
		"doubtful bars":        `[1,0]`,
		"mistakes":             `["device","new_reading"]`,
		"exchange takes off":   `500`,
		"days on the axis":     `true`,
		"axis units":           `["500 MWh","10 kWh","50,000 l","50K"]`,
		"visitor's actions":    `0`,
		"after today":          `true`,
		"too wide":             `[]`,
		"axe":                  `[]`,
		"complaints":           `[]`,
	})
}
