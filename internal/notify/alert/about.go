package alert

// An About is what people are told about the alerts of a rule.
type About struct {
	Rule     string
	Words    string // what was noticed
	Severity Severity
	Advice   string // what to do
}

// rules is every rule, those that matter most first.
var rules = []About{
	{"incident.update", "News of an incident", High, "Follow its status page. If it names a credential, the Incidents page shows what that reached here."},
	{"storage.damaged", "A damaged file lost stored data", High,
		"Resend any important data from that period. The server's operator sees the details with keepmq doctor."},
	{"storage.rollback", "The server has gone back in time", High,
		"Repeat your latest revocations, locks and erasures. The server's administrator finds the other steps in the guide on snapshots."},
	{"cluster.damaged", "The replicas of a cluster differ", High,
		"The server's administrator sees the details with keepmq cluster status, and in the audit log. Check that node's disk and memory."},
	{"cluster.standby", "The standby region is behind", High,
		"The server's administrator sees the details with keepmq cluster status. Check the standby's nodes, and the link to them."},
	{"cluster.promoted", "A standby region has taken over, and recent changes may be missing", High,
		"Repeat your latest revocations, locks and erasures. Then resume halted rollouts and fleets, and check cancelled commands and quarantined artifacts."},
	{"cluster.unaligned", "Events may be skipped after a standby region took over", High,
		"Check your partitions, history and device states, and send missing events again. The server's log has the cause."},
	{"backup.overdue", "A backup or a drill is overdue", High, "The server's administrator sees the details with keepmq backup list."},
	{"encryption.locked", "The master key cannot be unlocked", High, "Do not restart the server. Its administrator sees the cause with keepmq key status."},
	{"backup.damaged", "Stored backups are damaged", High, "The server's administrator sees the details with keepmq backup verify. Check the disk that holds them."},
	{"artifact.damaged", "A stored artifact is damaged", High, "Push the same file again with keepmq artifact push."},
	{"artifact.root_lost", "Devices trust a newer signing root than the server's", High,
		"Run keepmq artifact root renew with the newest root key. If you replaced that key after the restored backup, name the new key and then the earlier one."},
	{"artifact.root_expiring", "The signing root of artifacts expires", High, "Run keepmq artifact root renew with the root key."},
	{"rollout.stopped", "A rollout stopped", High, "keepmq rollout show shows which devices failed, and why."},
	{"alarm.high", "Alarm", High, "Check the device, and acknowledge the alarm on the Alarms page."},
	{"queue.full", "A queue is almost full", High,
		"Connect its client, or delete the session if nobody needs it. With client.queue_full=drop_oldest, a full queue blocks no publishers."},
	{"bridge.down", "A bridge is down", High,
		"keepmq bridge show says why. Messages wait until its queue is full. The alert is resolved when the bridge is connected again."},
	{"route.dropped", "A route drops messages", High,
		"keepmq route show counts them and says why. Repair the destination, and send with QoS 1."},
	{"route.rewound", "A route's destination has gone back in time", High,
		"Look for a failover or a restore there. What is gone may still be on the old primary, or in the history."},
	{"route.full", "A route's backlog is almost full", High,
		"keepmq route list shows its last error. Repair the destination, or raise the limits org.queue and org.queue_bytes."},
	{"route.denied", "A route has lost its rights", High,
		"Its messages wait. Give its owner the rights again, or take it over with keepmq route set."},
	{"client.takeover", "Two clients share a client id", High,
		"Give each its own client identifier. If you run only one, its credential has leaked: replace it."},
	{"certificate.cloned", "A device's key was copied", High,
		"Both are locked out. Find out which is yours, enrol it again, and then delete its lock."},
	{"certificate.superseded", "A device's key may have been copied", High,
		"If the refused computer is your device, a copy has taken its place. Use keepmq cert revoke --device, and enrol your device again."},
	{"policy.violation", "Refused by a lock, a network rule or a policy", High,
		"The client authenticated, but a rule forbids the connection. If it should connect, change the rule; otherwise replace its credential."},
	{"alert.unsent", "Notifications are held back", High,
		"Look at the Alerts and Alarms pages. Give rules that come and go a delay or a hysteresis."},
	{"history.full", "The history is full", High,
		"New readings are left out. Raise the limit org.history_bytes, shorten the retention, or delete channels."},
	{"edge.consent", "Remote access needs your consent", High, "Approve or deny it on the Remote access page. The request expires after an hour."},
	{"alarm.medium", "Alarm", Medium, "Check the device, and acknowledge the alarm on the Alarms page."},
	{"backup.undeleted", "Backups cannot be deleted", Medium, "The server's administrator sees the cause with keepmq backup list."},
	{"edge.gap", "An edge device lost readings", Medium, "Give its agent a larger --spool, free its disk, or read less often."},
	{"edge.halted", "An edge fleet halted", High, "keepmq edge fleet status shows which devices failed, and why. Then apply a correction, resume, or go back."},
	{"edge.invalid", "A device cannot get its fleet's configuration", Medium, "It keeps what it runs. Set its variables with keepmq edge variables set."},
	{"edge.rollback", "An edge configuration was rolled back", Medium, "The device runs its previous version. Correct the configuration and send it again."},
	{"edge.sensor", "A sensor cannot be read", Medium, "The other sensors are still being read. keepmq edge status lists all problems of the device."},
	{"limit.near", "A limit is nearly reached", Medium,
		"See what is used with keepmq limit list, and raise the limit with keepmq limit set before it is reached."},
	{"history.filling", "The history is nearly full", Medium,
		"Raise the limit org.history_bytes, shorten the retention, or delete channels, before new readings are left out."},
	{"queue.dropped", "A queue has dropped messages", Medium,
		"Connect its client, or delete the session if nobody needs it. keepmq queue list shows the current count."},
	{"route.failing", "A route cannot deliver", Medium, "Its messages wait on disk. keepmq route list shows its last error."},
	{"route.backlog", "A route's backlog is half full", Medium, "keepmq route list shows its last error. Repair the destination, or resume the route."},
	{"route.rejected", "A route's messages were rejected", Medium, "keepmq route failed shows why. Fix the cause, and run keepmq route retry."},
	{"queue.half", "A queue is half full", Medium,
		"Connect its client. If nobody needs the session, remove it with keepmq queue delete."},
	{"connect.refused", "Repeated authentication failures", Medium,
		"Somebody may be guessing, or a device has an old token. If the address is not yours, lock it out."},
	{"permission.refused", "Repeated permission errors", Medium,
		"keepmq explain refusals shows why. Grant the permission if the client needs it."},
	{"signin.network", "A person signed in from elsewhere", Medium,
		"Ask them. If it was not them, end their sessions and have them set a new password."},
	{"bridge.retained", "A bridge has not brought all retained messages", Medium,
		"Keep the other broker running. keepmq bridge sync tries again, and lists what is missing and why."},
	{"certificate.shared", "A certificate may have been cloned", Medium,
		"If one connection is not yours, use keepmq cert revoke. If an MQTT user needs several, assign it their ids: keepmq user set --client"},
	{"certificate.ending", "Certificates are not renewed", Medium,
		"If they are only switched off, they can renew later, as far as keepmq cert recovery allows. Otherwise check the Certificates page."},
	{"certificate.lockout", "Devices will soon be locked out", High,
		"Switch them on in time, or see keepmq cert recovery. Afterwards they need new enrolment tokens. keepmq cert list --late names them."},
	{"certificate.renewal", "A certificate renewal was refused", Medium,
		"The device cannot connect once its certificate expires. The Certificates page shows the reason."},
	{"authority.list", "A CA's revocation list is unavailable", Medium,
		"Make the revocation list or OCSP responder reachable. Without it, the CA's devices cannot connect."},
	{"issuer.keys", "An identity provider's keys cannot be refreshed", Medium,
		"keepmq issuer show says why. Until it is fixed, tokens with new keys are refused and withdrawn keys still work."},
	{"webhook.gone", "A webhook was disabled", Medium,
		"Its receiver says that the address is gone. Correct the address and enable the webhook, or delete it."},
	{"webhook.failed", "A webhook rejects alerts", Medium,
		"Check the receiver, then resend the failed deliveries from the webhook's page."},
	{"incident.reminder", "An incident is waiting for an update", Low, "Its lead should send an update or close it on the Incidents page."},
	{"alarm.low", "Alarm", Low, "Check the device, and acknowledge the alarm on the Alarms page."},
	{"device.unmapped", "Messages could not be given to a device", Low,
		"Register the device, or change the type's mapping with keepmq type set. The messages were still delivered."},
	{"history.gap", "The history may have a gap", Low,
		"Import the readings of that period if the devices still have them. Send with QoS 1 to lose none in a crash."},
	{"route.gap", "A route may have missed messages", Low,
		"Check that period at the destination. Send with QoS 1 to lose none in a crash."},
	{"history.input", "Readings could not be recorded as sent", Low,
		"Correct what the device sends, state what it means with keepmq type channel, or choose the recorded topics with " +
			"keepmq history set --topic. Its messages were still delivered."},
	{"limit.reached", "A limit was reached", Low,
		"The Limits page shows who reached it. Reduce their traffic, or raise the limit."},
	{"connect.frequency", "A client keeps reconnecting", Low,
		"Check the device's log. The usual causes are an unstable network or a forbidden topic."},
	{"traffic.surge", "Traffic surge", Low,
		"Check whether this is intended. A lock stops it at once."},
	{"signin.device", "A person signed in with a new device", Low,
		"If this is unexpected, ask them."},
}

// Rules returns what there is to notice, what matters most first.
func Rules() []About { return append([]About(nil), rules...) }

// AboutRule returns what people are told about a rule. One that is not known matters
// somewhat.
func AboutRule(rule string) About {
	for _, r := range rules {
		if r.Rule == rule {
			return r
		}
	}
	return About{Rule: rule, Words: rule, Severity: Medium}
}

// About returns what people are told about a.
func (a Alert) About() About { return AboutRule(a.Rule) }
