package cli

import (
	"context"
	"encoding/base64"
	"fmt"
	"maps"
	"net/http"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/base/sleep"
	"github.com/keepmq/keepmq/internal/device/command"
)

func commandCommand(e *env) *cobra.Command {
	return group("command", "Commands to devices, and what became of each",
		commandSend(e), commandList(e), commandShow(e), commandCancel(e), commandBroadcast(e))
}

func commandList(e *env) *cobra.Command {
	var q client.ListCommandsQuery
	c := newCommand("list [TYPE:ID]", "List commands, latest first; those of one device with its management requests", args(0, 1))
	pageFlags(c, &q.Limit, &q.After)
	c.Flags().StringVar(&q.Status, "status", "", "only those that are queued, sent, delivered, succeeded, failed, expired or cancelled")
	c.Flags().StringVar(&q.Broadcast, "broadcast", "", "only those of this broadcast")
	return e.withOrg(c, func(ctx context.Context, r *remote, a []string) error {
		q.Device = first(a...)
		return listOf(r.pagedAPI().ListCommands(ctx, r.org, q)).printPage(e, commandHead, commandRow)
	})
}

var commandHead = []string{"ID", "DEVICE", "COMMAND", "CREATED", "STATUS", "DETAIL"}

func commandRow(c client.Command) []string {
	detail := first(c.Reason, c.Reply)
	if c.Doubt != "" {
		detail = strings.TrimSuffix("outcome "+c.Doubt+": "+detail, ": ")
	}
	return []string{c.ID, c.Device, c.Name, day(c.Created), c.Status, safetext.Ellipsis(safetext.JoinLines(detail), 140)}
}

func (e *env) printCommand(c client.Command) error {
	expires := ""
	if c.Status == "queued" || c.Status == "expired" {
		expires = c.Expires.Local().Format(time.DateTime)
	}
	return e.facts("ID", c.ID, "Device", c.Device, "Command", c.Name, "Payload", textOrBase64(c.Payload, c.PayloadBase64),
		"Broadcast", c.Broadcast, "Sender", c.Sender, "Created", c.Created.Local().Format(time.DateTime), "Expires", expires,
		"Outcome", command.Doubt(c.Doubt).Explain(), "Status", c.Status, "Reason", c.Reason, "Reply", textOrBase64(c.Reply, c.ReplyBase64))
}

func textOrBase64(text string, binary []byte) string {
	if len(binary) > 0 {
		return "base64 " + base64.StdEncoding.EncodeToString(binary)
	}
	return safetext.JoinLines(text)
}

// printCommands prints one command in full, and several as a table.
func (e *env) printCommands(all []client.Command) error {
	if e.json {
		return e.printValue(client.ListCommand{Items: all})
	}
	if len(all) == 1 {
		return e.printCommand(all[0])
	}
	return e.table(commandHead, mapped(all, commandRow))
}

func commandShow(e *env) *cobra.Command {
	c := newCommand("show ID", "Show a command, its status and its reply", args(1, 1))
	return e.withOrg(c, func(ctx context.Context, r *remote, a []string) error {
		err := answerOf(r.api().GetCommand(ctx, r.org, a[0])).print(e, e.printCommand)
		return orRequest(err, "show")
	})
}

func commandCancel(e *env) *cobra.Command {
	c := newCommand("cancel ID", "Cancel a queued command, or a job in progress", args(1, 1))
	return e.withOrg(c, func(ctx context.Context, r *remote, a []string) error {
		err := answerOf(r.api().CancelCommand(ctx, r.org, a[0])).print(e, e.printCommand)
		return orRequest(err, "cancel")
	})
}

// orRequest adds a hint if a command is not found, because a device's list also has the ids of management requests.
func orRequest(err error, verb string) error {
	if !hasStatus(err, http.StatusNotFound) {
		return err
	}
	return &hintError{err, "if it is a management request, use: keepmq request " + verb + " ID"}
}

func commandBroadcast(e *env) *cobra.Command {
	head := []string{"ID", "COMMAND", "CREATED", "STATE", "DEVICES"}
	row := func(b client.CommandBroadcast) []string {
		return []string{b.ID, b.Name, day(b.Created), b.State, broadcastCounts(b)}
	}
	return group("broadcast", "Commands to a group, a type or a condition, as a whole",
		pagedCommand(e, "list", "List broadcasts, latest first", op.ListCommandBroadcasts, head, row),
		showCommand(e, "show ID", "Show how many of its commands have each status", op.GetCommandBroadcast, e.printBroadcast),
		showCommand(e, "cancel ID", "Cancel all of its pending commands", op.CancelCommandBroadcast, e.printBroadcast))
}

func broadcastCounts(b client.CommandBroadcast) string {
	var parts []string
	for _, status := range command.Statuses() {
		if n := b.Commands[string(status)]; n > 0 {
			parts = append(parts, fmt.Sprintf("%d %s", n, status))
		}
	}
	return first(strings.Join(parts, ", "), "none")
}

func (e *env) printBroadcast(b client.CommandBroadcast) error {
	to := command.Request{Type: b.Type, Group: b.Group, Where: b.Where}
	return e.facts("Broadcast", b.ID, "Command", b.Name, "To", to.Audience(), "State", b.State, "Reason", b.Reason, "Devices", broadcastCounts(b))
}

// broadcast has the server queue a command in the background. wait is the value of --wait.
func (e *env) broadcast(ctx context.Context, r *remote, in client.NewCommand, wait string) error {
	b, err := r.api().StartCommandBroadcast(ctx, r.org, in)
	if err != nil {
		return err
	}
	e.note("To see its progress: keepmq command broadcast show %s", b.ID)
	show := func() error { return e.printBroadcast(b) }
	if wait == "" {
		return e.result(b, show)
	}
	confirmed, err := e.awaitBroadcast(ctx, r, &b, wait)
	if err != nil {
		return &hintError{err, "the command is not withdrawn; see: keepmq command broadcast show " + b.ID}
	}
	if err := e.result(b, show); err != nil {
		return err
	}
	if b.State != command.BroadcastQueued || confirmed < b.Total {
		return hint("see: keepmq command list --broadcast "+b.ID, "the broadcast is %s, and %d of %d devices have confirmed it", b.State, confirmed, b.Total)
	}
	return nil
}

// awaitBroadcast updates b until there is nothing more to wait for. It keeps waiting while the server restarts.
func (e *env) awaitBroadcast(ctx context.Context, r *remote, b *client.CommandBroadcast, wait string) (confirmed int64, _ error) {
	began := time.Now() // the server's clock may differ from ours
	pause := sleep.Backoff{Min: 50 * time.Millisecond, Max: 2 * time.Second}
	for pause.Wait(ctx) {
		late := !b.Expires.IsZero() && time.Since(began) > b.Expires.Sub(b.Created)+waitGrace
		now, err := r.api().GetCommandBroadcast(ctx, r.org, b.ID)
		if err != nil && (late || isFinal(err)) {
			return 0, err
		}
		if err != nil {
			continue
		}
		if !maps.Equal(now.Commands, b.Commands) {
			e.note("%s", broadcastCounts(now))
		}
		*b = now
		confirmed = b.Commands[string(command.Succeeded)] + b.Commands[string(command.Delivered)]
		open := b.Commands[string(command.Queued)] + b.AwaitingReply[string(command.Sent)]
		if wait == waitForReply {
			confirmed -= b.AwaitingReply[string(command.Delivered)]
			open += b.AwaitingReply[string(command.Delivered)]
		}
		if late || open == 0 && b.State != command.BroadcastQueueing {
			return confirmed, nil
		}
	}
	return 0, ctx.Err()
}
