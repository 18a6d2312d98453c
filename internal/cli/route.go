package cli

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/base/textfile"
)

const routePasswordVariable = "KEEPMQ_ROUTE_PASSWORD" //nolint:gosec // it is only the name

func routeCommand(e *env) *cobra.Command {
	return group("route", "Routes into Kafka, databases and other topics",
		routeCreate(e), routeList(e), routeUpdate(e), routeTest(e), routeFailed(e), routeRetry(e), routeDiscard(e), routeSkip(e), routeAccept(e),
		showCommand(e, "show NAME", "Show a route, and what became of its messages", op.GetRoute, e.printRoute),
		routeControl(e, "disable", "paused", "Stop delivering; messages wait in the backlog", op.PauseRoute),
		routeControl(e, "enable", "resumed", "Go on delivering", op.ResumeRoute),
		routeDelete(e))
}

// routeFlags binds the flags that describe a route to in.
func routeFlags(c *cobra.Command, in *client.RouteChange) {
	f := c.Flags()
	f.StringVar(&in.From, "from", "", "a topic filter, or kafka://HOST:PORT/TOPIC")
	f.StringVar(&in.To, "to", "", "a URL, or topic:TOPIC with {device}, {type} or {topic}")
	f.StringVar(&in.Where, "where", "", "deliver only messages that meet this condition (JSONata)")
	f.StringVar(&in.Transform, "transform", "", "deliver what this expression makes of the payload (JSONata)")
	f.StringVar(&in.Username, "username", "", "the user name at the other system; for S3, the access key's id")
	f.StringVar(&in.Table, "table", "", "PostgreSQL's table, or InfluxDB's measurement")
	f.StringVar(&in.Layout, "layout", "", "raw for a row per message, or readings for a row per reading")
	f.StringVar(&in.Sasl, "sasl", "", "for Kafka: plain, scram-sha-256, scram-sha-512 or oauthbearer")
	f.StringVar(&in.Region, "region", "", "for S3: the bucket's region")
	f.StringVar(&in.TokenURL, "token-url", "", "for oauthbearer: where the user name and the password get tokens")
	f.StringVar(&in.Scope, "scope", "", "for --token-url: the scopes to ask for")
	f.StringVar(&in.Extensions, "extensions", "", "for oauthbearer: SASL extensions, as NAME=VALUE,NAME=VALUE")
	f.StringVar(&in.Delivery, "delivery", "", "to Kafka: exactly-once (default), or at-least-once without transactions")
	f.StringVar(&in.Fields, "fields", "", "for InfluxDB: typed (default) writes texts to CHANNEL_text, shared to CHANNEL")
	f.Int64Var(&in.BatchSize, "batch-size", 0, "for HTTPS: the most messages in a request (default 500)")
	f.StringSliceVar(&in.Groups, "group", nil, "carry only the messages of the devices in this resource group; repeatable")
	f.Bool("limited", false, "--limited=false: carry the messages of all devices")
	f.String("client-cert", "", "for Kafka: PEM file with a client certificate")
	f.String("client-key", "", "PEM file with the private key of --client-cert")
	c.Flags().String("authority", "", "PEM file with the CA of the other system's certificate (default: the system's)")
	c.Flags().Bool("password-stdin", false, "read the password, token or secret key from standard input")
}

// readRouteFiles reads the PEM files that flags name into in, and adds their fields to given.
func readRouteFiles(c *cobra.Command, in *client.RouteChange, given explicit) error {
	for _, file := range []struct {
		flag, field string
		text        *string
	}{{"authority", "ca", &in.CA}, {"client-cert", "certificate", &in.Certificate}, {"client-key", "key", &in.Key}} {
		flag := c.Flag(file.flag)
		if flag.Changed {
			given[file.field] = ""
		}
		if flag.Value.String() == "" {
			continue
		}
		text, err := textfile.ReadPEM(flag.Value.String())
		if err != nil {
			return fmt.Errorf("read --%s: %w", file.flag, err)
		}
		*file.text = string(text)
	}
	return nil
}

