package alert

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/iam/mailqueue"
	"github.com/keepmq/keepmq/internal/notify/chat"
)

// maxEarlier is how many earlier alarms that have already cleared a message lists. The message only counts the others.
const maxEarlier = 5

func (x situation) listedEarlier() []CurrentAlarm {
	return x.earlier[max(len(x.earlier)-maxEarlier, 0):]
}

// local writes a time in the recipient's zone.
func (x situation) local(t time.Time) string {
	return t.In(cmp.Or(x.zone, time.UTC)).Format(letterTime)
}

// labelledReading returns the notice's own reading with its unit, or the name of its state.
func (n AlarmNotice) labelledReading() string {
	if n.StateName == "" && n.Value != "" && n.Unit != "" {
		return n.reading() + " " + n.Unit
	}
	return cmp.Or(n.StateName, n.reading())
}

// reported returns the reading that has raised the alarm or, in an all-clear, the one that has cleared it.
func (p payload) reported() string {
	n := p.Data.Alarm
	if p.Type == typeResolved {
		return cmp.Or(n.shown.Clearing, n.labelledReading())
	}
	return cmp.Or(n.shown.Then, n.labelledReading())
}

// newer returns the channel's latest reading if that differs from the reported one.
func (p payload) newer() string {
	x := p.Data.Alarm.shown
	if x.Now == p.reported() || x.Silent && x.cleared.IsZero() {
		return ""
	}
	return x.Now
}

func (n AlarmNotice) condition() string {
	return cmp.Or(n.shown.Condition, n.LabelledCondition, n.Condition)
}

// raisedAt returns when the alarm was raised. For a count of alarms, it returns when the count was queued.
func (p payload) raisedAt() time.Time {
	return cmp.Or(p.Data.Alarm.shown.raised, p.Data.Alarm.Raised, p.Timestamp)
}

// alarmTitle names the rule, the device and the value, as in "Too warm on Ice cream (fridge:a), celsius 9.5". A
// delayed message has the latest value.
func (p payload) alarmTitle() string {
	n := p.Data.Alarm
	if p.isLateCount() {
		return n.Rule + ", " + n.counted()
	}
	if n.Count > 0 && p.otherUnclearedCount() > 0 {
		return fmt.Sprintf("%s, %d still in alarm, %d over", n.Rule, p.otherUnclearedCount(), n.Count)
	}
	if tally := n.shown.tally; n.Count > 0 && p.Type != typeResolved && tally != nil && tally.Standing < n.Count {
		return fmt.Sprintf("%s, %d of %s not ended", n.Rule, tally.Standing, n.counted())
	}
	if n.Count > 0 {
		return n.Rule + ", " + n.counted()
	}
	title := n.Rule + " on " + n.shown.Title(safetext.Chars(n.Device, 80))
	value := p.reported()
	if (n.shown.delayed || !n.Raised.IsZero()) && !p.isOutdated() {
		value = cmp.Or(p.newer(), value)
	}
	if value != "" {
		title += ", " + safetext.Chars(cmp.Or(n.shown.Label, n.Label, n.Channel), 40) + " " + safetext.Chars(value, 40)
	}
	if n.Reason != "" { // the reading may be as bad as before
		title += ", because " + n.Reason
	}
	return title
}

// isOutdated reports whether the alarm's state has changed again since a delayed message was queued. Only programs get outdated messages.
func (p payload) isOutdated() bool {
	x := p.Data.Alarm.shown
	if p.Type == typeResolved {
		return x.delayed && x.raisedAgain
	}
	return x.delayed && !x.cleared.IsZero()
}

// otherUnclearedCount returns, for the end of a count, how many other alarms of the rule the recipient was notified of that have not cleared.
func (p payload) otherUnclearedCount() int64 {
	if tally := p.Data.Alarm.shown.tally; tally != nil && p.Type == typeResolved {
		return tally.Others
	}
	return 0
}

