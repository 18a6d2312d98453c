package cli

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/base/duration"
	"github.com/keepmq/keepmq/internal/device/command"
	edgelink "github.com/keepmq/keepmq/internal/edge/link"
)

// writeGrace is how long edge write waits after the expiry, since a write that went out in time is still read back.
const writeGrace = 30 * time.Second

func edgeWrite(e *env) *cobra.Command {
	var expires time.Duration
	c := newCommand("write DEVICE POINT=VALUE", "Write a value to a machine, and read it back", args(2, 2))
	c.Long = "The device must list the point as writable. The value is a number, true or false. It is written at most once, and not\n" +
		"after the command has expired. The exit code is 0 only if the machine confirmed the write and shows the value."
	c.Example = "  keepmq edge write pump-7 pump.setpoint=2.5"
	c.Flags().Var(duration.NewFlag(&expires, edgelink.WriteExpiry), "expires", "do not write later than this; the device's max_age also applies")
	return withRun(c, func(ctx context.Context, a []string) error {
		point, value, found := strings.Cut(a[1], "=")
		if !found {
			return usage(c, "give the point and its value, as in pump.setpoint=2.5")
		}
		payload, err := edgelink.WritePayload(point, value)
		if err != nil {
			return usage(c, "%v", err)
		}
		if expires < command.MinTTL || expires > time.Hour {
			return usage(c, "--expires must be from 1s to 1h")
		}
		device, err := e.respell(c, asName, a[0])
		if err != nil {
			return err
		}
		return e.writeToMachine(ctx, client.NewCommand{
			Devices: []string{device}, Name: edgelink.WriteCommand, Payload: string(payload), ExpiresSeconds: int64(expires / time.Second),
		})
	})
}

// writeToMachine sends a write, and waits for its reply.
func (e *env) writeToMachine(ctx context.Context, in client.NewCommand) error {
	r, err := e.inOrg(ctx)
	if err != nil {
		return err
	}
	sent, err := r.api().SendCommand(ctx, r.org, in)
	if err != nil {
		return err
	}
	if len(sent.Items) != 1 {
		return errors.New("the server's answer does not name the command")
	}
	c := &sent.Items[0]
	details := "see: keepmq command show " + c.ID
	deadline := time.Now().Add(c.Expires.Sub(c.Created) + writeGrace)
	if err := e.awaitCommand(ctx, r, c, waitForReply, deadline, false); err != nil {
		return &hintError{err, "the write is not withdrawn; " + details}
	}
	if e.json {
		if err := e.printCommands(sent.Items); err != nil {
			return err
		}
	}
	result := edgelink.DescribeReply([]byte(c.Reply))
	switch {
	case c.Status == string(command.Delivered):
		return hint(details, "the outcome is unknown: the agent has the command, and has not replied yet")
	case c.Doubt == string(command.Unknown) && !strings.Contains(result, "outcome is unknown"):
		return hint(details, "the outcome is unknown: %s", first(result, c.Reason))
	case c.Status != string(command.Succeeded) && result != "":
		return hint(details, "%s", result)
	case c.Status != string(command.Succeeded):
		return hint(details, "the command's status is %s: %s", c.Status, c.Reason)
	case result == "":
		return hint(details, "the reply is not that of an edge agent")
	case e.json:
		return nil
	}
	_, err = fmt.Fprintln(e.out, result+".")
	return err
}

// writingFacts returns the lines of edge status about writing.
func writingFacts(x client.EdgeDevice) (facts []string) {
	switch {
	case x.Agent == "":
		return nil
	case x.Writing.Off != "":
		return []string{"Writing", "off: " + x.Writing.Off}
	case len(x.Writing.Points) == 0:
		return []string{"Writing", "off: this agent is too old for it"}
	}
	for _, p := range x.Writing.Points {
		takes := edgelink.EdgeOutput{Min: p.Min, Max: p.Max, Unit: p.Unit}.Takes()
		facts = append(facts, "Writable", fmt.Sprintf("%s, %s (%s)", p.Name, takes, p.Place))
	}
	return facts
}
