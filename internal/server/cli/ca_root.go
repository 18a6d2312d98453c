package cli

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"time"

	seal "filippo.io/age"
	"filippo.io/age/armor"
	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/base/textfile"
	"github.com/keepmq/keepmq/internal/pki/ca"
)

// passphraseVariable is where the passphrase of a root's file may stand.
const passphraseVariable = "KEEPMQ_ROOT_PASSPHRASE"

const (
	passphraseLeast = 12
	maxRootFile     = 64 << 10
)

func caRoot(e *env) *cobra.Command {
	return group("root", "Keep the root key offline", caRootExport(e))
}

func caRootExport(e *env) *cobra.Command {
	var keep, fromStdin bool
	c := &cobra.Command{
		Use: "export FILE", Short: "Export the root key under a passphrase and destroy the server's copy", Args: args(1, 1),
		Long: "The file is sealed with age; age -d opens it, too. Keep it, and a copy, away from the server. It is needed every few\n" +
			"years, when keepmq ca show says that an issuing authority is due. Backups of the server that were made before have\n" +
			"the key in them, encrypted with the master key.",
		RunE: func(c *cobra.Command, a []string) error {
			r, err := e.remote()
			if err != nil {
				return err
			}
			pass, err := e.secret(fromStdin, passphraseVariable, "new passphrase")
			if err != nil {
				return err
			}
			if len(pass.Reveal()) < passphraseLeast {
				return hint("try several unrelated words", "the passphrase needs %d characters", passphraseLeast)
			}
			me, err := seal.GenerateX25519Identity()
			if err != nil {
				return err
			}
			var out struct{ Root string }
			if err := r.call(c.Context(), http.MethodPost, "/server/authorities/root-key", map[string]string{"recipient": me.Recipient().String()}, &out); err != nil {
				return err
			}
			root, err := unseal([]byte(out.Root), me)
			if err != nil {
				return err
			}
			defer clear(root)
			if err := writeRoot(a[0], root, pass); err != nil {
				return err
			}
			if keep {
				return e.done("Wrote the root to %s. The server still has its key.", a[0])
			}
			// What is in the file must work before the other copy goes.
			again, err := readRoot(a[0], pass)
			if err != nil {
				return err
			}
			defer clear(again)
			proof, err := ca.ProveRoot(again)
			if err != nil {
				return err
			}
			if err := r.call(c.Context(), http.MethodPost, "/server/authorities/root-key/removal", map[string][]byte{"proof": proof}, nil); err != nil {
				return err
			}
			return e.done("Wrote the root to %s. The server destroyed its copy of the key.", a[0])
		},
	}
	c.Flags().BoolVar(&keep, "keep", false, "the server keeps its copy")
	c.Flags().BoolVar(&fromStdin, "passphrase-stdin", false, "read the passphrase from standard input")
	return c
}

func caRequest(e *env) *cobra.Command {
	return &cobra.Command{
		Use: "request", Short: "Print a request for the next issuing authority, for: keepmq ca sign", Args: args(0, 0),
		RunE: func(c *cobra.Command, _ []string) error {
			r, err := e.remote()
			if err != nil {
				return err
			}
			return one(c.Context(), e, r, http.MethodPost, "/server/authorities/request", nil, func(t struct{ PEM string }) error {
				_, err := io.WriteString(e.out, t.PEM)
				return err
			})
		},
	}
}

func caSign(e *env) *cobra.Command {
	var file string
	var fromStdin bool
	c := &cobra.Command{
		Use: "sign REQUEST", Short: "Sign a request with the root, without a server, and print the certificate", Args: args(1, 1),
		RunE: func(_ *cobra.Command, a []string) error {
			request, err := readSmall(a[0])
			if err != nil {
				return err
			}
			pass, err := e.secret(fromStdin, passphraseVariable, "passphrase")
			if err != nil {
				return err
			}
			root, err := readRoot(file, pass)
			if err != nil {
				return err
			}
			defer clear(root)
			cert, err := ca.SignIssuing(root, request, time.Now())
			if err != nil {
				return err
			}
			_, err = e.out.Write(cert)
			return err
		},
	}
	c.Flags().StringVar(&file, "root-key", "", "the file that keepmq ca root export has written")
	c.Flags().BoolVar(&fromStdin, "passphrase-stdin", false, "read the passphrase from standard input")
	_ = c.MarkFlagRequired("root-key") // it is there
	return c
}

func caInstall(e *env) *cobra.Command {
	return &cobra.Command{
		Use: "install FILE", Short: "Install a certificate made by keepmq ca sign", Args: args(1, 1),
		RunE: func(c *cobra.Command, a []string) error {
			text, err := readSmall(a[0])
			if err != nil {
				return err
			}
			r, err := e.remote()
			if err != nil {
				return err
			}
			return one(c.Context(), e, r, http.MethodPut, "/server/authorities/request", map[string]string{"pem": string(text)}, e.printAuthorities)
		},
	}
}

// writeRoot writes a file that was not there, and returns when it is on the disk.
func writeRoot(name string, root []byte, pass secret.String) error {
	to, err := seal.NewScryptRecipient(pass.Reveal())
	if err != nil {
		return err
	}
	f, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	lines := armor.NewWriter(f)
	w, err := seal.Encrypt(lines, to)
	if err == nil {
		_, err = w.Write(root)
		err = errors.Join(err, w.Close(), lines.Close(), f.Sync())
	}
	if err = errors.Join(err, f.Close()); err != nil {
		return fmt.Errorf("write %s: %w", name, err)
	}
	return nil
}

func readRoot(name string, pass secret.String) ([]byte, error) {
	text, err := readSmall(name)
	if err != nil {
		return nil, err
	}
	with, err := seal.NewScryptIdentity(pass.Reveal())
	if err != nil {
		return nil, err
	}
	root, err := unseal(text, with)
	if err != nil {
		return nil, hint("check the passphrase", "%s cannot be opened: %v", name, err)
	}
	return root, nil
}

func unseal(text []byte, with seal.Identity) ([]byte, error) {
	r, err := seal.Decrypt(armor.NewReader(strings.NewReader(string(text))), with)
	if err != nil {
		return nil, err
	}
	var out bytes.Buffer
	_, err = io.Copy(&out, io.LimitReader(r, maxRootFile))
	return out.Bytes(), err
}

func readSmall(name string) ([]byte, error) {
	f, err := textfile.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close() //nolint:errcheck // read only
	text, err := io.ReadAll(io.LimitReader(f, maxRootFile+1))
	if err == nil && len(text) > maxRootFile {
		err = fmt.Errorf("%s is larger than %d bytes", name, maxRootFile)
	}
	return textfile.PEM(text), err
}
