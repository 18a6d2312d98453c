package cli

import (
	"context"
	"fmt"
	"maps"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/base/sleep"
	"github.com/keepmq/keepmq/internal/device/command"
)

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