// updates returns sentences that bring a message up to date: the changes since it was queued, and the news that its recipient has missed.
func (p payload) updates() (all []string) {
	n := p.Data.Alarm
	x, opens := n.shown, p.Type != typeResolved
	switch {
	case p.isLateCount():
		period := x.local(x.tally.LateFrom) + " and " + x.local(x.tally.LateTo)
		all = append(all, "Their readings arrived late. They began and ended between "+period+".")
	case opens && p.isOutdated():
		all = append(all, "This message is late: the alarm has cleared since, at "+x.local(x.cleared)+".")
	case opens && x.acknowledged:
		all = append(all, "Somebody has acknowledged it since. It has not ended yet.")
	case p.isOutdated():
		all = append(all, "This message is late: the device is in alarm again.")
	case opens && x.tally != nil && x.tally.Standing < n.Count:
		all = append(all, fmt.Sprintf("By now, %d of them have ended, and %d have not.", n.Count-x.tally.Standing, x.tally.Standing))
	case p.otherUnclearedCount() > 0:
		all = append(all, fmt.Sprintf("Other alarms of this rule have not ended: %d.", p.otherUnclearedCount()))
	}
	if len(x.earlier) == 0 {
		return all
	}
	var periods []string
	for _, e := range x.listedEarlier() {
		period := "from " + x.local(e.Raised) + " to " + x.local(e.Cleared)
		if e.reading != "" {
			period += " (" + e.reading + ")"
		}
		periods = append(periods, period)
	}
	if more := len(x.earlier) - len(periods); more > 0 {
		periods = append(periods, fmt.Sprintf("%d more times since %s", more, x.local(x.earlier[0].Raised)))
	}
	why := "While you could not be reached, it was also in alarm "
	if !slices.ContainsFunc(x.earlier, func(e CurrentAlarm) bool { return !e.Notice.isPast() }) {
		why = "Readings that arrived late show that it was also in alarm "
	}
	return append(all, why+strings.Join(periods, ", and ")+".")
}

// isEscalation reports whether the message is sent because nobody has acknowledged, and that is still so.
func (p payload) isEscalation() bool {
	n := p.Data.Alarm
	return n.Escalated && p.Type != typeResolved && !n.shown.acknowledged && (n.shown.tally == nil || n.shown.tally.Active > 0)
}

// headline returns the beginning of an e-mail's subject, the beginning of a chat message's title, and the first sentence of the e-mail.
func (p payload) headline() (subject, title, news string) {
	n := p.Data.Alarm
	switch {
	case p.isLateCount():
		return "KeepMQ alarm raised and cleared: ", "Raised and cleared: ", ""
	case p.otherUnclearedCount() > 0:
		return "KeepMQ alarm: ", "Alarm: ", ""
	case n.shown.unheard && n.isPast():
		return "KeepMQ alarm raised and cleared: ", "Raised and cleared: ", "Readings that arrived late show an alarm that has already cleared"
	case n.shown.unheard:
		return "KeepMQ alarm raised and cleared: ", "Raised and cleared: ", "While you could not be reached, an alarm was raised and has cleared"
	case p.Type == typeResolved:
		return "KeepMQ alarm cleared: ", "Cleared: ", "An alarm has cleared"
	case p.isEscalation():
		return "KeepMQ alarm not acknowledged: ", "Alarm: ", "Nobody has acknowledged this alarm yet"
	}
	return "KeepMQ alarm: ", "Alarm: ", "An alarm was raised"
}

// sampled returns the few devices that a count names.
func (n AlarmNotice) sampled() []string {
	if len(n.shown.sample) > 0 {
		return n.shown.sample
	}
	return n.Devices
}

func (n AlarmNotice) groupsHeading() string {
	if n.Count > 0 {
		return "Groups of those named"
	}
	return "Groups"
}

// alarmLetter writes the e-mail about an alarm or a count.
func (p payload) alarmLetter(orgName string) mailqueue.Content {
	n := p.Data.Alarm
	subject, _, news := p.headline()
	if n.Reason != "" {
		news += ", because " + n.Reason
	}
	c := mailqueue.Content{Subject: subject + chat.Inert(p.alarmTitle()), Text: []string{news + "."}, Button: "Open the alarm", Link: n.path(p.Data.Org)}
	if n.Count > 0 {
		c.Text, c.Button = []string{p.countNews()}, "Open the alarms"
	}
	for _, sentence := range p.updates() {
		c.Text = append(c.Text, wordsInLetter(sentence))
	}
	if n.acknowledgePath != "" {
		c.SecondButton, c.SecondLink = c.Button, c.Link
		c.Button, c.Link = "Acknowledge", n.acknowledgePath
	}
	add := func(name, value string) {
		if value != "" {
			c.Facts = append(c.Facts, mailqueue.Fact{Name: name, Value: value})
		}
	}
	add("Rule", mailqueue.Said(n.Rule))
	add("Device", wordsInLetter(n.shown.Title(n.Device)))
	add("Among them", wordsInLetter(strings.Join(n.sampled(), ", ")))
	add("Place", mailqueue.Said(n.shown.Place))
	add(n.groupsHeading(), wordsInLetter(strings.Join(n.shown.Groups, ", ")))
	add("Condition", wordsInLetter(n.condition()))
	for _, fact := range p.readingFacts() {
		add(mailqueue.Said(fact.Name), wordsInLetter(fact.Value))
	}
	add("Severity", string(SeverityOf(p.Data.Rule)))
	add("Organisation", mailqueue.Said(orgName)+" ("+string(p.Data.Org)+")")
	if p.Type == typeResolved && !n.shown.raised.IsZero() {
		add("Raised", n.shown.local(n.shown.raised))
		add("Cleared", n.shown.local(cmp.Or(n.shown.cleared, p.Timestamp)))
	} else {
		add("Time", n.shown.local(p.raisedAt()))
	}
	if p.Type != typeResolved && n.shown.commandLine {
		c.After = []string{strings.TrimSpace(acknowledgeHint) + " " + n.ID + " --org " + string(p.Data.Org)}
	}
	return c
}

