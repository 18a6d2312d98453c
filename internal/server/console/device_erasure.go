package console

import (
	"net/http"
	"strings"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/server/erasure"
)

const erasureWarning = "Backups and the audit log stay. This cannot be undone."

// An erasurePage asks for a device to erase, and then says what remains of it.
type erasurePage struct {
	frame
	said
	Device input
	Report erasure.DeviceErasure
}

func (s *server) eraseDevice(w http.ResponseWriter, r *http.Request, actor iam.Actor) (err error) {
	var p erasurePage
	if p.frame, err = s.ofOrg(r, actor); err != nil {
		return err
	}
	if err := s.registry.Devices.MayErase(r.Context(), actor, p.Org.ID); err != nil {
		return err
	}
	p.Device = input{Name: "device", Label: "Device", Hint: "As TYPE:ID. It may have been deleted earlier.", Value: r.PostFormValue("device"), Max: 93}
	if r.Method == http.MethodPost {
		typ, id, _ := strings.Cut(strings.TrimSpace(p.Device.Value), ":")
		p.Report, err = s.Erasure.Erase(r.Context(), actor, p.Org.ID, records.DeviceName{Type: typ, ID: id})
	}
	if err != nil {
		if err := p.refused(err); err != nil {
			return err
		}
	}
	s.render(w, r, p.status(), "erase_device.html", p)
	return nil
}
