package cli

import (
	"context"
	"encoding/base64"
	"net/http"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/base/safetext"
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
