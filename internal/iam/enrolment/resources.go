package enrolment

import (
	"context"

	"github.com/keepmq/keepmq/internal/iam/containment"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/storage/decision"
	"github.com/keepmq/keepmq/internal/storage/resource"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// Resources declares the life cycle of what this package keeps.
var Resources = []resource.Resource{{
	Name:    "enrolment",
	Subject: "certificates",
	Routes:  "org/enrolments org/devices/*/*/enrolments /enrol /.well-known/est",
	Actions: "batch.end enrolment.delete enrolment.use",
	Opens: []resource.Opening{
		{Kind: "device", Actions: "enrolment.create", Containment: resource.OwnSteps},
		{Kind: "batch", Actions: "batch.create", Containment: resource.Stop},
	},
	Decisions: []decision.Rule{
		{Table: "enrolment", Key: "id", Follow: "key_hash", Restrict: "limited", Until: "expires_at"},
		{Table: "enrolment_batch", Key: "id", Follow: "used ended_at", Until: "expires_at"},
		{Table: "enrolment_batch_device", Key: "batch type device", Follow: "key_hash", Deleted: decision.Forget},
	},
	Tables: resource.Tables{Device: "enrolment", Org: "enrolment_batch enrolment_batch_device",
		Large: map[string]string{"enrolment_batch_device": "batch, type, device"}},
	References: []resource.Reference{
		{Column: "enrolment.device", To: "device"},
		{Column: "enrolment_batch.types", To: "device type"},
	},
	DeviceRows: []resource.DeviceRows{{Table: "enrolment_batch_device", Erase: eraseBatchUse}},
	PersonRows: []resource.PersonRows{
		{Table: "enrolment", Where: resource.ActorIs("maker"), Export: "org"},
		{Table: "enrolment_batch", Where: resource.ActorIs("maker"), Export: "org"},
	},
	Export: []resource.Part{
		{Name: "enrolments", Path: "/enrolments"},
		{Name: "enrolment-devices", Parent: "enrolments", Path: "/enrolments/{id}/devices?limit=1000", NoStep: true},
	},
	ToDo: []resource.Reminder{
		{Part: "enrolments", Text: "Make the enrolment tokens for batches (%d) again: keepmq enrolment create"},
	},
}}

// eraseBatchUse keeps the row itself, because the row stops the hardware from enrolling again with the batch's token.
func eraseBatchUse(ctx context.Context, tx *store.Tx, d resource.ErasedDevice) error {
	const q = `UPDATE enrolment_batch_device SET address = '', key_hash = substr(key_hash, 1, 1)
		WHERE org = $1 AND batch IN (SELECT id FROM enrolment_batch WHERE org = $1) AND type = $2 AND device = $3
		AND uid NOT IN (SELECT uid` + records.FromDevice + `)`
	return store.Exec(ctx, tx, q, d.Org, d.Type, d.ID)
}

// Ways returns how containment stops batches.
func (r *Service) Ways() containment.Ways {
	open := containment.Query(`SELECT ended_at = 0 FROM enrolment_batch WHERE org = $1 AND id = $2`)
	return containment.Ways{"batch": {Open: open, Cancel: r.EndBatch}}
}
