package cli

import (
	"encoding/json"
	"fmt"
	"io"
	"log/slog"

	"github.com/coreos/go-systemd/v22/daemon"
	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/internal/server/node"
)

// serviceData is the data folder of the packages and the image.
const serviceData = "/var/lib/keepmq/data"

// A keptWelcome is the output of a start in both its forms.
type keptWelcome struct {
	Text string
	JSON welcome
}

// announceService keeps the secrets of a start out of the service's log, and tells systemd
// that the server is ready.
func announceService(n node.Ready, log *slog.Logger) {
	w := newWelcome(n)
	w.service = true
	b, err := json.Marshal(keptWelcome{w.text(), w})
	if err == nil {
		err = n.KeepWelcome(b)
	}
	if err != nil { // the server must start on a full disk too
		log.Error("cannot save the output for keepmq welcome", "err", err)
	}
	status := fmt.Sprintf("Console at %s, MQTT on port %d.", w.ConsoleURL, w.MQTTPort)
	if w.SignInURL != "" {
		status += " For the first sign-in, run: keepmq welcome"
	}
	log.Info(status)
	notifyReady(status, log)
}

// notifyReady does nothing unless systemd started the process.
func notifyReady(status string, log *slog.Logger) {
	if _, err := daemon.SdNotify(true, daemon.SdNotifyReady+"\nSTATUS="+status); err != nil {
		log.Error("cannot tell systemd that the server is ready", "err", err)
	}
}

func welcomeCommand(e *env) *cobra.Command {
	var dir string
	c := &cobra.Command{
		Use: "welcome", Short: "Show the sign-in link of a server that runs as a service", Args: args(0, 0),
		RunE: func(*cobra.Command, []string) error {
			var kept keptWelcome
			b, err := node.ReadWelcome(dir)
			if err == nil {
				err = json.Unmarshal(b, &kept)
			}
			if err != nil {
				return err
			}
			return e.result(kept.JSON, func() error {
				_, err := io.WriteString(e.out, kept.Text)
				return err
			})
		},
	}
	c.Flags().StringVar(&dir, "data", serviceData, "the server's data folder")
	return c
}