// completeRoute reads the files and the password into the request. If a user name is given, it asks for the
// password. It returns the settings that were given, since an empty one must be sent too.
func (e *env) completeRoute(c *cobra.Command, in *client.RouteChange) (explicit, error) {
	given := explicit{
		"from": "", "to": "", "where": "", "transform": "", "username": "", "table": "", "layout": "", "sasl": "", "region": "",
		"scope": "", "extensions": "", "delivery": "", "fields": "",
	}.ifGiven(c)
	if c.Flags().Changed("token-url") {
		given["token_url"] = ""
	}
	in.Limited = ifGiven(c, "limited", c.Flag("limited").Value.String() == "true")
	if c.Flags().Changed("batch-size") {
		given["batch_size"] = 0
	}
	if err := readRouteFiles(c, in, given); err != nil {
		return nil, err
	}
	stdin := c.Flag("password-stdin").Value.String() == "true"
	hasURL := strings.Contains(in.From+" "+in.To, "://")
	if stdin || in.Username != "" || hasURL && e.getenv(routePasswordVariable) != "" {
		password, err := e.secret(stdin, routePasswordVariable, "password at the other system")
		if err != nil {
			return nil, err
		}
		in.Password, given["password"] = password.Reveal(), ""
	} else if c.Name() == "set" && e.getenv(routePasswordVariable) != "" {
		e.note("$%s is used only with --username or a URL. To change the password alone, use --password-stdin.", routePasswordVariable)
	}
	return given, nil
}

func routeCreate(e *env) *cobra.Command {
	var x client.RouteChange
	c := newCommand("create NAME --from FILTER --to DESTINATION", "Create a route", args(1, 1))
	c.Long = "Every acknowledged message arrives: in PostgreSQL and Kafka exactly once, elsewhere at least once.\n" +
		"The route has your devices, or those of --group. With a user name the password is asked for, or taken from $" + routePasswordVariable + ".\n" +
		"For the URLs, see: keepmq manual destinations"
	c.Example = "  keepmq route create archive --from 'site/#' --to postgres://db.example.com/plant --table readings\n" +
		"  keepmq route create stream --from 'site/#' --to kafka://kafka.example.com:9093/telemetry\n" +
		"  keepmq route create hot --from 'site/+/+/data' --where 'celsius > 80' --transform '{\"hot\": celsius}' --to 'topic:alerts/{device}'"
	routeFlags(c, &x)
	dryRun := c.Flags().Bool("dry-run", false, "only test the settings and the connection")
	_ = c.MarkFlagRequired("from") // both flags exist
	_ = c.MarkFlagRequired("to")
	return e.withOrg(c, func(ctx context.Context, r *remote, a []string) error {
		given, err := e.completeRoute(c, &x)
		if err != nil {
			return err
		}
		in := client.NewRoute{
			Name: a[0], From: x.From, To: x.To, Where: x.Where, Transform: x.Transform, Table: x.Table, Layout: x.Layout,
			Username: x.Username, Password: x.Password, CA: x.CA, Sasl: x.Sasl, Region: x.Region, Key: x.Key,
			Certificate: x.Certificate, TokenURL: x.TokenURL, Scope: x.Scope, Extensions: x.Extensions,
			Delivery: x.Delivery, Fields: x.Fields, BatchSize: x.BatchSize, Limited: x.Limited, Groups: x.Groups,
		}
		if *dryRun {
			return answerOf(r.apiWith(given).CheckRoute(ctx, r.org, in)).print(e, func(x client.RouteCheck) error { return e.done("%s", x.Result) })
		}
		return answerOf(r.apiWith(given).CreateRoute(ctx, r.org, in)).print(e, e.routeSaved("Created"))
	})
}

func routeUpdate(e *env) *cobra.Command {
	var x client.RouteChange
	c := newCommand("set NAME", "Change a route, or take it over", args(1, 1))
	c.Long = "The route keeps its backlog and its devices. An empty value removes a setting other than --where.\n" +
		"You become its owner if you give no flag, or if its owner cannot run it.\n" +
		"Waiting messages get the new settings. If a new --where or --transform leaves one out or fails, it gets the earlier ones.\n" +
		"The command says what happens to them, and at a terminal it asks first."
	c.Example = "  keepmq route set hot --where 'celsius > 90'\n  keepmq route set archive --password-stdin < password.txt"
	routeFlags(c, &x)
	noWhere := c.Flags().Bool("no-where", false, "remove --where, so that the route takes every message")
	c.MarkFlagsMutuallyExclusive("where", "no-where")
	c.Flags().StringVar(&x.Backlog, "backlog", "", "for waiting messages: keep the earlier --where and --transform, or apply only the new ones")
	dryRun := c.Flags().Bool("dry-run", false, "only say what would happen to the backlog, and test the connection")
	yes := yesFlag(c)
	return e.withOrg(c, func(ctx context.Context, r *remote, a []string) error {
		given, err := e.completeRoute(c, &x)
		if err != nil {
			return err
		}
		if *noWhere {
			given["where"] = ""
		}
		api := r.apiWith(given)
		if *dryRun {
			return e.tryRouteChange(ctx, api, r.org, a[0], x)
		}
		if e.asks(*yes) {
			if err := e.confirmRouteChange(ctx, api, r.org, a[0], x); err != nil {
				return err
			}
		}
		return answerOf(api.ChangeRoute(ctx, r.org, a[0], x)).print(e, e.routeSaved("Changed"))
	})
}

