package console_test

import (
	"net/http"
	"net/url"
	"testing"
)

func TestPeoplePage(t *testing.T) {
	f := start(t)
	f.signIn(t)
	ann := f.joined(t, "Ann Lee", "manager")
	f.do(t, "GET", "/people").is(t, http.StatusOK).says(t, "Ann Lee")
	f.post(t, "/people/export", url.Values{"person": {ann}}).is(t, http.StatusOK).says(t, "account.json")
	f.post(t, "/people", url.Values{"person": {ann}}).is(t, http.StatusUnprocessableEntity).says(t, "the box")
	f.post(t, "/people", url.Values{"person": {ann}, "sure": {"on"}}).is(t, http.StatusSeeOther)
	f.do(t, "GET", "/audit?org="+string(f.first.Org.ID)).is(t, http.StatusOK).says(t, "deleted person "+ann[len(ann)-8:])
	f.post(t, "/account/delete", url.Values{"sure": {"on"}}).is(t, http.StatusUnprocessableEntity).says(t, "last administrator")
}
