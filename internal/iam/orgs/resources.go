package orgs

import (
	"context"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/storage/decision"
	"github.com/keepmq/keepmq/internal/storage/resource"
	"github.com/keepmq/keepmq/internal/storage/store"
	"strings"
)

const (
	retentionColumns = "raw_days minute_days hour_days day_days"
	orgDecisions     = "rules any_client home_anonymous network connection_policy second_factor limits kind_limits watson own_topics hemtjanst"
)

// Resources declares the life cycle of what this package keeps.
var Resources = []resource.Resource{{
	Name:    "organisation",
	Subject: "organisations",
	Routes:  "/orgs org/partitions org/restart org/reset org/export org/import /api/v0002 /api/instances /cloudmqtt/api/instance",
	Views:   "org/export org/export/with-secrets org/partitions",
	Actions: `installation.create installation.reissue org.create org.delete org.disable org.enable org.home org.reset
		org.partitions org.restart org.second_factor org.topics org.update`,
	Opens: []resource.Opening{{Kind: "export", Actions: "org.export", Containment: resource.OwnSteps}},
	Decisions: []decision.Rule{
		{Table: "org", OfServer: true, Key: "id", Follow: orgDecisions,
			Restrict: "disabled", Deleted: decision.Forget, Before: keepHigherLimits},
		{Table: "history_setting", Key: "org", Follow: "topics mapped_only", Restrict: "!enabled check_audit", Longest: retentionColumns,
			Deleted: decision.Forget, Undone: describeShortened},
		{Table: "retired_org", OfServer: true, Key: "id", Follow: "deleted_at", Add: true, Deleted: decision.Forget, Before: deleteAgain},
	},
	Tables:     resource.Tables{Org: "history_setting kept_answer org", Server: "retired_org", Kept: "installation"},
	References: []resource.Reference{{Column: "installation.device_type", Harmless: "it only remembers the first device"}},
	DeviceRows: []resource.DeviceRows{{Table: "installation", Note: "only its id remains"}},
	Export:     []resource.Part{{Name: "organisation", NoStep: true}},
}}

// describeShortened leaves out the former defaults that the upgrade of an old backup has cleared. The audit log brings the chosen ones back.
func describeShortened(c decision.Change) string {
	var columns []string
	formerDefaults := map[string]int64{"raw_days": 90, "minute_days": 400, "hour_days": 1830}
	for column := range strings.FieldsSeq(retentionColumns) {
		cleared := c.Restored.Text("check_audit") == "1" && c.Restored.Number(column) == 0
		if !cleared || c.Later.Number(column) != formerDefaults[column] {
			columns = append(columns, column)
		}
	}
	return decision.Shortened("readings", strings.Join(columns, " "))(c)
}

// deleteAgain has Run delete a restored organisation whose deletion had not reached the place of the backup.
func deleteAgain(ctx context.Context, tx *store.Tx, c *decision.Change) error {
	found, err := store.Affected(ctx, tx, `UPDATE org SET disabled = TRUE, deleting = TRUE WHERE id = $1`, c.Later["id"])
	if err == nil && found > 0 {
		return decision.SkipRow
	}
	return err
}

func keepHigherLimits(_ context.Context, _ *store.Tx, c *decision.Change) error {
	if err := records.KeepHigherLimits(c, "limits"); err != nil {
		return err
	}
	return records.KeepHigherKindLimits(c, "kind_limits")
}
