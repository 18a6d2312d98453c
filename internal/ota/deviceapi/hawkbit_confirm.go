package deviceapi

import (
	"io"
	"net/http"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/ota/rollout"
)

// confirmationBase shows whether a device consents to all updates, and which update waits for its consent.
func (s server) confirmationBase(w http.ResponseWriter, r *http.Request, c caller) error {
	auto, err := s.Rollouts.AutoConfirmOf(r.Context(), c.device)
	if err != nil {
		return err
	}
	o, err := s.peek(r, c)
	if err != nil {
		return err
	}
	state := object{"active": false}
	links := object{"activateAutoConfirm": link(r, c, "confirmationBase/activateAutoConfirm")}
	if !auto.Since.IsZero() {
		state = object{"active": true, "initiator": auto.Initiator, "remark": auto.Remark, "activatedAt": auto.Since.UnixMilli()}
		links = object{"deactivateAutoConfirm": link(r, c, "confirmationBase/deactivateAutoConfirm")}
	}
	if o.Confirm.ID != 0 {
		links["confirmationBase"] = link(r, c, "confirmationBase/", o.Confirm.ID)
	}
	return reply(w, object{"autoConfirm": state, "_links": links})
}

func (s server) confirmation(w http.ResponseWriter, r *http.Request, c caller) error {
	o, err := s.peek(r, c)
	if err != nil {
		return err
	}
	return replyAction(w, r, c, "confirmation", o.Confirm)
}

func parseConfirmation(body io.Reader) (agrees bool, details string, err error) {
	var in struct {
		Confirmation string
		Details      []string
	}
	err = decode(body, &in)
	if err != nil {
		return false, "", err
	}
	agrees = strings.EqualFold(in.Confirmation, "confirmed")
	if !agrees && !strings.EqualFold(in.Confirmation, "denied") {
		return false, "", errs.E(errs.Invalid, "confirmation must be confirmed or denied")
	}
	return agrees, safetext.JoinLines(strings.Join(in.Details, " ")), nil
}

func (s server) confirmationFeedback(_ http.ResponseWriter, r *http.Request, c caller) error {
	agrees, details, err := parseConfirmation(r.Body)
	if err != nil {
		return err
	}
	id, err := actionID(r)
	if err != nil {
		return err
	}
	return s.Rollouts.Confirm(r.Context(), c.device, id, agrees, details)
}

func (s server) activateAutoConfirm(_ http.ResponseWriter, r *http.Request, c caller) error {
	var in struct{ Initiator, Remark string }
	if r.ContentLength != 0 { // the body is optional
		err := decode(r.Body, &in)
		if err != nil {
			return err
		}
	}
	return s.Rollouts.SetAutoConfirm(r.Context(), c.device, &rollout.AutoConfirm{Initiator: in.Initiator, Remark: in.Remark})
}

func (s server) deactivateAutoConfirm(_ http.ResponseWriter, r *http.Request, c caller) error {
	return s.Rollouts.SetAutoConfirm(r.Context(), c.device, nil)
}
