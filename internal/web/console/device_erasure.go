package console

import (
	"net/http"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/operations/erasure"
)

const erasureWarning = "Backups and the audit log stay. This cannot be undone."

// An erasurePage asks for a device to erase, and then says what remains of it.
type erasurePage struct {
	frame
	said
	Device input
	Report erasure.DeviceErasure
}

func (s *server) eraseDevice(w http.ResponseWriter, r *http.Request, actor iam.Actor, f frame) (err error) {
	p := erasurePage{frame: f}
	if err := s.registry.Devices.MayErase(r.Context(), actor, p.Org.ID); err != nil {
		return err
	}
	p.Device = input{Name: "device", Label: "Device", Hint: "A deleted device, as TYPE:ID or TYPE:ID~TIME.", Value: r.PostFormValue("device"), Max: 185}
	if r.Method == http.MethodPost {
		p.Report, err = s.erasePosted(r, actor, p.Org.ID)
	}
	if err != nil {
		if err := p.refused(err); err != nil {
			return err
		}
	}
	return s.render(w, r, p.status(), "erase_device.html", p)
}

// erasePosted erases the device of a form. The form for deleted devices must not erase a new device with the same id.
func (s *server) erasePosted(r *http.Request, actor iam.Actor, org auth.OrgID) (erasure.DeviceErasure, error) {
	typ, id, _ := strings.Cut(posted(r, "device"), ":")
	if posted(r, "deleted") != "" {
		_, err := s.registry.Devices.Device(r.Context(), actor, org, typ, id)
		if err == nil {
			err = errs.E(errs.Conflict, "a device has this id now; erase it on its own page, or name an earlier one as TYPE:ID~TIME")
		}
		if errs.CodeOf(err) != errs.NotFound {
			return erasure.DeviceErasure{}, err
		}
	}
	return s.Erasure.Erase(r.Context(), actor, org, records.DeviceName{Type: typ, ID: id})
}
