package command

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"io"
	"log/slog"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/internal/edge"
	"github.com/keepmq/keepmq/internal/secret"
	"github.com/keepmq/keepmq/internal/userfile"
)

// Agent returns the command that runs the agent. The caller provides the flags
// --server, --ca and --token-stdin.
func Agent() *cobra.Command {
	var c edge.Config
	var tokenFile string
	var untilEOF bool
	cmd := &cobra.Command{
		Use:   "edge",
		Short: "Run the edge agent, which reads sensors and machines",
		Long: `Run the edge agent. It publishes this machine's own sensors, and the Modbus,
OPC UA and MQTT sources that keepmq edge configure gives it.

The first start enrols the device with a one-time token (keepmq device enrol
TYPE ID makes one): the device makes a key, which never leaves its folder, and
gets a certificate that it renews by itself. Later starts need no token, --server,
--broker or --ca. Readings are kept on disk while the server is away, and arrive
with their own times, none twice.

The token is read from standard input (--token-stdin), from a file
(--token-file), from $KEEPMQ_ENROLMENT_TOKEN, or asked for.`,
		Args: cobra.NoArgs,
	}
	dirFlag(cmd, &c.Dir)
	f := cmd.Flags()
	f.StringVar(&c.Broker, "broker", "", "host:port for MQTT (default: the server's host and port 8883)")
	f.StringVar(&tokenFile, "token-file", "", "file that holds the enrolment token")
	f.DurationVar(&c.Interval, "interval", 2*time.Second, "time between two readings of this machine's own sensors")
	f.Int64Var(&c.Spool, "spool", edge.DefaultSpool>>20, "how many MiB of readings are kept while the server is away")
	f.StringSliceVar(&c.Allow, "allow", nil, "let tunnels reach these targets, as in 192.168.1.20:22,10.0.0.0/24:80-89 (default: none)")
	f.StringVar(&c.Page, "page", "", "serve the local page with HTTPS on this address, as in :8444 (default: nothing listens)")
	f.BoolVar(&c.NoRemoteConfig, "no-remote-config", false, "refuse new configurations and searches from the server")
	f.BoolVar(&untilEOF, "until-eof", false, "stop when standard input ends, as it does when the program that started this one is gone")
	updateFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) (err error) {
		ctx, stop := context.WithCancel(cmd.Context())
		defer stop()
		if untilEOF {
			stopAtEOF(cmd, stop)
		}
		if name := cmp.Or(cmd.Flag("ca").Value.String(), os.Getenv("KEEPMQ_CA")); name != "" {
			if c.CA, err = userfile.ReadPEM(name); err != nil {
				return &edge.Problem{What: "read the CA file", Do: "give the server's CA file with --ca", Err: err}
			}
		}
		c.Server = cmp.Or(cmd.Flag("server").Value.String(), os.Getenv("KEEPMQ_SERVER"))
		c.Spool <<= 20
		c.Token = func() (secret.String, error) { return token(cmd, tokenFile) }
		c.Log = slog.New(slog.NewTextHandler(cmd.ErrOrStderr(), nil))
		c.Enrolled = func(id edge.Identity) {
			fmt.Fprintf(cmd.OutOrStdout(), "This is %s. Its sensors are read every %v; Ctrl-C stops.\n", id.ClientID(), c.Interval)
		}
		if err := runUpdating(ctx, cmd, c); ctx.Err() == nil {
			return err
		}
		return nil //nolint:nilerr // an interrupted start is a stop like any other
	}
	return cmd
}

// stopAtEOF calls stop when standard input ends. The first line stays readable, since
// it may be a token. The read cannot be interrupted, so it lasts until the program ends.
func stopAtEOF(cmd *cobra.Command, stop func()) {
	in := bufio.NewReader(cmd.InOrStdin())
	line, _ := in.ReadString('\n') // an error is the end, which is seen below
	cmd.SetIn(strings.NewReader(line))
	go func() {
		defer stop()
		_, _ = io.Copy(io.Discard, in)
	}()
}

// token returns the enrolment token, or the zero String if there is none.
func token(cmd *cobra.Command, file string) (secret.String, error) {
	const what = "enrolment token"
	switch {
	case cmd.Flag("token-stdin").Value.String() == "true":
		return readLine(cmd.InOrStdin(), what)
	case file != "":
		f, err := userfile.Open(file)
		if err != nil {
			return secret.String{}, &edge.Problem{What: "read the " + what, Do: "give the file that holds the token with --token-file", Err: err}
		}
		defer f.Close()
		return readLine(f, what)
	case os.Getenv("KEEPMQ_ENROLMENT_TOKEN") != "":
		return secret.New(os.Getenv("KEEPMQ_ENROLMENT_TOKEN")), nil
	}
	s, _, err := ask(cmd, what)
	return s, err
}
