package console_test

import (
	"net/http"
	"net/url"
	"sync"
	"testing"
)

func TestOnlyAnAdministratorAddsPartitions(t *testing.T) {
	const path = "/settings/partitions"
	f := start(t)
	org := f.plainOrg(t)
	page := path + "?org=" + string(org)
	change := func(count, key string) answer {
		return f.post(t, path, url.Values{"org": {string(org)}, "partitions": {count}, "partition_by": {key}})
	}
	checkPage(t, path, f.do(t, "GET", page).is(t, http.StatusOK).says(t, "One partition").says(t, "an estimated 2 seconds").body)
	change("x", "{key}/#").is(t, http.StatusUnprocessableEntity).says(t, "from 1 to 64")
	change("4", "<b>/#").is(t, http.StatusUnprocessableEntity).says(t, "has no level").says(t, "&lt;b&gt;/#")
	change("4", "{key}/#").is(t, http.StatusSeeOther)
	f.do(t, "GET", page).says(t, "is being prepared")

	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() { f.services.Partitioning.Run(t.Context()) })
	f.services.Partitioning.Apply(t.Context())
	f.do(t, "GET", page).says(t, "4 partitions")
	change("2", "{key}/#").is(t, http.StatusUnprocessableEntity).says(t, "cannot be lowered")

	f.becomes(t, org, "owner")
	f.do(t, "GET", page).is(t, http.StatusForbidden)
	change("8", "{key}/#").is(t, http.StatusForbidden)
}
