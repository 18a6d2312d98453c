package cli

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"time"

	seal "filippo.io/age"
	"filippo.io/age/armor"
	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/base/privatefile"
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
	return group("root", "Keep the root key offline", caRootExport(e), caRootCheck(e), caRootPassphrase(e))
}

func caRootExport(e *env) *cobra.Command {
	var keep, fromStdin bool
	c := newCommand("export FILE", "Export the root key under a passphrase and destroy the server's copy", args(1, 1))
	c.Long = "The file is sealed with age; age -d opens it, too. Keep it, and a copy, away from the server. It is needed every few\n" +
		"years, when keepmq ca show says that an issuing authority is due. Backups of the server that were made before have\n" +
		"the key in them, encrypted with the master key."
	c.Flags().BoolVar(&keep, "keep", false, "the server keeps its copy")
	c.Flags().BoolVar(&fromStdin, "passphrase-stdin", false, "read the passphrase from standard input")
	return e.withServer(c, func(ctx context.Context, r *remote, a []string) error {
		if _, err := os.Lstat(a[0]); err == nil {
			return hint("choose another name", "%s exists already", a[0])
		}
		pass, err := e.newSecret(fromStdin, passphraseVariable, "new passphrase")
		if err != nil {
			return err
		}
		if err := checkNewPassphrase(pass); err != nil {
			return err
		}
		me, err := seal.GenerateX25519Identity()
		if err != nil {
			return err
		}
		out, err := r.api().ExportRootKey(ctx, client.RootExport{Recipient: me.Recipient().String()})
		if err != nil {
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
		if err := r.api().RemoveRootKey(ctx, client.RootProof{Proof: proof}); err != nil {
			return err
		}
		return e.done("Wrote the root to %s. The server destroyed its copy of the key.", a[0])
	})
}

func caRequest(e *env) *cobra.Command {
	c := newCommand("request", "Print a request for the next issuing authority, for: keepmq ca sign", args(0, 0))
	return e.withServer(c, func(ctx context.Context, r *remote, _ []string) error {
		return answerOf(r.api().RequestOwnAuthority(ctx)).print(e, func(t client.AuthorityText) error {
			_, err := io.WriteString(e.out, t.Pem)
			return err
		})
	})
}

func caSign(e *env) *cobra.Command {
	var file string
	var fromStdin bool
	c := newCommand("sign REQUEST", "Sign a request with the root, without a server, and print the certificate", args(1, 1))
	c.Flags().StringVar(&file, "root-key", "", "the file that keepmq ca root export has written")
	c.Flags().BoolVar(&fromStdin, "passphrase-stdin", false, "read the passphrase from standard input")
	_ = c.MarkFlagRequired("root-key") // it is there
	return withRun(c, func(_ context.Context, a []string) error {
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
	})
}

func caInstall(e *env) *cobra.Command {
	c := newCommand("install FILE", "Install a certificate made by keepmq ca sign", args(1, 1))
	return withRun(c, func(ctx context.Context, a []string) error {
		text, err := readSmall(a[0])
		if err != nil {
			return err
		}
		r, err := e.remote()
		if err != nil {
			return err
		}
		return answerOf(r.api().InstallOwnAuthority(ctx, client.AuthorityText{Pem: string(text)})).print(e, e.printAuthorities)
	})
}

// sealRoot returns the content of a root's file. That takes about a second.
func sealRoot(root []byte, pass secret.String) ([]byte, error) {
	to, err := seal.NewScryptRecipient(pass.Reveal())
	if err != nil {
		return nil, err
	}
	var sealed bytes.Buffer
	lines := armor.NewWriter(&sealed)
	w, err := seal.Encrypt(lines, to)
	if err != nil {
		return nil, err
	}
	_, err = w.Write(root)
	err = errors.Join(err, w.Close(), lines.Close())
	return sealed.Bytes(), err
}

// writeRoot writes a file that was not there, and returns when it is on the disk.
func writeRoot(name string, root []byte, pass secret.String) error {
	sealed, err := sealRoot(root, pass)
	if err != nil {
		return err
	}
	f, err := privatefile.Create(name)
	if err != nil {
		return err
	}
	_, err = f.Write(sealed)
	if err = errors.Join(err, f.Sync(), f.Close()); err != nil {
		return errors.Join(fmt.Errorf("write %s: %w", name, err), os.Remove(name))
	}
	return syncFolderOf(name)
}

// syncFolderOf makes the name of a new file outlast a power cut, where the system can.
func syncFolderOf(name string) error {
	if runtime.GOOS == "windows" {
		return nil
	}
	folder, err := os.Open(filepath.Dir(name))
	if err != nil {
		return err
	}
	err = folder.Sync()
	if errors.Is(err, syscall.EINVAL) || errors.Is(err, errors.ErrUnsupported) { // as on some network shares
		err = nil
	}
	return errors.Join(err, folder.Close())
}

func readRoot(name string, pass secret.String) ([]byte, error) {
	text, err := readSmall(name)
	if err != nil {
		return nil, err
	}
	if !bytes.Contains(text, []byte(armor.Footer)) {
		return nil, hint("use a copy; if the export was interrupted, the server still has the key",
			"%s is empty, cut short, or not from keepmq ca root export", name)
	}
	with, err := seal.NewScryptIdentity(pass.Reveal())
	if err != nil {
		return nil, err
	}
	root, err := unseal(text, with)
	if _, wrong := errors.AsType[*seal.NoIdentityMatchError](err); wrong {
		return nil, hint("check the passphrase", "the passphrase does not open %s", name)
	}
	if err != nil {
		return nil, hint("try a copy of the file", "%s cannot be opened: %v", name, err)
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
