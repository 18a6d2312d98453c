package automation

import (
	"context"
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/csvsheet"
	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/mail"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/mailqueue"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/notify/alert"
	"github.com/keepmq/keepmq/internal/notify/chat"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/telemetry/dashboard"
)

const (
	mailsAtOnce   = 100 // of one transaction
	reportTimeout = 2 * time.Minute
)

// recipientNames returns the contacts that get a report, or "" for its owner.
func (x *record) recipientNames() []string {
	if len(x.To) == 0 {
		return []string{""}
	}
	return x.To
}

func (s *Service) recipient(ctx context.Context, x *record, name string) (*alert.Recipient, error) {
	if len(x.To) == 0 {
		return s.cfg.Alerts.MemberRecipient(ctx, x.org, x.owner.Principal.ID)
	}
	return s.cfg.Alerts.ReportRecipient(ctx, x.org, name)
}

// prepareReport queues the e-mails for the next recipients. Package alert sends and retries them, and calls writeReport.
func (s *Service) prepareReport(ctx context.Context, st *step) error {
	x := st.automation
	if err := s.checkRunnable(ctx, x); err != nil {
		return err
	}
	names := x.recipientNames()
	var recipients []*alert.Recipient
	for end := min(st.Targets+mailsAtOnce, len(names)); st.Targets < end; st.Targets++ {
		to, err := s.recipient(ctx, x, names[st.Targets])
		switch {
		case isRefusal(err):
			st.add(statusFailed, 1)
			st.Note = "the contact " + safetext.Quote(names[st.Targets]) + " was deleted or renamed"
		case err != nil:
			return err
		default:
			recipients = append(recipients, to)
		}
	}
	st.Mails += len(recipients)
	st.size = len(recipients) * s.batch / mailsAtOnce
	st.store = func(tx *store.Tx, r *run) error {
		for _, to := range recipients {
			if err := s.cfg.Alerts.QueueReport(ctx, tx, r.id, to); err != nil {
				return err
			}
		}
		return nil
	}
	if st.Targets >= len(names) {
		st.leaveQueue(s.now())
	}
	return nil
}

// writeReport is alert.Service.WriteReport. It reads only the data that both the owner and the recipient may see now.
func (s *Service) writeReport(ctx context.Context, id string, to *alert.Recipient) (none mailqueue.Content, _ []mail.File, _ error) {
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	x, due, err := s.reportOf(ctx, to.Org, id)
	if err != nil {
		return none, nil, err
	}
	reader := x.owner.Actor()
	// Excludes decides which alarms the recipient gets, so the ceiling does not limit the owner's right to read alarms.
	reader.Ceiling = new(append(to.ReadingRights(), rbac.Rights{Set: rbac.Of(rbac.AlertRead)}))
	report, err := s.cfg.Dashboards.Report(ctx, reader, x.org, dashboard.ReportRequest{
		Dashboard:    x.Dashboard,
		Unit:         x.period(),
		Days:         x.daysCovered(due.Weekday()),
		Before:       due,
		Where:        to.Where,
		DecimalComma: x.Decimal == "comma",
		HidesAlarms:  func(device *devices.Facts) bool { return to.Excludes(device) != "" },
	})
	switch {
	case errs.CodeOf(err) == errs.Denied:
		return none, nil, errs.E(errs.Denied, "the recipient, or whoever set the contact's address, may not see readings")
	case errs.CodeOf(err) == errs.NotFound:
		return none, nil, errs.E(errs.Denied, "the dashboard is not shared with the recipient's groups, or was deleted")
	case err != nil:
		return none, nil, err
	}
	content, files := reportLetter(report, x.period())
	if to.ID == "" {
		content.Button, content.Link = "Change or stop this report", "/automations/"+x.id+"?org="+string(x.org)
	}
	return content, files, nil
}

