package console

import (
	"net/http"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/operations/backup"
)

// A backupsPage shows the last backup and the last drill of each place.
type backupsPage struct {
	frame
	said
	backup.Status
	At  time.Time
	Job *backup.Job // the one that the person has just started
}

func (s *server) showBackups(w http.ResponseWriter, r *http.Request, actor iam.Actor, what said) (err error) {
	p := backupsPage{said: what, At: time.Now()}
	if p.Status, err = s.Backups.Status(r.Context(), actor); err != nil {
		return err
	}
	if p.frame, err = s.frame(r, actor); err != nil {
		return err
	}
	if job, err := s.Backups.Job(actor, r.URL.Query().Get("job")); err == nil {
		p.Job = &job
	}
	return s.render(w, r, what.status(), "backups.html", p)
}

func (s *server) changeBackups(w http.ResponseWriter, r *http.Request, actor iam.Actor) (err error) {
	next := "/backups?done=saved"
	switch posted(r, "do") {
	case "now":
		var job backup.Job
		job, err = s.Backups.Create(r.Context(), actor, nil, false)
		next = "/backups?job=" + job.ID
	case "forget":
		err = s.Backups.Forget(r.Context(), actor, r.PostFormValue("place"))
	default:
		err = s.setBackupRetention(r, actor)
	}
	if err != nil {
		return showRefusal(w, r, actor, err, s.showBackups, said{})
	}
	return redirect(w, r, next)
}

func (s *server) setBackupRetention(r *http.Request, actor iam.Actor) error {
	keep, err := postedRetention(r)
	if err != nil {
		return err
	}
	return s.Backups.SetRetention(r.Context(), actor, keep)
}

func postedRetention(r *http.Request) (backup.Retention, error) {
	keep := backup.Retention{Forever: posted(r, "forever") != ""}
	for name, field := range map[string]*int{"days": &keep.Days, "weeks": &keep.Weeks, "months": &keep.Months} {
		n, err := typedInt(name, posted(r, name))
		if err != nil || n < 0 || n > 1000 {
			return keep, errs.E(errs.Invalid, "%s must be a number from 0 to 1000", name)
		}
		*field = n
	}
	return keep, nil
}
