package cli

import (
	"cmp"
	"context"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/iam/refusals"
)

func explainCommand(e *env) *cobra.Command {
	c := group("explain", "Why something is allowed or refused", explainMay(e), explainReaders(e), explainReach(e), explainRefusal(e), explainRefusals(e),
		explainAlarm(e))
	c.Example = "  keepmq explain may device:sensor:s1 publish iot-2/evt/status/fmt/json\n" +
		"  keepmq explain readers iot-2/type/sensor/id/s1/evt/status/fmt/json\n" +
		"  keepmq explain refusal 5f7kq2m4x9ab"
	return c
}

func explainMay(e *env) *cobra.Command {
	var q client.ExplainQuery
	c := newCommand("may WHO publish|subscribe|receive TOPIC",
		"Check a client's access to a topic and show the deciding rule", args(3, 3))
	c.Long = "WHO is device:TYPE:ID, gateway:TYPE:ID, application:KEY, user:NAME or person:ID.\nTOPIC is as the client names it; to subscribe, a filter."
	c.Flags().StringVar(&q.Client, "client", "", "the client identifier (default: one that WHO may have)")
	return e.withOrg(c, func(ctx context.Context, r *remote, a []string) error {
		q.Who, q.Action, q.Topic = a[0], a[1], a[2]
		return answerOf(r.api().Explain(ctx, r.org, q)).print(e, func(x client.Explanation) error {
			answer := "no"
			if x.Allowed {
				answer = "yes"
			}
			return e.facts("Allowed", answer, "Because", x.Reason, "Rule", x.Rule, "Topic", x.Topic)
		})
	})
}

func explainReaders(e *env) *cobra.Command {
	var q client.ListReadersQuery
	c := newCommand("readers TOPIC", "List who may receive a topic of the organisation", args(1, 1))
	c.Flags().StringVar(&q.After, "after", "", "continue after the previous page")
	return e.withOrg(c, func(ctx context.Context, r *remote, a []string) error {
		q.Topic = a[0]
		return answerOf(r.api().ListReaders(ctx, r.org, q)).print(e, func(l client.ListReader) error {
			row := func(x client.Reader) []string { return []string{x.Who, x.Client, x.Source} }
			return printPage(e, l.Items, l.Next, []string{"WHO", "CLIENT", "BY"}, row)
		})
	})
}

func explainRefusal(e *env) *cobra.Command {
	print := func(x client.Refusal) error {
		return e.facts("Refusal", x.ID, "Who", x.Who, "Client id", x.Client, "Wanted to", x.Action, "Topic", x.Topic, "Because", x.Reason,
			"How often", itoa(x.Count), "First", x.First.Format(time.RFC3339Nano), "Last", x.Last.Format(time.RFC3339Nano))
	}
	return showCommand(e, "refusal NUMBER", "Why something was refused, from the number in the refusal", op.GetRefusal, print)
}

func explainRefusals(e *env) *cobra.Command {
	c := newCommand("refusals [WHO]", "List recent refusals with their reasons, for all clients or for WHO", args(0, 1))
	c.Long = "List recent refusals with their reasons, for all clients or for WHO: device:TYPE:ID, application:KEY or user:NAME."
	return e.withOrg(c, func(ctx context.Context, r *remote, a []string) error {
		head := []string{"NUMBER", "WHO", "ACTION", "TOPIC", "COUNT", "BECAUSE"}
		found := listOf(r.api().ListRefusals(ctx, r.org, client.ListRefusalsQuery{Who: first(a...)}))
		err := found.print(e, head, func(x client.Refusal) []string {
			return []string{x.ID, x.Who, x.Action, x.Topic, itoa(x.Count), x.Reason}
		})
		if err != nil {
			return err
		}
		e.noteUnknownOrgs(ctx, r)
		return nil
	})
}

// noteUnknownOrgs tells an administrator of refused clients that are in no organisation's list.
func (e *env) noteUnknownOrgs(ctx context.Context, r *remote) {
	me, err := r.api().GetMe(ctx)
	if err != nil || !me.Admin { // for others, the next request would be a refusal on the audit record
		return
	}
	strangers, err := r.api().ListServerRefusals(ctx)
	if err != nil {
		return
	}
	for _, x := range strangers.Items {
		if strings.HasPrefix(x.Reason, refusals.NoSuchOrg) {
			e.note("%s was refused too: %s. For all such clients, run keepmq server refusals", cmp.Or(x.Client, x.Who), x.Reason)
			return
		}
	}
}

func serverRefusals(e *env) *cobra.Command {
	c := newCommand("refusals", "List failed handshakes, and refused clients of no organisation", args(0, 0))
	return e.withServer(c, func(ctx context.Context, r *remote, _ []string) error {
		return listOf(r.api().ListServerRefusals(ctx)).print(e, []string{"NUMBER", "CLIENT", "COUNT", "BECAUSE"}, func(x client.Refusal) []string {
			return []string{x.ID, cmp.Or(x.Client, x.Who), itoa(x.Count), x.Reason}
		})
	})
}
