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
	{"storage.damaged", "A damaged file lost stored data", High,
		"Send again what matters from that period. The server's operator sees the details with keepmq doctor."},
	{"alarm.high", "Alarm", High, "Check the device, and acknowledge the alarm on the page Alarms."},
	{"queue.full", "A queue is almost full", High,
		"Connect its client or empty the queue. To keep it from blocking publishers: keepmq limit set client.queue_full=drop_oldest"},
	{"client.takeover", "Two clients use one name", High,
		"Give each its own client identifier. If you know of one only, somebody has its credential: replace that."},
	{"certificate.cloned", "A device's key was copied", High,
		"Both are locked out. Find out which is yours, enrol it anew, and then delete its lock."},
	{"policy.violation", "Refused by a lock, a network rule or a policy", High,
		"It proved who it is, and came from where or in a way that it must not. If that was right, change the rule; if not, replace its credential."},
	{"alarm.medium", "Alarm", Medium, "Check the device, and acknowledge the alarm on the page Alarms."},
	{"queue.dropped", "A full queue drops messages", Medium,
		"Connect its client, or delete the session if nobody needs it. keepmq queue list shows the current count."},
	{"queue.half", "A queue is half full", Medium,
		"Connect its client. If nobody needs the session, remove it with keepmq queue delete."},
	{"connect.refused", "Wrong credentials, many times", Medium,
		"Somebody may be guessing, or a device has an old token. If the address is none of yours, lock it out."},
	{"permission.refused", "Tries what it may not do", Medium,
		"Ask the server why it was refused, and give the permission if it should have it."},
	{"signin.network", "A person signed in from elsewhere", Medium,
		"Ask them. If it was not them, end their sessions and have them set a new password."},
	{"certificate.ending", "Certificates are not renewed", Medium,
		"These devices are out when their certificates end. See on the page Certificates why they were refused, or give them a new enrolment token."},
	{"certificate.renewal", "A device gets no new certificate", Medium,
		"It is out when the present one ends. See on the page Certificates why it was refused."},
	{"authority.list", "An authority's list of revoked certificates is missing", Medium,
		"Have whoever runs the authority make its revocation list or responder reachable: without it its devices are not let in."},
	{"webhook.gone", "A webhook was disabled", Medium,
		"Its receiver says that the address is gone. Correct the address and enable the webhook, or delete it."},
	{"webhook.failed", "A webhook does not take alerts", Medium,
		"Check the receiver, then resend the failed deliveries from the webhook's page."},
	{"alarm.low", "Alarm", Low, "Check the device, and acknowledge the alarm on the page Alarms."},
	{"history.input", "Readings could not be recorded as sent", Low, "Correct what the device sends. Its messages were still delivered."},
	{"limit.reached", "A limit was reached", Low,
		"See on the page Limits who reached it. Have them send less, or raise the limit."},
	{"connect.frequency", "Connects again and again", Low,
		"Look at the device's log: it mostly loses its network, or is refused something and gives up."},
	{"traffic.surge", "Sends far more than it used to", Low,
		"Find out whether that is meant. A lock stops it at once."},
	{"signin.device", "A person signed in with a new device", Low,
		"Ask them, if it surprises you."},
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