func (e *env) routeSaved(verb string) func(client.Route) error {
	return func(r client.Route) error {
		for _, warning := range r.Warnings {
			e.noteOnce("%s", warning)
		}
		return e.done("%s route %s. keepmq route list shows whether it delivers.", verb, r.Name)
	}
}

func routeControl(e *env, verb, done, short string, control showOp[client.Route]) *cobra.Command {
	return showCommand(e, verb+" NAME", short, control, func(r client.Route) error {
		return e.done("Route %s is %s.", r.Name, done)
	})
}

func routeError(s client.RouteStatus) string {
	if s.Error == "" || s.State != "running" {
		return s.Error
	}
	return "earlier: " + s.Error
}

func routeRate(s client.RouteStatus) string { return strconv.FormatFloat(s.Rate, 'f', 1, 64) + "/s" }

func routeList(e *env) *cobra.Command {
	head := []string{"NAME", "TO", "STATE", "LAG", "RATE", "FAILED", "DROPPED", "LAST ERROR"}
	row := func(r client.Route) []string {
		s := r.Status
		return []string{r.Name, r.To, s.State, fmt.Sprint(s.Lag), routeRate(s), fmt.Sprint(s.Failed), fmt.Sprint(s.Dropped), routeError(s)}
	}
	return listCommand(e, "list", "List routes with their state, lag, rate and last error", op.ListRoutes, head, row)
}

func (e *env) printRoute(r client.Route) error {
	s := r.Status
	guarantee, lag, dropped := "at least once", fmt.Sprint(s.Lag), fmt.Sprint(s.Dropped)
	if r.ExactlyOnce {
		guarantee = "exactly once"
	}
	if s.MaxLag > 0 {
		lag += fmt.Sprintf(" of at most %d messages", s.MaxLag)
	}
	if s.Dropped > 0 {
		dropped += fmt.Sprintf(" (full backlog: %d, QoS 0: %d, full list of failed messages: %d, deleted by Kafka: %d, expired: %d, lost by the destination: %d)",
			s.DroppedFull, s.DroppedQos0, s.DroppedFailed, s.DroppedUnread, s.Expired, s.DroppedRewound)
	}
	batchSize := ""
	if r.BatchSize > 0 {
		batchSize = fmt.Sprint(r.BatchSize)
	}
	facts := []string{
		"Route", r.Name, "From", r.From, "Where", r.Where, "Transform", r.Transform, "To", r.To, "Table", r.Table, "Layout", r.Layout,
		"Not stored", strings.Join(s.Unstored, ", "),
		"Fields", r.Fields, "Batch size", batchSize, "Token URL", r.TokenURL,
		"User name", r.Username, "Delivery", guarantee, "Owner", first(r.OwnerName, r.Owner), "Devices", inGroups(valueOf(r.Limited), r.Groups),
		"State", s.State, "Last error", routeError(s), "Lag", lag, "Rate", routeRate(s),
		"Delivered", fmt.Sprint(s.Delivered), "Left out", fmt.Sprint(s.Filtered), "Failed", fmt.Sprint(s.Failed), "Dropped", dropped,
	}
	if s.Resent > 0 {
		facts = append(facts, "Sent again", fmt.Sprint(s.Resent))
	}
	if s.LostValues > 0 {
		facts = append(facts, "Invalid readings", fmt.Sprint(s.LostValues))
	}
	if s.RepeatedValues > 0 {
		facts = append(facts, "Repeated readings", fmt.Sprintf("%d (stored once)", s.RepeatedValues))
	}
	if s.ChangedTexts > 0 {
		facts = append(facts, "Changed texts", fmt.Sprintf("%d (stored without NUL characters)", s.ChangedTexts))
	}
	return e.facts(facts...)
}

