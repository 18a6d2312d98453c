package api

import (
	"context"
	"encoding/json"
	"time"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/operations/erasure"
	"github.com/keepmq/keepmq/internal/operations/handover"
)

func (s *server) handoverRoutes(r router) {
	act(r, "/orgs/{org}/devices/{type}/{id}/handovers", "hand-over-device", "Hand a device over to another customer", s.handOverDevice)
	get(r, "/orgs/{org}/handovers", "list-handovers", "List the hand-overs of devices", s.listHandovers)
	act(r, "/orgs/{org}/handover-imports", "import-handover", "Store a hand-over from an export, without moving the device", s.importHandover)
}

// NewHandover gives a device to another customer. Sending the device's latest one again changes at most its date and the credentials.
type NewHandover struct {
	To              string         `json:"to" doc:"The next customer's group."`
	From            []string       `json:"from,omitempty" doc:"The former customer's groups. Default: the only group that the device was put into by hand."`
	Date            time.Time      `json:"date,omitzero" doc:"From when the readings are the next customer's. Not in the future. Default: now."`
	Metadata        map[string]any `json:"metadata,omitempty" doc:"A merge patch for the device's metadata, for groups with conditions."`
	NewCredentials  bool           `json:"new_credentials,omitempty" doc:"Replace its token, and end its certificates and enrolment tokens."`
	KeepCredentials bool           `json:"keep_credentials,omitempty" doc:"Keep them. One of the two is required if a customer may have issued them."`
	KeepSending     bool           `json:"keep_sending,omitempty" doc:"Required while an alarm rule, a report, a route or the like names the device."`
	DryRun          bool           `json:"dry_run,omitempty" doc:"Say what would happen, and change nothing."`
}

// Handover says that a device went to another customer. Groups that were deleted since are left out.
type Handover struct {
	Device string    `json:"device" doc:"As TYPE:ID."`
	Date   time.Time `json:"date"`
	To     string    `json:"to,omitempty" doc:"The group that sees the device from the date on."`
	From   []string  `json:"from,omitempty" doc:"The groups that see it until the date."`
	Stayed []string  `json:"stayed,omitempty" doc:"The groups that see both periods."`
}

// HandoverResult is a hand-over that was made, or in a dry run would be.
type HandoverResult struct {
	Handover
	Repeated bool     `json:"repeated,omitempty" doc:"It had been made before."`
	Notes    []string `json:"notes,omitempty" doc:"What else it does, and who still sees what."`
	Token    string   `json:"token,omitempty" doc:"The device's new token. It is shown once."`
}

func handoverOf(h records.Handover) Handover {
	return Handover{Device: h.Source, Date: time.UnixMilli(h.Date).UTC(), To: h.To, From: h.From, Stayed: h.Stayed}
}

func (s *server) handOverDevice(ctx context.Context, actor iam.Actor, in *struct {
	InDevice
	Body NewHandover
}) (*body[HandoverResult], error) {
	b := in.Body
	r := handover.Request{KeepCredentials: b.KeepCredentials, KeepSending: b.KeepSending, DryRun: b.DryRun}
	r.NewHandover = devices.NewHandover{Device: records.DeviceName{Type: in.Type, ID: in.ID}, To: b.To, From: b.From, Date: b.Date}
	r.NewCredentials = b.NewCredentials
	if len(b.Metadata) > 0 {
		patch, err := json.Marshal(b.Metadata)
		if err != nil {
			return nil, err
		}
		r.Metadata = string(patch)
	}
	result, err := s.Handover.HandOver(ctx, actor, in.org(), r)
	return reply(result, err, func(x handover.Result) HandoverResult {
		return HandoverResult{Handover: handoverOf(x.Handover), Repeated: x.Repeated, Notes: x.Notes, Token: x.Token.Reveal()}
	})
}

func (s *server) listHandovers(ctx context.Context, actor iam.Actor, in *struct {
	InOrg
	InPage
	Device string `query:"device" maxLength:"512" doc:"Only those of this device, as TYPE:ID."`
}) (*body[list[Handover]], error) {
	all, next, err := s.registry.Devices.Handovers(ctx, actor, in.org(), records.SplitName(in.Device), in.page())
	return replyPage(all, next, err, handoverOf)
}

func (s *server) importHandover(ctx context.Context, actor iam.Actor, in *inOrgBody[Handover]) (*body[Handover], error) {
	b := in.Body
	h := records.Handover{Source: b.Device, Date: b.Date.UnixMilli(), To: b.To, From: b.From, Stayed: b.Stayed}
	return reply(h, s.registry.Devices.ImportHandover(ctx, actor, in.org(), h), handoverOf)
}

func (s *server) deviceErasureRoutes(r router) {
	act(r, "/orgs/{org}/devices/{type}/{id}/erase", "erase-device", "Erase a device and all its data, also after its deletion", s.eraseDevice)
}

func (s *server) eraseDevice(ctx context.Context, actor iam.Actor, in *struct {
	InType
	ID string `path:"id" minLength:"1" maxLength:"148" doc:"The device id, or ID~TIME for a deleted device whose id was reused."`
}) (*body[erasure.DeviceErasure], error) {
	report, err := s.Erasure.Erase(ctx, actor, in.org(), records.DeviceName{Type: in.Type, ID: in.ID})
	return reply(report, err, same)
}
