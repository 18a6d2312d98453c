package console

import (
	"net/http"
	"time"

	"github.com/keepmq/keepmq/internal/backup"
	"github.com/keepmq/keepmq/internal/registry"
)

// A backupsPage shows the last backup and the last drill of each place.
type backupsPage struct {
	frame
	backup.Status
	At time.Time
}

func (s *server) backupsPage(w http.ResponseWriter, r *http.Request, actor registry.Actor) (err error) {
	p := backupsPage{At: time.Now()}
	if p.Status, err = s.backups.Status(r.Context(), actor); err != nil {
		return err
	}
	if p.frame, err = s.frame(r, actor); err != nil {
		return err
	}
	s.render(w, r, http.StatusOK, "backups.html", p)
	return nil
}
