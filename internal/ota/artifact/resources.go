package artifact

import (
	"context"
	"net/http"
	"strings"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/containment"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/decision"
	"github.com/keepmq/keepmq/internal/storage/resource"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// Resources declares the life cycle of what this package keeps.
var Resources = []resource.Resource{{
	Name:    "artifact",
	Subject: "artifacts",
	Routes:  "org/artifacts org/artifact-downloads org/artifact-retention org/artifact-uploads /ota/*/files",
	Views:   "org/artifact-uploads org/artifact-uploads/* org/artifacts/*/*/content",
	Actions: `artifact.delete artifact.quarantine artifact.release artifact.retain artifact_upload.create
		artifact_upload.delete`,
	Opens: []resource.Opening{{Kind: "artifact", Actions: "artifact.push", Containment: resource.Stop}},
	Decisions: []decision.Rule{
		{Table: "artifact", Key: "name version", Follow: "state reason size sha256 sha1 md5 created_at", Add: true,
			Deleted: decision.Forget, Before: repeatVersion, Undone: describeUndeleted},
		{Table: "artifact_retention", Key: "name", Follow: "versions days", Before: keepMostVersions, Undone: describeShortened},
	},
	Tables:     resource.Tables{Org: "artifact artifact_download artifact_retention artifact_unused artifact_upload"},
	DeviceRows: []resource.DeviceRows{{Table: "artifact_download", Erase: eraseDownloads}},
	PersonRows: []resource.PersonRows{
		{Table: "artifact", Where: resource.ActorIs("maker"), Export: "org created_at"},
		{Table: "artifact_download", Where: resource.ActorIs("who"), Export: "org address agent started_at",
			Erase: `UPDATE artifact_download SET address = '', agent = ''`},
		{Table: "artifact_upload", Where: resource.ActorIs("maker"), Export: "org"},
	},
	Export: []resource.Part{
		{Name: "artifacts", Path: "/artifacts"},
		{Name: "artifact-retention", Path: "/artifact-retention"},
		{Name: "artifact-downloads", Path: "/artifact-downloads", NoStep: true},
	},
	Import: []resource.Step{
		{Part: "artifacts", Phase: resource.Data, Builtin: true},
		{Part: "artifact-retention", Phase: resource.Data, Name: "{name}",
			Apply: resource.Send(http.MethodPost, "/artifact-retention", resource.As[client.RetentionRule])},
	},
	ToDo: []resource.Reminder{
		{Part: "artifacts", Text: "Sign the artifacts (%d), and give devices the new root: keepmq artifact root create"},
		{Part: "artifacts", When: func(artifact resource.Object) bool { return artifact.Text("state") != Available },
			Text: "Quarantined artifacts (%d) were not exported."},
	},
	LeftOut: "unfinished uploads",
}, {
	Name:    "artifact signature",
	Subject: "artifacts",
	Routes: `org/artifact-keys org/artifact-proof org/artifact-root-chains org/artifact-root-status org/artifact-roots
		/ota/*/tuf`,
	Views:   "org/artifact-root-status",
	Actions: "artifact_key.create artifact_root.delete",
	Opens:   []resource.Opening{{Kind: "signing-key", Actions: "artifact_root.rotate", Containment: resource.Review}},
	Tables:  resource.Tables{Org: "artifact_root artifact_root_state artifact_signer"},
	Export:  []resource.Part{{Name: "artifact-signatures", Path: "/artifact-proof", Optional: true, NoStep: true}},
}, {
	Name:    "download token",
	Subject: "artifacts",
	Routes:  "org/artifact-tokens",
	Actions: "artifact_token.delete",
	Opens:   []resource.Opening{{Kind: "download-token", Actions: "artifact_token.create artifact_token.rotate", Containment: resource.Stop}},
	Decisions: []decision.Rule{
		{Table: "artifact_token", Key: "id", Follow: "hash downloads", Until: "expires_at"},
	},
	Tables: resource.Tables{Org: "artifact_token"},
	References: []resource.Reference{
		{Column: "artifact_token.device_group", To: "resource group"},
		{Column: "artifact_token.device_type", To: "device type"},
	},
	Export: []resource.Part{{Name: "artifact-tokens", Path: "/artifact-tokens"}},
	ToDo:   []resource.Reminder{{Part: "artifact-tokens", Text: "Make the download tokens (%d) again: keepmq artifact token"}},
}}

func eraseDownloads(ctx context.Context, tx *store.Tx, d resource.ErasedDevice) error {
	const q = `DELETE FROM artifact_download WHERE org = $1 AND who IN ($2, $3) AND started_at < $4`
	return store.Exec(ctx, tx, q, d.Org, "device:"+d.Name(), "gateway:"+d.Name(), d.Until)
}

// Ways returns how containment stops artifacts and download tokens.
func (s *Service) Ways() containment.Ways {
	artifactOpen := containment.Query(`SELECT state = '` + Available + `' FROM artifact WHERE org = $1 AND name || '@' || version = $2`)
	tokenOpen := containment.Query(`SELECT TRUE FROM artifact_token WHERE org = $1 AND id = $2`)
	return containment.Ways{
		"artifact":       {Open: artifactOpen, SetDisabled: s.setQuarantined, Review: true},
		"download-token": {Open: tokenOpen, Cancel: s.DeleteToken},
	}
}

func (s *Service) setQuarantined(ctx context.Context, a iam.Actor, org auth.OrgID, id string, quarantined bool) (err error) {
	name, version, _ := strings.Cut(id, "@")
	if quarantined {
		_, err = s.Quarantine(ctx, a, org, name, version, containment.Reason)
	} else {
		_, err = s.Release(ctx, a, org, name, version)
	}
	return err
}

func describeShortened(c decision.Change) string {
	if c.Deleted {
		return ""
	}
	return decision.Shortened("the artifact "+c.Later.Text("name"), "versions days")(c)
}

// keepMostVersions makes a restored retention rule keep all that it or the later one keeps. One without conditions keeps everything.
func keepMostVersions(_ context.Context, _ *store.Tx, c *decision.Change) error {
	isOff := func(rule decision.Row) bool { return rule.Number("versions")+rule.Number("days") == 0 }
	if c.Deleted || isOff(c.Later) {
		return nil
	}
	for _, column := range []string{"versions", "days"} {
		if isOff(c.Restored) || c.Later.Number(column) < c.Restored.Number(column) {
			delete(c.Later, column)
		}
	}
	return nil
}
