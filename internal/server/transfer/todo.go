package transfer

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/safetext"
)

// reminders say what is left to a person, for each part that has lines. The number of those replaces %d.
var reminders = []struct {
	part, text string
	when       func(object) bool
}{
	{part: "members", text: "Invite the people of members.jsonl (%d), and add them to their teams: keepmq member invite"},
	{part: "members", when: func(member object) bool { return !member.has("email") && !member.has("unconfirmed_email") },
		text: "Find the addresses of the members who have none in that file (%d): audit.jsonl has those that were invited, under invitation.create."},
	{part: "invitations", text: "Send the invitations of invitations.jsonl (%d) again: keepmq member invite"},
	{part: "device-certificates", text: "Enrol the devices that had certificates of the old server (%d certificates): keepmq device enrol"},
	{part: "enrolments", text: "Make the enrolment tokens for batches (%d) again: keepmq enrolment create"},
	{part: "api-keys", text: "Give the applications the new tokens of their API keys (%d)."},
	{part: secretsLeftOut, text: "Give the clients of secrets-left-out.jsonl (%d) their new secrets: the old ones could not move."},
	{part: "edge-fleets", when: func(fleet object) bool { return fleetOrigin(fleet).text("state") != "running" },
		text: "Look at the edge fleets that are paused or halted (%d): keepmq edge fleet list"},
	{part: "rollouts", text: "Start those of rollouts.jsonl (%d) again that had not finished: keepmq rollout"},
	{part: "authorities", text: "Upload the revocation lists of your own CAs (%d), then prove that they are yours: keepmq authority"},
	{part: "issuers", text: "Enable the token issuers (%d) once the tokens that you had revoked have expired: keepmq issuer"},
	{part: "sign-in-providers", text: "Add the sign-in providers of sign-in-providers.jsonl (%d) with their secrets: keepmq sign-in-provider"},
	{part: "server-certificates", text: "Add the server certificates (%d) again: keepmq server-certificate"},
	{part: "routes", when: func(route object) bool { return !route.is("managed") }, // those are Watson's
		text: "Create the routes of routes.jsonl (%d) with their passwords: keepmq route create"},
	{part: "bridges", text: "Create the bridges of bridges.jsonl (%d) with their passwords: keepmq bridge create"},
	{part: "webhooks", when: hasWholeURL, text: "Give the receivers of the webhooks (%d) their new secrets, and enable them: keepmq webhook"},
	{part: "webhooks", when: func(webhook object) bool { return !hasWholeURL(webhook) },
		text: "Create the webhooks of webhooks.jsonl (%d) whose addresses are secret: keepmq webhook create"},
	{part: "webhooks", when: having("withheld"), text: "Check the webhooks from which details were withheld (%d): one that you make or enable gets them all."},
	{part: "watson-services", text: "Create Watson's services of watson-services.jsonl (%d) with their credentials: POST /api/v0002/s2s/services"},
	{part: "watson-connectors", text: "Create Watson's connectors of watson-connectors.jsonl (%d): POST /api/v0002/historianconnectors"},
	{part: "watson-actions", text: "Create Watson's actions of watson-actions.jsonl (%d) with their requests: POST /api/v0002/actions"},
	{part: "watson-event-cache", text: "Turn on Watson's cache of last events as in watson-event-cache.jsonl (%d): PUT /api/v0002/config/lec"},
	{part: "watson-types", text: "Set the types' metadata and device information of watson-types.jsonl (%d) with Watson's API."},
	{part: "watson-groups", text: "Set the groups' names and tags of watson-groups.jsonl (%d) with Watson's API."},
	{part: "watson-devices", text: "Set the devices' extensions and alerts of watson-devices.jsonl (%d) with Watson's API."},
	{part: "alert-emails", text: "Set the addresses of alert-emails.jsonl (%d list): keepmq alert"},
	{part: "artifacts", text: "Sign the artifacts (%d), and give devices the new root: keepmq artifact root create"},
	{part: "artifacts", when: func(artifact object) bool { return artifact.text("state") != available },
		text: "Quarantined artifacts (%d) were not exported."},
	{part: "artifact-tokens", text: "Make the download tokens (%d) again: keepmq artifact token"},
	{part: "dashboard-links", text: "Make the links of dashboards (%d) again: keepmq dashboard link"},
}

// wasStopped reports whether a line describes something that did not work on the old server.
func wasStopped(line object) bool {
	state := cmp.Or(line.text("state"), line.child("status").text("state"))
	return line.is("disabled") || line.is(shutOutField) || line.text("enabled") == "false" ||
		state == "paused" || state == "halted" || line.expired(time.Now())
}

// toDo returns what an import of a leaves to a person.
func (a *Archive) toDo(withSecrets bool) (all []string) {
	for _, r := range reminders {
		if r.part == "api-keys" && withSecrets || r.part == secretsLeftOut && !withSecrets {
			continue
		}
		count, stopped := 0, 0
		_ = a.each(r.part, func(line object) error { // Open has read it
			if r.when != nil && !r.when(line) {
				return nil
			}
			count++
			if wasStopped(line) {
				stopped++
			}
			return nil
		})
		if count > 0 {
			all = append(all, fmt.Sprintf(r.text, count))
		}
		if stopped > 0 && r.part != "edge-fleets" {
			all[len(all)-1] += fmt.Sprintf(" (not the %d that had been stopped or had expired)", stopped)
		}
	}
	if a.isEarly() {
		all = append(all, "Look on the old server for what its release did not export: Watson's connectors, services, actions and event cache, "+
			"what only Watson's API shows of types, groups and devices, and edge variables of devices without an agent.")
	}
	if a.aggregates > 0 {
		all = append(all, fmt.Sprintf("Keep the export: the aggregates of older readings (%d) are only in %s.", a.aggregates, aggregatesFile))
	}
	if unknown := a.unknownFiles(); len(unknown) > 0 {
		all = append(all, "Only a newer KeepMQ knows these files: "+safetext.Line(strings.Join(unknown, ", "), 300))
	}
	return all
}
