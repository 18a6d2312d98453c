package api

import (
	"context"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/telemetry/history"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

func (s *server) readingsPreviewRoutes(r router) {
	act(r, "/orgs/{org}/readings/preview", "preview-import", "Preview how many channels an import would add", s.previewImport)
}

// ImportPlan names the channels that an import would write to.
type ImportPlan struct {
	Devices []ImportChannels `json:"devices" maxItems:"500"`
}

// ImportChannels is the part of an ImportPlan for one device.
type ImportChannels struct {
	Device   string   `json:"device" maxLength:"200" doc:"ID or TYPE:ID; in an organisation without devices, a topic."`
	Channels []string `json:"channels" uniqueItems:"true"`
}

// ImportPreview compares an ImportPlan with the limits on channels.
type ImportPreview struct {
	Devices     []DeviceCapacity `json:"devices" doc:"In the order of the request."`
	Available   int              `json:"available" doc:"How many more channels the organisation may have."`
	Limit       int              `json:"limit" doc:"How many channels an organisation may have."`
	DeviceLimit int              `json:"device_limit" doc:"How many channels a device may have."`
}

// DeviceCapacity is the part of an ImportPreview for one device.
type DeviceCapacity struct {
	Device    string `json:"device" doc:"TYPE:ID, or a topic."`
	New       int    `json:"new" doc:"How many of the named channels do not exist yet."`
	Available int    `json:"available" doc:"How many more channels the device may have."`
}

func (s *server) previewImport(ctx context.Context, actor iam.Actor, in *inOrgBody[ImportPlan]) (*body[ImportPreview], error) {
	var wanted []history.SourceChannels
	for _, d := range in.Body.Devices {
		wanted = append(wanted, history.SourceChannels{Source: d.Device, Channels: d.Channels})
	}
	sources, available, err := s.history.Capacity(ctx, actor, in.org(), wanted)
	if err != nil {
		return nil, err
	}
	out := ImportPreview{
		Devices:     make([]DeviceCapacity, len(sources)),
		Available:   available,
		Limit:       tsdb.MaxPerOrg,
		DeviceLimit: tsdb.MaxPerSource,
	}
	for i, c := range sources {
		out.Devices[i] = DeviceCapacity{Device: c.Source, New: c.New, Available: c.Available}
	}
	return &body[ImportPreview]{Body: out}, nil
}