func (p payload) countNews() string {
	news := "This rule has raised " + p.Data.Alarm.counted() + ", besides any that you were told of one by one."
	switch {
	case p.Type == typeResolved:
		return news + " None of these is left."
	case p.isEscalation():
		return news + " You get this because alarms among them were not acknowledged in time."
	}
	return news
}

// readingFacts returns the values of a single alarm, the latest first, and the inputs of its formula.
func (p payload) readingFacts() (all []NamedValue) {
	n := p.Data.Alarm
	x := n.shown
	switch {
	case x.excluded:
		return nil
	case n.Withheld:
		return []NamedValue{{"Reading", "requires the permission event:receive"}}
	case x.Silent && x.cleared.IsZero() && x.Now != "":
		return []NamedValue{{"Last reading", x.Now + ", at " + x.local(x.NowAt)}}
	case p.Type == typeResolved:
		all = []NamedValue{{"Reading", cmp.Or(p.newer(), p.reported())}, {"Reading when raised", x.Then}}
	case p.newer() != "":
		all = []NamedValue{{"Reading now", p.newer() + ", at " + x.local(x.NowAt)}, {"Reading when raised", p.reported()}}
	default:
		all = []NamedValue{{"Reading", p.reported()}}
	}
	for _, input := range x.Inputs {
		all = append(all, NamedValue{"Input " + input.Name, input.Value})
	}
	return all
}

// alarmChat writes an alarm or a count for a chat. What matters most comes first, since an SMS is cut short.
func (p payload) alarmChat() chat.Message {
	n := p.Data.Alarm
	x := n.shown
	_, title, _ := p.headline()
	m := chat.Message{Title: title + p.alarmTitle(), Tone: tones[SeverityOf(p.Data.Rule)], Link: n.URL, Acknowledge: n.AcknowledgeURL}
	if p.isOutdated() {
		m.Title += " (outdated)"
	}
	if p.Type == typeResolved && p.otherUnclearedCount() == 0 {
		m.Tone = chat.Good
	}
	var text []string
	switch {
	case p.isEscalation() && n.Count > 0:
		text = append(text, "Alarms among them were not acknowledged in time.")
	case p.isEscalation():
		text = append(text, "Nobody has acknowledged it yet.")
	}
	text = append(text, p.chatSummary())
	text = append(text, p.updates()...)
	add := func(name string, values ...string) {
		if value := strings.Join(values, ", "); value != "" {
			text = append(text, name+": "+value+".")
		}
	}
	add("Among them", n.sampled()...)
	add("Place", x.Place)
	add(n.groupsHeading(), x.Groups...)
	var inputs []string
	for _, input := range x.Inputs {
		inputs = append(inputs, input.Name+" "+input.Value)
	}
	add("Inputs", inputs...)
	if !x.raised.IsZero() {
		add("Raised", x.local(x.raised))
	}
	if p.Type == typeResolved && !x.cleared.IsZero() {
		add("Ended", x.local(x.cleared))
	}
	m.Text = strings.Join(text, " ")
	return m
}

// chatSummary is the alert's summary, with the labels and numbers of the dashboard, and with the latest reading.
func (p payload) chatSummary() string {
	n := p.Data.Alarm
	x := n.shown
	if n.Count > 0 {
		return n.stormNews(p.Type) + ": " + n.condition() + "."
	}
	summary := n.condition()
	switch {
	case x.excluded:
	case n.Withheld:
		summary += strings.TrimSuffix(withheldReading, ".")
	case x.Silent && x.cleared.IsZero() && x.Now != "":
		summary += "; the last reading was " + x.Now
	case x.unheard && x.Then != "" && x.Now != "":
		summary += readingPrefix + x.Then + ", and is now " + x.Now
	case p.reported() != "" && p.newer() != "":
		summary += readingPrefix + p.reported() + ", and is now " + p.newer()
	case p.reported() != "":
		summary += readingPrefix + p.reported()
	}
	switch {
	case p.Type != typeResolved:
		return summary + "."
	case n.Reason != "":
		return "Cleared because " + n.Reason + ": " + summary + "."
	}
	return endedPrefix + summary + "."
}
