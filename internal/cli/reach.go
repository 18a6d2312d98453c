package cli

import (
	"context"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/incident/exposure"
)

const credentialForms = "CREDENTIAL is a device id, an API key, an MQTT user name, a member's e-mail address or a\n" +
	"certificate's serial number. If that is ambiguous, write device:TYPE:ID or user:NAME."

// connectForInvestigation connects for questions about one organisation, or about all of them: then r.org is empty.
func (e *env) connectForInvestigation(ctx context.Context, allOrgs bool) (*remote, error) {
	r, err := e.remote()
	if err != nil {
		return nil, err
	}
	r.http.Timeout = 10 * time.Minute // the server may read months of records
	if allOrgs {
		r.org = ""
		return r, nil
	}
	r.org, err = e.orgID(ctx, r)
	return r, err
}

// A pastTime is a flag for a time, a date, or how long ago something was.
type pastTime struct{ time.Time }

func (t *pastTime) Type() string { return "time" }

func (t *pastTime) String() string {
	if t.IsZero() {
		return ""
	}
	return t.Format(time.RFC3339Nano)
}

func (t *pastTime) Set(text string) (err error) {
	t.Time, err = parseTime(text, time.Now())
	return err
}

func explainReach(e *env) *cobra.Command {
	var since, until pastTime
	var allOrgs, full bool
	c := newCommand("reach CREDENTIAL", "Show what a credential could do and what it did", args(1, 1))
	c.Long = "Show what a credential could do and what it did, and the same for those made with it.\n\n" + credentialForms
	c.Example = `  keepmq explain reach gateway-7 --since "2026-12-01 08:00"`
	f := c.Flags()
	f.Var(&since, "since", "a local time, a date, or how long ago, such as 7d (default 24h)")
	f.Var(&until, "until", "the end of the period (default now)")
	f.BoolVar(&allOrgs, "all-orgs", false, "follow a person through all organisations; for administrators")
	f.BoolVar(&full, "full", false, "do not cut long lists")
	return withRun(c, func(ctx context.Context, a []string) error {
		r, err := e.connectForInvestigation(ctx, allOrgs)
		if err != nil {
			return err
		}
		most := 20
		if full {
			most = math.MaxInt
		}
		_, err = r.api().ExplainReach(ctx, client.ExplainReachQuery{Org: r.org, Credential: a[0], Since: since.Time, Until: until.Time})
		// The server's own type lays out the tables, as it does for the console.
		return answerOf(reread[exposure.Reach](e, err)).print(e, func(x exposure.Reach) error { return e.printReach(x, most) })
	})
}

// paragraph prints a line with an empty one before it.
func (e *env) paragraph(format string, a ...any) {
	fmt.Fprintf(e.out, "\n%s\n", printable(fmt.Sprintf(format, a...)))
}

func (e *env) printReach(r exposure.Reach, most int) error {
	if err := e.done("Reach of %s from %s to %s", r.Credential, day(r.Since), day(r.Until)); err != nil {
		return err
	}
	for _, o := range r.Orgs {
		e.paragraph("In %s: %s", first(string(o.Org), "the installation"), o.Summary())
		if o.Withheld {
			if err := e.done("Only its members see the details."); err != nil {
				return err
			}
		}
		for _, gap := range o.Gaps {
			if err := e.done("Incomplete: %s", gap); err != nil {
				return err
			}
		}
		for i, x := range o.Credentials {
			if i == most {
				e.paragraph("%d more credentials; add --full.", len(o.Credentials)-most)
				break
			}
			if x.MadeBy != "" {
				e.paragraph("== %s, made by %s at %s (%s)", x.Credential, x.MadeBy, day(x.Since), x.MadeWith)
			}
			for _, t := range r.Tables(x, time.Local, most) {
				e.paragraph("%s", t.Title)
				if err := e.table([]string{strings.ToUpper(strings.Join(t.Head, "\t"))}, t.Rows); err != nil {
					return err
				}
				if t.More > 0 {
					if err := e.done("%d more; add --full.", t.More); err != nil {
						return err
					}
				}
			}
		}
	}
	return nil
}
