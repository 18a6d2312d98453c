package cli

import (
	"context"
	"io/fs"
	"os"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/base/textfile"
	"github.com/keepmq/keepmq/internal/integration/mosquitto"
)

func importMosquitto(e *env) *cobra.Command {
	var dry bool
	var paths mosquitto.Paths
	c := newCommand("mosquitto [mosquitto.conf]", "Import Mosquitto's users, passwords, ACLs, client CAs and bridges", args(0, 1))
	c.Long = "Reads the configuration and the files that it names, or only those that flags name. Users keep their passwords\n" +
		"and certificates and, after keepmq server default-org, their names. What has no counterpart is listed and left\n" +
		"out, as is a user who could do more without it. Existing users stay unchanged, so you can run it again.\n" +
		"It sets client.queue_full to drop_oldest, so that one absent subscriber does not stop the publishers."
	c.Example = "  keepmq import mosquitto /etc/mosquitto/mosquitto.conf --dry-run\n  keepmq import mosquitto --password-file passwd --acl-file acl --org plants"
	c.Flags().BoolVar(&dry, "dry-run", false, "list what would be created and the rights of each user, and change nothing")
	c.Flags().StringVar(&paths.Passwords, "password-file", "", "the password file (default: what the configuration names)")
	c.Flags().StringVar(&paths.ACL, "acl-file", "", "the ACL file (default: what the configuration names)")
	c.Flags().StringVar(&paths.Dynamic, "dynamic-security", "", "the JSON file of the dynamic security plugin (default: what the configuration names)")
	return withRun(c, func(ctx context.Context, a []string) error {
		if len(a) > 0 {
			paths.Config = a[0]
		}
		found, err := mosquitto.Load(disk{}, paths)
		if err != nil {
			return hint("nothing was imported; supply what is missing, or name files with --password-file, --acl-file or --dynamic-security", "%w", err)
		}
		m, err := e.mover(ctx, dry)
		if err != nil {
			return err
		}
		err = m.take(ctx, found)
		for _, b := range found.Bridges {
			if err == nil {
				err = m.bridge(ctx, b)
			}
		}
		if err != nil {
			return m.report(err)
		}
		if len(m.done) > 0 {
			m.nextSteps(ctx, found.Listeners)
		}
		return m.report(m.queuePolicy(ctx))
	})
}

// disk is this machine's files, as a mosquitto.Disk.
type disk struct{}

func (disk) ReadFile(name string) ([]byte, error) { return textfile.ReadText(name) }

func (disk) ReadDir(name string) ([]fs.DirEntry, error) {
	name, err := textfile.Path(name)
	if err != nil {
		return nil, err
	}
	return os.ReadDir(name)
}

func (m *mover) bridge(ctx context.Context, b mosquitto.Bridge) error {
	in := client.NewBridge{
		Name: b.Name, Address: b.Address, KeepAlive: int64(max(b.KeepAlive, 0)),
		Client: b.Client, Username: b.Username, Password: b.Password,
	}
	for _, r := range b.Routes {
		route := client.BridgeRoute{Direction: r.Direction, Filter: r.Filter, QOS: int64(r.QoS), Local: r.Local, Remote: r.Remote}
		in.Routes = append(in.Routes, route)
	}
	files := map[*string]string{&in.Authority: b.Authority, &in.Certificate: b.Certificate, &in.PrivateKey: b.PrivateKey}
	for field, file := range files {
		if file == "" {
			continue
		}
		text, err := textfile.ReadPEM(file)
		if err != nil {
			m.left = append(m.left, "bridge "+b.Name+": "+err.Error())
			return nil
		}
		*field = string(text)
	}
	_, lookup := m.r.api().GetBridge(ctx, m.id, b.Name)
	became, err := m.make("bridge", b.Name, lookup, func() error {
		_, err := m.r.api().CreateBridge(ctx, m.id, in)
		return err
	})
	if err == nil && became != "" {
		m.done = append(m.done, imported{Kind: "bridge", Name: b.Name, Became: became})
	}
	return err
}
