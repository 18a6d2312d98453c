package cli

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/internal/base/textfile"
	"github.com/keepmq/keepmq/internal/mqtt/client"
)

const maxMessage = 16 << 20 // bytes read from a file

func pubCommand(e *env) *cobra.Command {
	var l link
	var file string
	var retain bool
	c := newCommand("pub TOPIC [MESSAGE]", "Publish a message and wait until the server has it", args(1, 2))
	c.Long = "This does not say whether anybody receives the message. To have a command wait for its device, and to learn what\n" +
		"became of it, use keepmq command send."
	c.Example = "  keepmq pub iot-2/type/sensor/id/hall-1/cmd/blink/fmt/json '{\"times\":3}'\n" +
		"  keepmq pub iot-2/type/sensor/id/hall-1/cmd/image/fmt/bin --file picture.bin"
	l.flags(c)
	c.Flags().StringVarP(&file, "file", "f", "", "publish this file's content; - is standard input")
	c.Flags().BoolVarP(&retain, "retain", "r", false, "retain the message for later subscribers")
	return withRun(c, func(ctx context.Context, a []string) error {
		m := client.Message{Topic: a[0], QoS: l.qos, Retain: retain}
		switch {
		case len(a) == 2 && file != "":
			return usage(c, "give a message or --file, not both")
		case len(a) == 2:
			m.Payload = []byte(a[1])
		case file == "-" && e.tokenStdin:
			return usage(c, "standard input is the message or the token, not both")
		case file != "":
			b, err := e.read(file)
			if err != nil {
				return err
			}
			m.Payload = b
		default:
			return usage(c, "a message or --file is needed")
		}
		conn, err := e.dial(c, &l)
		if err != nil {
			return err
		}
		defer hangUp(conn)
		if err := conn.Publish(ctx, m); err != nil {
			return fmt.Errorf("publish to %s: %w", a[0], err)
		}
		return nil
	})
}

// read returns the content of a file; "-" is standard input.
func (e *env) read(name string) ([]byte, error) {
	in := e.in
	if name != "-" {
		f, err := textfile.Open(name)
		if err != nil {
			return nil, err
		}
		defer f.Close()
		in = f
	}
	b, err := io.ReadAll(io.LimitReader(in, maxMessage+1))
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", name, err)
	}
	if len(b) > maxMessage {
		return nil, fmt.Errorf("%s is larger than %d MiB", name, maxMessage>>20)
	}
	return b, nil
}
