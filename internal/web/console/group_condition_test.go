package console_test

import (
	"net/http"
	"net/url"
	"testing"
)

func TestConditionIsPreviewedBeforeItChanges(t *testing.T) {
	f := start(t)
	f.signIn(t)
	org := string(f.first.Org.ID)
	of := url.Values{"org": {org}, "group": {"g"}}
	const misspelt, right = `type = "sensro"`, `type = "sensor"`
	f.changing(t, "/groups", of)("", "where", misspelt).is(t, 200).says(t, "no device type")
	f.do(t, "GET", "/devices?org="+org+"&where="+url.QueryEscape(misspelt)).is(t, 200).says(t, "no device type")

	change := f.changing(t, "/groups/one/", of)
	change("condition", "where", "").is(t, http.StatusUnprocessableEntity).says(t, "is empty")
	preview := change("condition", "where", right).is(t, 200).says(t, "1 device (sensor:sensor-1) would join").says(t, "None yet")
	checkPage(t, "/groups/one", preview.body)
	change("condition", "where", right, "previewed", right).is(t, 200).says(t, ">sensor-1</a>")
}
