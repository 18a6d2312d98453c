package console

import (
	"net/http"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
)

// exportOrg answers with all data of an organisation. It takes a POST, because it is audited and may take long.
func (s *server) exportOrg(w http.ResponseWriter, r *http.Request, actor iam.Actor, org records.Org) error {
	moveKey := strings.TrimSpace(r.PostFormValue("move_key"))
	file := &download{w: w, name: "keepmq-" + string(org.ID) + "-" + time.Now().UTC().Format(time.DateOnly) + ".zip", contentType: "application/zip"}
	err := s.Exports.ExportFor(r.Context(), org.ID, moveKey, file, func() (iam.Actor, error) { return s.session(r) })
	return s.endDownload(r, file, err)
}

// MoveKey returns the field with which an administrator exports the clients' secrets too.
func (settingsPage) MoveKey() input {
	return input{Name: "move_key", Label: "Public key of the new server", Max: 200, Optional: true,
		Hint: "Fill this in if you move to another server, so that clients can connect there with the same secrets. " +
			"Copy it from “Move key” on that server's page Master key."}
}