// reportOf returns the automation of a run whose e-mails may still be sent, and the run's due time in the automation's zone.
func (s *Service) reportOf(ctx context.Context, org auth.OrgID, id string) (x *record, due time.Time, _ error) {
	runs, err := readRuns(ctx, s.cfg.DB, `org = $1 AND id = $2`, org, id)
	switch {
	case err != nil:
		return nil, due, err
	case len(runs) == 0:
		return nil, due, errs.E(errs.Conflict, reasonDeleted)
	case runs[0].Withdrawn != "":
		return nil, due, errs.E(errs.Conflict, "%s", runs[0].Withdrawn)
	case !runs[0].Due.After(s.cfg.Restored(org)):
		return nil, due, errs.E(errs.Conflict, reasonRestored)
	}
	x, err = readRecord(ctx, s.cfg.DB, org, runs[0].automation)
	if err != nil {
		return nil, due, err
	}
	if _, err := s.ownerRights(ctx, x); err != nil {
		return nil, due, err
	}
	zone, err := x.Location()
	if err != nil {
		return nil, due, err
	}
	return x, runs[0].Due.In(zone), nil
}

var notInFileName = regexp.MustCompile(`[^\pL\pN]+`)

// periodNames returns the names of a report's period, for its text and for its files.
func periodNames(p dashboard.Period, unit string) (words, stamp string) {
	const date = "2 January 2006"
	first, last := p.From, p.To.Add(-time.Second)
	switch {
	case unit == dashboard.Week:
		return "the week from " + first.Format(date), first.Format(time.DateOnly)
	case unit == dashboard.Month:
		return first.Format("January 2006"), first.Format("2006-01")
	case first.Day() != last.Day():
		return first.Format(date) + " to " + last.Format(date), first.Format(time.DateOnly) + " to " + last.Format(time.DateOnly)
	}
	return first.Format(date), first.Format(time.DateOnly)
}

func reportLetter(report dashboard.Report, unit string) (c mailqueue.Content, files []mail.File) {
	period, stamp := periodNames(report.Period, unit)
	zone := report.Period.From.Location()
	c.Subject = "KeepMQ report: " + chat.Inert(report.Name) + ", " + period
	c.Text = []string{fmt.Sprintf("These are the figures of %s for %s, in the time zone %s.", mailqueue.Said(report.Name), period, zone)}
	c.Text = append(c.Text, "The devices that stand out come first. The attached files have the details.")
	attach := func(name string, data []byte) {
		if data != nil {
			files = append(files, mail.File{Name: notInFileName.ReplaceAllString(name, "-") + ".csv", Type: csvsheet.ContentType, Data: data})
		}
	}
	fileName := func(i int) string { return fmt.Sprintf("%d %.60s %s", i+1, report.Parts[i].Title, stamp) }
	for i, part := range report.Parts {
		addPart(&c, part)
		attach(fileName(i), part.CSV)
	}
	for i, part := range report.Parts {
		attach(fileName(i)+" summary", part.Summary)
	}
	addPart(&c, report.Alarms)
	attach("Alarms "+stamp, report.Alarms.Summary)
	return c, files
}

func addPart(c *mailqueue.Content, part dashboard.ReportPart) {
	for _, figure := range part.Figures {
		c.Facts = append(c.Facts, mailqueue.Fact{Name: mailqueue.Said(part.Title + ", " + figure.Name), Value: inLetter(figure.Value)})
	}
	for _, note := range part.Notes {
		c.After = append(c.After, mailqueue.Said(part.Title)+": "+inLetter(note)+".")
	}
}

var plainNumber = regexp.MustCompile(`^(-?[\d,]+\.\d+|\d\d:\d\d)[,;]?$`)

// inLetter is mailqueue.Said for a whole sentence. It leaves numbers and times of day as they are, since people copy them.
func inLetter(text string) string {
	words := strings.Fields(text)
	for i, word := range words {
		if !plainNumber.MatchString(word) {
			words[i] = mailqueue.Said(word)
		}
	}
	return strings.Join(words, " ")
}
