package console

import (
	"net/http"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/warning"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/operations/erasure"
	"github.com/keepmq/keepmq/internal/operations/handover"
)

// A handoverPage has the form that gives a device to another customer, and the device's earlier hand-overs.
// The form is first sent as a dry run, whose result the page shows above the button that carries it out.
type handoverPage struct {
	frame
	said
	Device  records.Device
	Form    []input
	Result  *handover.Result
	Made    bool // otherwise Result is of a dry run
	Earlier []records.Handover
}

// Moment returns a time of a hand-over.
func (handoverPage) Moment(millis int64) time.Time { return time.UnixMilli(millis).UTC() }

// List joins the names of groups.
func (handoverPage) List(groups []string) string { return strings.Join(groups, ", ") }

// NewToken returns the token that the hand-over has made, if any.
func (p handoverPage) NewToken() []shown {
	if p.Result == nil || p.Result.Token.Reveal() == "" {
		return nil
	}
	return []shown{{"Token", p.Result.Token.Reveal()}}
}

func (s *server) handOverDevice(w http.ResponseWriter, r *http.Request, actor iam.Actor, f frame) (err error) {
	r = collectWarnings(r)
	ctx, p := r.Context(), handoverPage{frame: f}
	if err := s.registry.Devices.MayHandOver(ctx, actor, f.Org.ID); err != nil {
		return err
	}
	p.Device, err = s.registry.Devices.Device(ctx, actor, f.Org.ID, r.FormValue("type"), r.FormValue("id"))
	if err != nil {
		return err
	}
	if r.Method == http.MethodPost {
		if refusal := s.handOverPosted(r, actor, &p); refusal != nil {
			if err := p.refused(refusal); err != nil {
				return err
			}
		}
	}
	p.Form = handoverForm(r)
	p.Earlier, _, err = s.registry.Devices.Handovers(ctx, actor, f.Org.ID, p.Device.Name(), iam.Page{Limit: iam.MaxLimit})
	if err != nil && errs.CodeOf(err) != errs.Denied {
		return err
	}
	return s.render(w, r, p.status(), "hand_over.html", p)
}

func handoverForm(r *http.Request) []input {
	date := input{Name: "date", Label: "From this time on", Type: "datetime-local", Optional: true, Hint: "Leave it empty for now."}
	if at, err := formTime(r, "date"); err == nil && !at.IsZero() {
		date.Value, date.At = at.Format(localTime), newMoment(at)
	}
	return []input{
		{Name: "to", Label: "The next customer's group", Value: posted(r, "to")},
		{Name: "from", Label: "The former customer's groups", Value: posted(r, "from"), Optional: true,
			Hint: "With commas between them. Leave it empty if the device is in only one group."},
		date,
		{Name: "metadata", Label: "Change of metadata", Value: posted(r, "metadata"), Optional: true,
			Hint: `For groups with conditions, as in {"customer": "okafor"}. null removes a key.`},
		{Name: "credentials", Label: "Its token and certificates", Value: posted(r, "credentials"),
			Choices: []choice{
				{"check", "stay valid, unless a customer has issued them"}, {"replace", "end now, and it gets a new token"}, {"keep", "stay valid in any case"},
			}},
		{Name: "sending", Label: "Alarm rules, reports, routes and links that name it", Value: posted(r, "sending"),
			Choices: []choice{{"check", "are listed, and stop the hand-over"}, {"keep", "go on sending its data"}}},
	}
}

func (s *server) handOverPosted(r *http.Request, actor iam.Actor, p *handoverPage) (err error) {
	request := handover.Request{DryRun: posted(r, "do") != "hand-over"}
	request.Device, request.To, request.Metadata = p.Device.Name(), posted(r, "to"), posted(r, "metadata")
	request.From = strings.Fields(strings.ReplaceAll(posted(r, "from"), ",", " "))
	request.NewCredentials = posted(r, "credentials") == "replace"
	request.KeepCredentials = posted(r, "credentials") == "keep"
	request.KeepSending = posted(r, "sending") == "keep"
	request.Date, err = formTime(r, "date")
	if err != nil {
		return err
	}
	result, err := s.Handover.HandOver(r.Context(), actor, p.Org.ID, request)
	if err != nil {
		return err
	}
	result.Notes = append(result.Notes, warning.From(r.Context()).Texts()...)
	p.Result, p.Made = &result, !request.DryRun
	return nil
}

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