func routeTest(e *env) *cobra.Command {
	var sample client.RouteSample
	c := newCommand("test NAME", "Show what a route would do with a message, without delivering it", args(1, 1))
	c.Long = "Without --payload, it waits up to five seconds for live messages."
	c.Example = "  keepmq route test hot --payload '{\"celsius\": 91}'"
	c.Flags().StringVar(&sample.Payload, "payload", "", "the payload of a made-up message")
	c.Flags().StringVar(&sample.Topic, "topic", "", "its topic (default: one that the route reads)")
	c.Flags().StringVar(&sample.Key, "record-key", "", "its key, for a route from Kafka")
	return e.withOrg(c, func(ctx context.Context, r *remote, a []string) error {
		api := r.apiWith(explicit{"payload": ""}.ifGiven(c))
		return answerOf(api.TestRoute(ctx, r.org, a[0], sample)).print(e, e.printTrials)
	})
}

func (e *env) printTrials(trials client.ListRouteTrial) error {
	if len(trials.Items) == 0 {
		e.note("No message came. Make one up with --payload.")
		return nil
	}
	var facts []string
	for _, t := range trials.Items {
		facts = append(facts, "In", t.Input.Topic+" "+t.Input.Payload)
		switch t.Result {
		case "delivered":
			facts = append(facts, "Out", t.Output.Topic+" "+t.Output.Payload, "Readings", strings.Join(t.Readings, " "))
		case "failed":
			facts = append(facts, "Fails", t.Reason)
		default:
			facts = append(facts, "Left out", t.Reason)
		}
	}
	return e.facts(facts...)
}

func routeFailed(e *env) *cobra.Command {
	var q client.ListRouteFailuresQuery
	c := newCommand("failed NAME", "List the messages that a route could not deliver, with the reasons", args(1, 1))
	c.Flags().Int64Var(&q.Limit, "limit", 100, "how many to show, oldest first")
	c.Flags().StringVar(&q.After, "after", "", "where to go on, as the previous page says")
	return e.withOrg(c, func(ctx context.Context, r *remote, a []string) error {
		return answerOf(r.pagedAPI().ListRouteFailures(ctx, r.org, a[0], q)).print(e, e.printRouteFailures)
	})
}

func (e *env) printRouteFailures(page client.ListRouteFailure) error {
	head := []string{"ID", "TOPIC", "PAYLOAD", "REASON"}
	return printPage(e, page.Items, page.Next, head, func(f client.RouteFailure) []string {
		source, payload := f.Topic, f.Payload
		if source == "" && f.Key != "" {
			source = "key " + f.Key
		}
		if f.Base64 {
			payload = "base64:" + payload
		}
		return []string{f.ID, source, safetext.Ellipsis(payload, 60), f.Reason}
	})
}

type failedOp = setOp[client.RouteFailureChoice, client.RouteFailureCount]

// changeFailed applies change to the failed message that the second argument names, or to all failed messages.
func (e *env) changeFailed(c *cobra.Command, r *remote, a []string, change failedOp, done string) error {
	var choice client.RouteFailureChoice
	if len(a) > 1 {
		choice.ID = a[1]
	}
	return answerOf(change(r.api(), c.Context(), r.org, a[0], choice)).print(e, func(n client.RouteFailureCount) error {
		return e.done("%s: %d.", done, n.Messages)
	})
}

func routeRetry(e *env) *cobra.Command {
	c := newCommand("retry NAME [MESSAGE]", "Try failed messages again", args(1, 2))
	c.Long = "They pass the route as it is now. One that fails again stays in the list.\nA route that waits after an error also tries again at once."
	return e.withOrg(c, func(_ context.Context, r *remote, a []string) error {
		return e.changeFailed(c, r, a, op.RetryRoute, "Failed messages to try again")
	})
}

func routeDiscard(e *env) *cobra.Command {
	c := newCommand("discard NAME [MESSAGE]", "Delete failed messages", args(1, 2))
	yes := yesFlag(c)
	return e.withOrg(c, func(_ context.Context, r *remote, a []string) error {
		if err := e.sure(*yes || len(a) > 1, "all failed messages of route "+a[0]); err != nil {
			return err
		}
		return e.changeFailed(c, r, a, op.DiscardRouteFailures, "Failed messages deleted")
	})
}

func routeSkip(e *env) *cobra.Command {
	var skip client.RouteSkip
	c := newCommand("skip NAME", "Move the message that holds up a route to its failed messages", args(1, 1))
	c.Flags().Int64Var(&skip.Count, "count", 1, "skip this many, up to one batch")
	return e.withOrg(c, func(ctx context.Context, r *remote, a []string) error {
		if skip.Count < 1 {
			return usage(c, "--count must be 1 or more")
		}
		return answerOf(r.api().SkipRouteMessages(ctx, r.org, a[0], skip)).print(e, func(n client.RouteFailureCount) error {
			return e.done("Messages moved to the failed list: %d.", n.Messages)
		})
	})
}
