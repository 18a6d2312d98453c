package cli

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/operations/keys"
	"github.com/keepmq/keepmq/internal/server/config"
	"github.com/keepmq/keepmq/internal/server/node"
	"github.com/keepmq/keepmq/internal/storage/keyring"
	"github.com/keepmq/keepmq/internal/web/api"
)

const notReencrypted = "Stored data is not encrypted again: an earlier copy of the keys still opens what was stored before now, and nothing later."

func keyCommand(e *env) *cobra.Command {
	return group("key", "The keys that encrypt stored data; for API keys, see app", keyStatus(e), keyProtect(e), keyRotate(e))
}

// folderFlags name a data folder, and the configuration that its master key may need.
type folderFlags struct{ data, file string }

func (f *folderFlags) add(c *cobra.Command, data, about string) {
	c.Flags().StringVar(&f.data, "data", data, about)
	c.Flags().StringVar(&f.file, "config", "", "its configuration file, if a PKCS#11 token locks the master key")
}

func (f *folderFlags) load(c *cobra.Command) (config.Config, error) {
	loaded, err := config.Load(f.file)
	if err != nil {
		return loaded, mistakes(err)
	}
	if f.file == "" || c.Flags().Changed("data") {
		loaded.Data = f.data
	}
	return loaded, nil
}

// keyTarget says whose keys a command acts on: those of the server, of an organisation, or of a separate
// certificate authority, which has no API.
type keyTarget struct {
	folderFlags
	e *env
}

func newKeyTarget(e *env, c *cobra.Command) *keyTarget {
	t := &keyTarget{e: e}
	t.add(c, "", "work on this data folder of a separate certificate authority, which must be stopped")
	return t
}

func (t *keyTarget) offline() bool { return t.data != "" || t.file != "" }

// ofOrg reports whether --org was given. It ignores the default organisation, which must not narrow a rotation unnoticed.
func (t *keyTarget) ofOrg(c *cobra.Command) (bool, error) {
	named := c.Flags().Changed("org")
	switch {
	case named && t.offline():
		return false, usage(c, "--org does not go with --data or --config")
	}
	return named, nil
}

type keysRequest func(op, context.Context) (client.ServerKeys, error)

type keysAction func(*keys.Service, context.Context, iam.Actor) (keys.Status, error)

// call makes a request about the server's keys or, offline, does the same with local.
func (t *keyTarget) call(c *cobra.Command, ask keysRequest, local keysAction) (s api.ServerKeys, err error) {
	if !t.offline() {
		r, err := t.e.remote()
		if err != nil {
			return s, err
		}
		_, err = ask(r.api(), c.Context())
		return reread[api.ServerKeys](t.e, err) // so that --json has the same order as offline
	}
	loaded, err := t.load(c)
	if err != nil {
		return s, err
	}
	err = node.ManageAuthorityKeys(c.Context(), loaded, func(service *keys.Service, a iam.Actor) error {
		status, err := local(service, c.Context(), a)
		s = api.ServerKeysOf(status)
		return err
	})
	return s, err
}

func keyStatus(e *env) *cobra.Command {
	c := newCommand("status", "Show what protects the master key, and check that it unlocks", args(0, 0))
	c.Long = `Show what protects the master key, and have every node unlock it as it would at a start.
The command fails if something is wrong. With --org, it shows that organisation's key.`
	target := newKeyTarget(e, c)
	return withRun(c, func(ctx context.Context, _ []string) error {
		ofOrg, err := target.ofOrg(c)
		if err != nil {
			return err
		}
		if ofOrg {
			return e.callOrgKey(ctx, op.GetOrgKey)
		}
		s, err := target.call(c, op.GetServerKeys, (*keys.Service).Status)
		if err != nil {
			return err
		}
		if err := e.printServerKeys(s); err != nil {
			return err
		}
		if len(s.Problems) > 0 {
			return hint("see: keepmq manual guides/keys", "the keys need attention")
		}
		return nil
	})
}

func keyRotate(e *env) *cobra.Command {
	c := newCommand("rotate", "Seal everything from now on with new keys", args(0, 0))
	c.Long = `Replace the master key, the server's own key and the key of every organisation, while the
server runs. With --org, replace only that organisation's key.

A rotation protects what is written afterwards. Stored data is not encrypted again.`
	target := newKeyTarget(e, c)
	return withRun(c, func(ctx context.Context, _ []string) error {
		ofOrg, err := target.ofOrg(c)
		if err != nil {
			return err
		}
		if ofOrg {
			if err := e.callOrgKey(ctx, op.RotateOrgKey); err != nil {
				return err
			}
			e.note("The organisation's key is rotated. " + notReencrypted)
			return nil
		}
		s, err := target.call(c, op.RotateServerKeys, (*keys.Service).Rotate)
		if err != nil {
			return err
		}
		return e.printRotated(s)
	})
}

