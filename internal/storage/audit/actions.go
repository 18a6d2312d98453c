package audit

import (
	"maps"
	"slices"
	"strings"
	"sync"
)

// Every action is in one of the two lists below, which a test of the architecture ensures.

// opening lists the actions that give their actor something that outlasts the credential that they
// used: first the ways in, then the ways to get data out. The key is the kind of their target.
var opening = map[string]string{
	"device":             "device.create device.rotate enrolment.create certificate.issue",
	"application":        "application.create application.rotate",
	"user":               "user.create user.rotate",
	"person":             "signin.code administrator.add",
	"second-factor":      "factor.create recovery.create",
	"invitation":         "invitation.create",
	"batch":              "batch.create",
	"authority":          "authority.create authority.prove authority.vouch",
	"issuer":             "issuer.create issuer.update",
	"sign-in-app":        "sign-in-app.create sign-in-app.update",
	"sign-in-provider":   "sign-in-provider.create sign-in-provider.update",
	"monitor":            "monitor.create",
	"support-access":     "support.grant",
	"tunnel":             "tunnel.request tunnel.approve",
	"server-certificate": "server-certificate.upload server-certificate.complete",
	"signing-key":        "artifact_root.rotate ca.install ca.export",
	"node":               "ca.invite ca.pair cluster.invite cluster.join cluster.replace",

	"bridge":             "bridge.create bridge.enable",
	"webhook":            "webhook.create webhook.update webhook.rotate",
	"alert-emails":       "alert.emails",
	"route":              "route.create route.update route.resume",
	"action":             "action.create action.update",
	"connector":          "connector.create connector.update",
	"connector-service":  "service.create service.update",
	"request":            "request.create",
	"download-token":     "artifact_token.create",
	"dashboard-link":     "dashboard_link.create",
	"artifact":           "artifact.push",
	"rollout":            "rollout.running",
	"edge-configuration": "edge.configure",
	"edge-fleet":         "edge.fleet.apply",
	"export":             "org.export person.export",
	"backup-place":       "backup.place",
	"backup-key":         "backup.key",
	"key-service":        "encryption.protect",
}

// closed lists the actions that open nothing. They may still do harm, and may widen what an existing
// credential may do. Reach lists them as changes, and containment does not revert them.
const closed = `
	account.disown action.delete administrator.remove alarm.acknowledge alarm.clear alarm.create alarm.delete alarm.reopen alarm.update
	alert.acknowledged alert.choose alert.open alert.raise alert.resolved
	application.delete application.disable application.enable application.expiry application.restore application.retire
	application.revoke application.rights artifact.delete artifact.quarantine artifact.release artifact.retain artifact_key.create
	artifact_root.delete artifact_token.delete artifact_upload.create artifact_upload.delete audit.prune audit.redact audit.retention
	authority.delete authority.update backup.create backup.drill backup.drop backup.forget backup.retention backup.revoke backup.shred
	batch.end bridge.delete bridge.disable bundle.create bundle.delete bundle.update
	ca.create ca.forget ca.join ca.move ca.remove-key ca.request ca.retire ca.revoke ca.rotate ca.unpair
	certificate.acme certificate.cloned certificate.readmit certificate.revoke certificate.sign client.disconnect
	cluster.address cluster.allow cluster.balance cluster.init cluster.recover cluster.remove command.cancel command.send
	connector.delete dashboard.create dashboard.delete dashboard.update dashboard_link.revoke
	device.attach device.delete device.describe device.detach device.disable device.dormant device.enable device.erase device.error
	device.error.clear device.expiry device.location device.log device.log.clear device.log.delete device.manage device.provision
	device.register device.registers device.restore device.retire device.revoke device.state.reset device.unmanage
	devices.cancel devices.change
	edge.apply edge.discover edge.fleet.adopt edge.fleet.back edge.fleet.delete edge.fleet.halt edge.fleet.pause edge.fleet.phase
	edge.fleet.resume edge.rollback edge.variables encryption.rotate encryption.rotate-org enrolment.use
	event_type.create event_type.delete event_type.update factor.confirm factor.delete
	group.create group.delete group.describe group.devices history.delete history.import history.update
	incident.close incident.note incident.open incident.set incident.step incident.undo incident.update
	installation.create installation.reissue interfaces.activate interfaces.deactivate invitation.delete issuer.delete issuer.keys
	kind.limits lock.create lock.delete logical.create logical.delete logical.update mail.test member.join member.remove member.update
	monitor.delete network.update
	org.any-client-id org.brand org.create org.delete org.disable org.enable org.home org.latest org.limits org.import-secrets org.reset org.restart
	org.restore org.rules org.second_factor org.update password.link password.reset password.set
	person.confirm_address person.create person.delete person.disable person.enable person.rescue person.update
	physical.create physical.delete physical.update policy.update queue.clear queue.delete recovery.update
	refuse.attempts refuse.certificate refuse.clone refuse.credential refuse.disabled refuse.enrolment refuse.limit refuse.malformed
	refuse.network refuse.organisation refuse.permission refuse.policy refuse.publish refuse.receive refuse.renewal refuse.rights
	refuse.rule refuse.session refuse.unchecked request.cancel request.delete request.result request.timeout
	retained.delete retained.delete-interrupted retained.set role.create role.delete role.update
	rollout.auto_confirm rollout.cancelled rollout.confirm rollout.done rollout.halted rollout.paused rollout.result
	rollout.rolled_back rollout.rolling_back route.delete route.discard route.pause route.retry rule.create rule.delete rule.update
	schema.create schema.delete schema.update server-certificate.delete server-certificate.request server-name.give server-name.take
	server.default-org service.delete service.disable service.enable
	session.revoke session.revoke_others session.verify sign-in-app.delete sign-in-provider.delete
	signin signin.ask_code signin.new_device signin.refuse signin.refused signout
	state.delete state.group-defaults state.set state.type-defaults storage.damage support.ask support.end
	team.create team.delete team.members team.update thing.create thing.delete thing.update thing_type.create thing_type.delete
	token.revoke trace.end trace.read trace.start tunnel.end tunnel.open tunnel.policy tunnel.revoke
	type.certificates type.channels type.commands type.create type.delete type.describe type.interfaces type.limits type.mapping
	type.schema
	user.certificate-optional user.certificate-required user.clients user.delete user.disable user.enable user.expiry user.provision
	user.restore user.retire user.revoke user.role user.rules user.upgrade webhook.delete webhook.resend webhook.test
`

// kinds has each action with the kind that it opens, or with "".
var kinds = sync.OnceValue(func() map[string]string {
	all := map[string]string{}
	for action := range strings.FieldsSeq(closed) {
		all[action] = ""
	}
	for kind, actions := range opening {
		for action := range strings.FieldsSeq(actions) {
			all[action] = kind
		}
	}
	return all
})

// Opens returns the kind of way in or out that an action opens, such as "webhook", or "" for none.
// declared is false for an action that this program does not know.
func Opens(action string) (kind string, declared bool) {
	kind, declared = kinds()[action]
	return kind, declared
}

// Actions returns all declared actions, sorted.
func Actions() []string { return slices.Sorted(maps.Keys(kinds())) }
