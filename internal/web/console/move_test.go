package console_test

import (
	"net/http"
	"net/url"
	"testing"
)

func TestMoveKeyAndExportForIt(t *testing.T) {
	f := start(t)
	f.signIn(t)
	org := string(f.first.Org.ID)
	f.do(t, "GET", "/server/keys").is(t, http.StatusOK).says(t, "keepmq-move-")
	f.do(t, "GET", "/settings?org="+org).is(t, http.StatusOK).says(t, "Public key of the new server")
	f.post(t, "/settings/export", url.Values{"org": {org}, "move_key": {"keepmq-move-00"}}).says(t, "not a whole move key")
}
