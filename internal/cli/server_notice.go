package cli

import (
	"context"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/base/safetext"
)

func serverNotice(e *env) *cobra.Command {
	return group("notice", "Notices to all organisations, such as of maintenance", serverNoticeCreate(e), serverNoticeList(e), serverNoticeDelete(e))
}

func serverNoticeCreate(e *env) *cobra.Command {
	var until string
	var in client.NewServerNotice
	c := newCommand("create TEXT --expires TIME", "Show a notice in the console of all organisations", args(1, 1))
	c.Example = "  keepmq server notice create 'We upgrade at 22:00 UTC. Devices reconnect once.' --expires 12h --mail"
	c.Flags().StringVar(&until, "expires", "", "the last day, a local date and time, or a duration such as 12h; at most 90 days")
	c.Flags().BoolVar(&in.Mail, "mail", false, "also send it to the owners of all organisations")
	return e.withServer(c, func(ctx context.Context, r *remote, a []string) (err error) {
		in.Text = a[0]
		in.Until, err = parseUntil(until, time.Now())
		if err != nil {
			return usage(c, "--expires must be a date such as 2027-06-30, a time such as '2027-06-30 12:00', or a duration such as 12h")
		}
		return answerOf(r.api().CreateServerNotice(ctx, in)).print(e, func(n client.ServerNotice) error {
			if n.Unmailed > 0 {
				e.note("owners who get no e-mail, because they have no confirmed address: %d", n.Unmailed)
			}
			return e.facts("Notice", n.ID, "Shown until", day(n.Until), "E-mails queued", strconv.FormatInt(n.Mailed, 10))
		})
	})
}

func serverNoticeList(e *env) *cobra.Command {
	c := newCommand("list", "List the current notices", args(0, 0))
	return e.withServer(c, func(ctx context.Context, r *remote, _ []string) error {
		return listOf(r.api().ListServerNotices(ctx)).print(e, []string{"ID", "UNTIL", "TEXT"}, func(n client.ServerNotice) []string {
			return []string{n.ID, day(n.Until), safetext.JoinLines(n.Text)}
		})
	})
}

func serverNoticeDelete(e *env) *cobra.Command {
	c := newCommand("delete ID", "End a notice early", args(1, 1))
	return e.withServer(c, func(ctx context.Context, r *remote, a []string) error {
		if err := r.api().DeleteServerNotice(ctx, a[0]); err != nil {
			return err
		}
		return e.done("Deleted notice %s.", a[0])
	})
}
