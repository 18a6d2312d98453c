package console_test

import (
	"bytes"
	"fmt"
	"math"
	"mime/multipart"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// upload posts a form with one file.
func (f *fixture) upload(t *testing.T, path, field, content string, values url.Values) answer {
	t.Helper()
	var body bytes.Buffer
	form := multipart.NewWriter(&body)
	for name := range values {
		require.OK(t, form.WriteField(name, values.Get(name)))
	}
	file, err := form.CreateFormFile(field, "file")
	require.OK(t, err)
	_, err = file.Write([]byte(content))
	require.OK(t, err)
	require.OK(t, form.Close())
	return f.send(t, "POST", path, &body, "Content-Type", form.FormDataContentType())
}

// importDashboard imports a dashboard, and returns its ID.
func (f *fixture) importDashboard(t *testing.T, file string) string {
	t.Helper()
	page, err := url.Parse(f.upload(t, "/dashboards", "file", file, url.Values{"do": {"import"}}).is(t, http.StatusSeeOther).header.Get("Location"))
	require.OK(t, err)
	return page.Query().Get("id")
}

// Whatever a device has sent, every kind of panel is drawn, and texts stay texts.
func TestPanelsOfExtremeValues(t *testing.T) {
	f := start(t)
	f.signIn(t)
	var readings []tsdb.Reading
	channels := map[string][]float64{"huge": {math.MaxFloat64, -math.MaxFloat64, math.MaxFloat64}, "tiny": {5e-324}, "flat": {0, 0, 0}, "negative": {-7, -3}}
	for channel, values := range channels {
		for i, v := range values {
			at := time.Now().Add(time.Duration(i-5) * 10 * time.Minute).UnixMilli()
			readings = append(readings, tsdb.Reading{Name: tsdb.Name{Source: "sensor:sensor-1", Channel: channel}, Time: at, Value: v})
		}
	}
	const markup = `<img src=x onerror="alert(1)">`
	readings = append(readings, tsdb.Reading{Name: tsdb.Name{Source: "sensor:sensor-1", Channel: markup}, Time: time.Now().UnixMilli() - 1000, Text: markup})
	_, err := f.readings.Append(t.Context(), f.first.Org.ID, readings, nil)
	require.OK(t, err)

	sources := fmt.Sprintf(`{"channel": "huge"}, {"channel": "tiny"}, {"channel": "flat"}, {"channel": "negative"}, {"channel": %q}`, markup)
	panels := []string{fmt.Sprintf(`{"kind": "text", "title": %[1]q, "text": %[1]q}`, markup)}
	for _, kind := range []string{"series", "value", "gauge", "bar", "timeline", "table", "map"} {
		panels = append(panels, fmt.Sprintf(`{"kind": %q, "thresholds": [{"above": 1e308, "level": "critical"}], "sources": [%s]}`, kind, sources))
	}
	id := f.importDashboard(t, fmt.Sprintf(`{"name": %q, "panels": [%s]}`, markup, strings.Join(panels, ",")))
	for _, address := range []string{
		"/dashboards", "/dashboards/one?id=" + id, "/dashboards/one?range=1y&id=" + id, "/dashboards/one?type=sensor",
		"/dashboards/panels?latest&org=" + string(f.first.Org.ID) + "&id=" + id,
		"/dashboards/panel?panel=1&id=" + id, "/dashboards/channels", "/devices/types/channels?type=sensor",
	} {
		body := f.do(t, "GET", address).is(t, 200).says(t, "&lt;img").body
		for _, bad := range []string{"<img src=x", "NaN", "Inf", "ZgotmplZ"} {
			if at := strings.Index(body, bad); at >= 0 {
				t.Errorf("%s has %q", address, body[max(at-80, 0):at+len(bad)])
			}
		}
	}
	for _, period := range []string{"range=2h", "from=5&to=5", "from=-1&to=5", "from=0&to=99999999999999999999", "from=0&to=99999999999999"} {
		f.do(t, "GET", "/dashboards/one?id="+id+"&"+period).is(t, http.StatusBadRequest)
	}
}

func TestEditingADashboard(t *testing.T) {
	f := start(t)
	f.signIn(t)
	org := string(f.first.Org.ID)
	id := f.importDashboard(t, `{"name": "Hall", "panels": [{"kind": "text", "text": "First"}, {"kind": "text", "text": "Second"}]}`)
	form := func(pairs ...string) url.Values {
		values := url.Values{"org": {org}, "id": {id}}
		for i := 0; i < len(pairs); i += 2 {
			values.Add(pairs[i], pairs[i+1])
		}
		return values
	}

	// A refused panel keeps what was typed.
	gauge := form("do", "save", "kind", "gauge", "title", "Kept", "scope", "type=sensor", "channel", "celsius", "min", "9", "max", "1")
	f.post(t, "/dashboards/panel", gauge).is(t, 422).says(t, "Min must be a number below max").says(t, `value="Kept"`)

	for _, places := range [][]string{{"0 4 2"}, {"0 4 2", "0 4 2"}, {"0 4 2", "2 4 2"}, {"0 4 2", "1 13 2"}} {
		layout := form("version", "1")
		layout["panel"] = places
		f.post(t, "/dashboards/layout", layout).is(t, http.StatusBadRequest)
	}
	f.post(t, "/dashboards/layout", form("version", "1", "panel", "1 8 3", "panel", "0 4 2")).is(t, 200).says(t, "2")

	// A page from before the move must not remove the panel that now has its place.
	f.post(t, "/dashboards/panel", form("version", "1", "panel", "0", "do", "remove", "kind", "text")).is(t, 422).says(t, "meanwhile")
	f.post(t, "/dashboards/panel", form("version", "2", "panel", "1", "do", "remove", "kind", "text")).is(t, http.StatusSeeOther)
	file := f.do(t, "GET", "/dashboards/export?org="+org+"&id="+id).is(t, 200).says(t, "Second").says(t, `"width": 8`)
	if strings.Contains(file.body, "First") {
		t.Errorf("the wrong panel was removed: %s", file.body)
	}

	both := form("version", "3", "name", "Hall", "audience", "org", "group", "hall")
	f.post(t, "/dashboards/settings", both).is(t, 422).says(t, "choose one or the other")
	f.upload(t, "/dashboards", "file", `{"title": "Grafana"}`, url.Values{"do": {"import"}}).is(t, 422).says(t, "a dashboard has no field")
	f.upload(t, "/dashboards", "file", strings.Repeat(" ", 600<<10), url.Values{"do": {"import"}}).is(t, 400).says(t, "512 KiB")
}

func TestBrand(t *testing.T) {
	f := start(t)
	f.signIn(t)
	const logo = `<svg xmlns="http://www.w3.org/2000/svg"><script>alert(1)</script></svg>`
	f.upload(t, "/settings/brand", "logo", "<html>", url.Values{"colour": {"#1d4ed8"}}).is(t, 422).says(t, "PNG, JPEG, WebP or SVG file")
	f.upload(t, "/settings/brand", "logo", logo, url.Values{"colour": {"#1d4ed8"}}).is(t, http.StatusSeeOther)
	address := "/brand.css?org=" + string(f.first.Org.ID)
	f.do(t, "GET", "/devices").says(t, address)
	style := f.do(t, "GET", address).is(t, 200).says(t, "--accent: #1d4ed8").says(t, "data:image/svg+xml;base64,")
	if strings.Contains(style.body, "<script") {
		t.Errorf("the logo is served as it came: %s", style.body)
	}

	f.joinHall(t, "viewer")
	f.do(t, "GET", address).is(t, 200)
	f.post(t, "/settings/brand", url.Values{"do": {"reset"}}).is(t, 422).says(t, "org:write")
}
