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
	file := &download{w: w, name: "keepmq-" + string(org.ID) + "-" + time.Now().UTC().Format(time.DateOnly) + ".zip"}
	err := s.Exports.ExportFor(r.Context(), org.ID, moveKey, file, func() (iam.Actor, error) { return s.session(r) })
	if err != nil && file.begun {
		s.log.ErrorContext(r.Context(), "download cut", "route", r.Pattern, "err", err)
		return http.ErrAbortHandler
	}
	return err
}

// A download is a zip file that may take long as a whole, but not for any one of its parts.
type download struct {
	w     http.ResponseWriter
	name  string
	begun bool
}

func (d *download) Write(p []byte) (int, error) {
	if !d.begun {
		d.begun = true
		d.w.Header().Set("Content-Type", "application/zip")
		d.w.Header().Set("Content-Disposition", `attachment; filename="`+d.name+`"`)
	}
	_ = http.NewResponseController(d.w).SetWriteDeadline(time.Now().Add(30 * time.Second)) // without one, it only takes longer to fail
	return d.w.Write(p)
}

// MoveKey returns the field with which an administrator exports the clients' secrets too.
func (settingsPage) MoveKey() input {
	return input{Name: "move_key", Label: "Move key of the receiving server", Max: 200, Optional: true,
		Hint: "From its page Keys. The file then has the hashes of clients' secrets, encrypted to that server, and they connect there unchanged."}
}