func keyProtect(e *env) *cobra.Command {
	var p keyring.Protection
	var kms, pkcs11, systemd, file bool
	c := newCommand("protect", "Lock the master key with a key service, and rotate all keys", args(0, 0))
	c.Long = `Lock the master key with a key that is outside the data folder. The server then needs that
service at each start. It takes its credentials from its own environment, not from this command.

All keys are rotated too, so that earlier copies of the master key open nothing new.`
	c.Example = `  keepmq key protect --vault https://vault.example.com --name keepmq
  keepmq key protect --aws-kms --name alias/keepmq
  keepmq key protect --file`
	target := newKeyTarget(e, c)
	f := c.Flags()
	f.StringVar(&p.Address, "vault", "", "use the transit engine of the Vault or OpenBao at this URL")
	f.StringVar(&p.Mount, "mount", "", "path of the transit engine (default: transit)")
	f.BoolVar(&kms, "aws-kms", false, "use AWS KMS")
	f.BoolVar(&pkcs11, "pkcs11", false, "use an AES key in the token that the server's ca.pkcs11 names")
	f.BoolVar(&systemd, "systemd", false, "use a credential of the server's systemd unit")
	f.BoolVar(&file, "file", false, "go back to a plain file in the data folder")
	f.StringVar(&p.Name, "name", "", "the key's name, label, alias or ARN, or the credential's name")
	return withRun(c, func(ctx context.Context, _ []string) error {
		kinds := map[string]bool{keyring.Vault: f.Changed("vault"), keyring.AWSKMS: kms, keyring.PKCS11: pkcs11, keyring.Systemd: systemd, keyring.File: file}
		maps.DeleteFunc(kinds, func(_ string, chosen bool) bool { return !chosen })
		switch {
		case len(kinds) != 1:
			return usage(c, "give one of --vault, --aws-kms, --pkcs11, --systemd and --file")
		case !file && p.Name == "":
			return usage(c, "--name is missing")
		case f.Changed("org"):
			return usage(c, "the master key belongs to the whole server; leave out --org")
		}
		p.Kind = slices.Collect(maps.Keys(kinds))[0]
		protect := func(server op, ctx context.Context) (client.ServerKeys, error) {
			return server.ProtectMasterKey(ctx, client.KeyProtection{Kind: p.Kind, Name: p.Name, Address: p.Address, Mount: p.Mount})
		}
		s, err := target.call(c, protect, func(s *keys.Service, ctx context.Context, a iam.Actor) (keys.Status, error) {
			return s.Protect(ctx, a, p)
		})
		if err != nil {
			return err
		}
		return e.printRotated(s)
	})
}

func (e *env) callOrgKey(ctx context.Context, ask func(op, context.Context, string) (client.OrgKey, error)) error {
	r, err := e.inOrg(ctx)
	if err != nil {
		return err
	}
	return answerOf(ask(r.api(), ctx, r.org)).print(e, func(k client.OrgKey) error {
		return e.facts("Generation", strconv.FormatInt(k.Generations, 10), "In use since", day(k.Since))
	})
}

func (e *env) printRotated(s api.ServerKeys) error {
	if err := e.printServerKeys(s); err != nil {
		return err
	}
	e.note("All keys are rotated. " + notReencrypted)
	if s.Protection.Kind == keyring.File {
		e.note("If you keep a copy of master.key, replace it now: the earlier one does not open this data folder any more.")
	} else {
		e.note("The server now needs its key service at each start. Backups restore without it: keepmq backup create")
	}
	return nil
}

func (e *env) printServerKeys(s api.ServerKeys) error {
	return e.result(s, func() error {
		facts := []string{
			"Master key", fmt.Sprintf("%s, generation %d", s.MasterKey, s.Generations),
			"In use since", day(s.Since),
			"Protected by", keyring.Protection(s.Protection).String(),
		}
		for _, n := range s.Nodes {
			if n.Unlocks {
				facts = append(facts, "Unlocks on", n.Node)
			}
		}
		for _, problem := range s.Problems {
			facts = append(facts, "Problem", problem)
		}
		for _, warning := range s.Warnings {
			facts = append(facts, "Warning", warning)
		}
		return e.facts(facts...)
	})
}
