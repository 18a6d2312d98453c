package readingfile

import (
	"slices"
	"strings"
)

// InfluxDB 2 answers a query with annotated CSV. Rows that start with #group, #datatype and
// #default describe the header below them, and each change of columns starts a new table.

// annotationNames are the first cells of those rows.
var annotationNames = wordSet("#group #datatype #default")

// deviceTags are the tags that usually name a device, the likeliest first.
var deviceTags = []string{"device", "device_id", "deviceid", "device_name", "devicename", "topic", "entity_id", "sensor_id", "sensor", "host"}

func (t *table) isInflux() bool {
	has := func(title string) bool { return slices.Contains(t.titles, title) }
	return has("_time") && (has("_value") || has("_measurement") || has("result") && has("table"))
}

// layOutInflux names a channel as an event in line protocol would. The fields of a pivoted
// table are its columns outside the group key.
func (t *table) layOutInflux(annotations map[string][]string, o *Options) {
	t.decimalPoint = true
	t.defaults = annotations["#default"]
	if len(t.defaults) > 0 {
		t.defaults[0] = ""
	}
	t.result = t.find("result")
	groupKey := record{cells: annotations["#group"]}
	value, field, measurement := t.find("_value"), t.find("_field"), t.find("_measurement")
	g := group{date: none, time: t.find("_time")}
	var tags []int
	for i, title := range t.titles {
		switch {
		case i == value:
			g.values = append(g.values, column{index: i})
		case slices.Contains([]string{"", "result", "table", "_start", "_stop", "_time", "_field", "_measurement"}, title):
		case value != none, groupKey.cell(i) == "true", strings.EqualFold(title, o.DeviceColumn):
			tags = append(tags, i)
		default:
			g.values = append(g.values, column{index: i, title: title})
		}
	}
	t.groups = []group{g}
	var wanted []string
	if o.DeviceColumn != "" {
		wanted = []string{o.DeviceColumn}
	} else if o.Device == "" {
		wanted = deviceTags
	}
	for _, title := range wanted {
		if i := slices.Index(tags, t.find(title)); i >= 0 {
			t.entity = tags[i]
			tags = slices.Delete(tags, i, i+1)
			break
		}
	}
	if t.entity == none && o.Device == "" {
		t.entity = measurement
	}
	slices.SortFunc(tags, func(a, b int) int { return strings.Compare(t.titles[a]+"=", t.titles[b]+"=") })
	t.series, t.tags = []int{measurement, field}, tags
}

// tagsOf returns the tags of a row as they end a channel's name, as in [floor=2,room=hall].
func (t *table) tagsOf(r *record) string {
	var tags []string
	for _, i := range t.tags {
		if value := r.cell(i); value != "" {
			tags = append(tags, t.titles[i]+"="+value)
		}
	}
	if tags == nil {
		return ""
	}
	return "[" + strings.Join(tags, ",") + "]"
}
