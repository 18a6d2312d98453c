package cli

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/internal/pki/caremote"
	"github.com/keepmq/keepmq/internal/server/config"
	"github.com/keepmq/keepmq/internal/server/node"
)

func caCommand(e *env) *cobra.Command {
	return group("ca", "The built-in certificate authority", caStatus(e), caRotate(e), caRetire(e), caRevoke(e), caRoot(e), caRequest(e), caSign(e), caInstall(e), caInvite(e), caJoin(e), caMove(e), caPeer(e))
}

// caInvite makes a code for a server. It works on the data folder of the
// certificate authority, because nobody else may let somebody in.
func caInvite(e *env) *cobra.Command {
	var folder folderFlags
	c := newCommand("invite", "Create a code that pairs a server with this standalone CA", args(0, 0))
	folder.add(c, config.Default().Data, "data folder of the certificate authority")
	return withRun(c, func(ctx context.Context, _ []string) error {
		loaded, err := folder.load(c)
		if err != nil {
			return err
		}
		code, err := node.Invite(ctx, loaded)
		if err != nil {
			return err
		}
		if e.json {
			return json.NewEncoder(e.out).Encode(map[string]string{"code": code.Reveal()})
		}
		fmt.Fprintf(e.errw, "Valid for one server and %v. On that server, run: keepmq ca join HOST:PORT\n", caremote.InvitationTime)
		fmt.Fprintln(e.out, code.Reveal())
		return nil
	})
}

// caJoin pairs a server that does not run with a certificate authority.
func caJoin(e *env) *cobra.Command {
	var data, file string
	var fromStdin bool
	c := newCommand("join HOST:PORT", "Pair this server with a standalone CA", args(1, 1))
	c.Long = `Pair a server with a standalone certificate authority before the server's first
start. The server in the data folder must not be running.

The code, which "keepmq ca invite" prints there, is read from standard input
(--code-stdin), from $KEEPMQ_CA_CODE, or asked for.`
	f := c.Flags()
	f.StringVar(&data, "data", "", "data folder of the server (default: the one in the configuration)")
	f.StringVar(&file, "config", "", "configuration file of the server")
	f.BoolVar(&fromStdin, "code-stdin", false, "read the code from standard input")
	return withRun(c, func(ctx context.Context, args []string) error {
		conf, err := config.Load(file)
		if err != nil {
			return mistakes(err)
		}
		conf.Data = first(data, conf.Data)
		if err := conf.Validate(); err != nil {
			return mistakes(err)
		}
		code, err := e.secret(fromStdin, "KEEPMQ_CA_CODE", "code")
		if err != nil {
			return err
		}
		if err := node.Join(ctx, conf, args[0], code); err != nil {
			return err
		}
		if e.json {
			return json.NewEncoder(e.out).Encode(map[string]string{"address": args[0]})
		}
		fmt.Fprintf(e.out, "Paired with the certificate authority at %s. Start with: keepmq serve --roles %s\n", args[0], config.RoleServer)
		return nil
	})
}
