package cli

import (
	"context"
	"crypto/x509"
	"io"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/base/textfile"
	"github.com/keepmq/keepmq/internal/pki/ca"
)

func caRootCheck(e *env) *cobra.Command {
	c := newCommand("check FILE", "Check that a passphrase opens the root's file, without a server", args(1, 1))
	fromStdin := c.Flags().Bool("passphrase-stdin", false, "read the passphrase from standard input")
	return withRun(c, func(_ context.Context, a []string) error {
		pass, err := e.secret(*fromStdin, passphraseVariable, "passphrase")
		if err != nil {
			return err
		}
		root, err := readRoot(a[0], pass)
		if err != nil {
			return err
		}
		defer clear(root)
		cert, err := usableRoot(root)
		if err != nil {
			return err
		}
		return e.done("The passphrase opens %s. It has the key of the root %032x.", a[0], cert.SerialNumber)
	})
}

// usableRoot returns the certificate of an exported root, if its key can sign.
func usableRoot(root []byte) (*x509.Certificate, error) {
	if _, err := ca.ProveRoot(root); err != nil {
		return nil, err
	}
	return firstCertificate(root)
}

func caRootPassphrase(e *env) *cobra.Command {
	c := newCommand("passphrase FILE", "Change the passphrase of the root's file, without a server", args(1, 1))
	c.Long = "Asks for the current passphrase, and twice for the new one. Without a terminal, they come on standard input:\n" +
		"the current one on the first line, and the new one on the second. Copies of the file keep the old passphrase."
	return withRun(c, func(_ context.Context, a []string) error {
		name, err := textfile.Path(a[0])
		if err != nil {
			return err
		}
		name, err = filepath.EvalSymlinks(name) // replacing a link would leave the file as it is
		if err != nil {
			return err
		}
		current, fresh, err := e.twoSecrets("Current passphrase", "New passphrase")
		if err != nil {
			return err
		}
		// The other commands read a passphrase without the spaces around it.
		current = secret.New(strings.TrimSpace(current.Reveal()))
		fresh = secret.New(strings.TrimSpace(fresh.Reveal()))
		if err := checkNewPassphrase(fresh); err != nil {
			return err
		}
		root, err := readRoot(name, current)
		if err != nil {
			return err
		}
		defer clear(root)
		sealed, err := sealRoot(root, fresh)
		if err != nil {
			return err
		}
		err = replaceFile(name, func(w io.Writer) error {
			_, err := w.Write(sealed)
			return err
		})
		if err != nil {
			return err
		}
		if err := syncFolderOf(name); err != nil {
			return err
		}
		return e.done("Changed the passphrase of %s. Replace its copies, which keep the old one.", a[0])
	})
}

func checkNewPassphrase(pass secret.String) error {
	if len(pass.Reveal()) < passphraseLeast {
		return hint("try several unrelated words", "the passphrase needs %d characters", passphraseLeast)
	}
	return nil
}
