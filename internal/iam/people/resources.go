package people

import (
	"context"
	"github.com/keepmq/keepmq/internal/iam/containment"
	"github.com/keepmq/keepmq/internal/storage/decision"
	"github.com/keepmq/keepmq/internal/storage/resource"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// Resources declares the life cycle of what this package keeps.
var Resources = []resource.Resource{{
	Name:    "person",
	Subject: "members",
	Routes:  "/people",
	Actions: `account.disown person.confirm_address person.create person.delete person.disable person.enable person.rescue
		person.update`,
	Opens: []resource.Opening{{Kind: "export", Actions: "person.export", Containment: resource.OwnSteps}},
	Decisions: []decision.Rule{
		{Table: "person", OfServer: true, Key: "id", Follow: "password org_reset_at email sealed_email confirmed", Restrict: "disabled !admin",
			Deleted: decision.Leave, Before: repeatForPerson},
	},
	Tables:  resource.Tables{Person: "person", Server: "erasure"},
	LeftOut: "people's passwords, second factors and private dashboards",
}, {
	Name:    "sign-in",
	Subject: "sign-in",
	Routes:  "/me /sign-in /sign-out",
	Actions: `factor.confirm factor.delete password.link password.reset password.set session.revoke session.revoke_others
		session.verify signin signin.ask_code signin.new_device signin.refuse signin.refused signout`,
	Opens: []resource.Opening{
		{Kind: "person", Actions: "signin.code", Containment: resource.OwnSteps},
		{Kind: "single-sign-on", Actions: "signin.join", Containment: resource.Review},
		{Kind: "second-factor", Actions: "factor.create recovery.create", Containment: resource.Review},
	},
	Decisions: []decision.Rule{
		{Table: "person_session", OfServer: true, Key: "id", Follow: "token_hash turn verified", Until: "expires_at"},
		{Table: "sign_in_code", OfServer: true, Key: "id", Until: "expires_at"},
		{Table: "mailed_code", OfServer: true, Key: "hash", Until: "expires_at"},
		{Table: "person_totp", OfServer: true, Key: "person id", Follow: "name secret confirmed step created_at", Add: true, Parents: ofPerson},
		{Table: "person_passkey", OfServer: true, Key: "person id", Follow: "name credential record created_at used_at", Add: true, Parents: ofPerson},
		{Table: "person_recovery", OfServer: true, Key: "person code_hash", Add: true, Parents: ofPerson},
	},
	Tables: resource.Tables{
		Person: "mailed_code person_known person_passkey person_recovery person_session person_totp sign_in_code",
		Server: "password_ask",
	},
	PersonRows: []resource.PersonRows{
		{Table: "mailed_code", Where: `person = $1`, Export: "person purpose address created_at expires_at"},
		{Table: "person_known", Where: `person = $1`, Export: "seen_at"},
		{Table: "person_passkey", Where: `person = $1`, Export: "name created_at used_at"},
		{Table: "person_recovery", Where: `person = $1`, Export: "person"}, // one row for each code that is left
		{Table: "person_session", Where: `person = $1`, Export: "purpose app address used_from user_agent created_at used_at expires_at"},
		{Table: "person_totp", Where: `person = $1`, Export: "name confirmed created_at"},
		{Table: "sign_in_code", Where: `person = $1`, Export: "purpose created_at expires_at"},
	},
	NoExport: resource.OfServer,
}, {
	Name:    "reset link",
	Subject: "members",
	Routes:  "org/members/*/reset-link /people/*/reset-link",
	Actions: "reset-link.by_administrator reset-link.delete reset-link.use",
	Opens:   []resource.Opening{{Kind: "reset-link", Actions: "reset-link.create", Containment: resource.Stop}},
	Decisions: []decision.Rule{
		{Table: "reset_link", OfServer: true, Key: "id", Until: "expires_at"},
	},
	Tables: resource.Tables{Person: "reset_link"},
	PersonRows: []resource.PersonRows{
		{Table: "reset_link", Where: `person = $1 OR issuer = $1`, Export: "password second_factor created_at expires_at"},
	},
	NoExport: resource.OfServer,
}, {
	Name:     "administrator",
	Subject:  "administrators",
	Routes:   "/server/admins",
	Actions:  "administrator.remove",
	Opens:    []resource.Opening{{Kind: "person", Actions: "administrator.add", Containment: resource.OwnSteps}},
	NoExport: resource.OfServer,
}, {
	Name:    "invitation",
	Subject: "members",
	Routes:  "org/invitations /join",
	Actions: "invitation.delete",
	Opens:   []resource.Opening{{Kind: "invitation", Actions: "invitation.create", Containment: resource.Stop}},
	Decisions: []decision.Rule{
		{Table: "invitation", Key: "id", Until: "expires_at"},
	},
	Tables: resource.Tables{Org: "invitation"},
	References: []resource.Reference{
		{Column: "invitation.role", To: "role"},
		{Column: "invitation.group_ids", To: "resource group"},
		{Column: "invitation.teams", To: "team"},
	},
	PersonRows: []resource.PersonRows{
		{Table: "invitation", Where: `maker = $1`, Export: "org created_at expires_at", Erase: `DELETE FROM invitation`},
	},
	Export: []resource.Part{{Name: "invitations", Path: "/invitations"}},
	ToDo: []resource.Reminder{
		{Part: "invitations", Text: "Send the invitations of invitations.jsonl (%d) again: keepmq member invite"},
	},
}, {
	Name:    "sign-in provider",
	Subject: "identity providers",
	Routes:  "org/sign-in-providers",
	Actions: "sign-in-provider.delete",
	Opens: []resource.Opening{
		{Kind: "sign-in-provider", Actions: "sign-in-provider.create sign-in-provider.update", Containment: resource.Stop},
	},
	Decisions: []decision.Rule{
		{Table: "sign_in_provider", Key: "name uid", Follow: "groups_claim roles second_factor days", Restrict: "disabled",
			Deleted: decision.Disable, Noun: "sign-in provider", Label: "name"},
		// A provider may accept only its latest refresh token, and would take an older one for theft. An ended join stays ended.
		{Table: "sign_in_subject", Key: "provider subject", Identity: "person", Follow: "refresh_token"},
	},
	Tables: resource.Tables{Org: "sign_in_provider sign_in_subject"},
	References: []resource.Reference{
		{Column: "sign_in_provider.roles", To: "role"},
	},
	DeviceRows: []resource.DeviceRows{{Table: "sign_in_subject", Note: "the subject is a person"}},
	PersonRows: []resource.PersonRows{
		{Table: "sign_in_subject", Where: `person = $1`, Export: "org provider person subject"},
	},
	Export: []resource.Part{{Name: "sign-in-providers", Path: "/sign-in-providers"}},
	ToDo: []resource.Reminder{
		{Part: "sign-in-providers",
			Text: "Add the sign-in providers of sign-in-providers.jsonl (%d) with their secrets: keepmq sign-in-provider"},
	},
}}

// Ways returns how containment stops sign-in providers, invitations and reset links.
func (r *Service) Ways() containment.Ways {
	providerOpen := containment.Query(`SELECT NOT disabled FROM sign_in_provider WHERE org = $1 AND name = $2`)
	invitationOpen := containment.Query(`SELECT TRUE FROM invitation WHERE org = $1 AND id = $2`)
	resetLinkOpen := containment.Query(`SELECT TRUE FROM reset_link WHERE within = $1 AND id = $2`)
	return containment.Ways{
		"reset-link":       {Open: resetLinkOpen, Cancel: r.cancelResetLink},
		"sign-in-provider": {Open: providerOpen, SetDisabled: r.SetSignInProviderDisabled},
		"invitation":       {Open: invitationOpen, Cancel: r.Uninvite},
	}
}

var ofPerson = []decision.Parent{decision.OfPerson}

// repeatForPerson shuts a deleted person out, until package personal erases them at the start.
// For anybody else it frees their later address, which another account may have had at the time of the backup.
func repeatForPerson(ctx context.Context, tx *store.Tx, c *decision.Change) error {
	if c.Deleted {
		return store.Exec(ctx, tx, `UPDATE person SET disabled = TRUE, admin = FALSE, password = '' WHERE id = $1`, c.Later["id"])
	}
	if c.Restored == nil || c.Later.Text("email") == "" {
		return nil
	}
	const free = `UPDATE person SET email = '', sealed_email = '', confirmed = FALSE WHERE email = $2 AND id <> $1`
	return store.Exec(ctx, tx, free, c.Later["id"], c.Later["email"])
}
