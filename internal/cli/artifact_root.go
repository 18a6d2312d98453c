package cli

import (
	"cmp"
	"crypto/ed25519"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/artifact/tuf"
	"github.com/keepmq/keepmq/internal/userfile"
)

const rootYears = 10

func artifactRoot(e *env) *cobra.Command {
	return group("root", "The TUF root, whose key the server never sees", artifactRootCreate(e), artifactRootShow(e), artifactRootRenew(e), artifactRootDelete(e))
}

func artifactRootCreate(e *env) *cobra.Command {
	var out string
	var years int
	c := &cobra.Command{
		Use: "create", Short: "Make the root key, and start signing; an owner's first push does it too", Args: args(0, 0),
		RunE: e.withOrg(func(c orgCall, _ []string) error {
			if _, err := c.proof(); !errors.Is(err, errUnsigned) {
				return cmp.Or(err, hint("replace its keys with keepmq artifact root renew", "this organisation has a root"))
			}
			return e.createRoot(c, out, years)
		}),
	}
	c.Flags().StringVar(&out, "out", "", "the new file for the root key (default: in the settings folder)")
	c.Flags().IntVar(&years, "years", rootYears, "how long the root is valid")
	return c
}

func (e *env) createRoot(c orgCall, keyFile string, years int) error {
	base, err := e.trustPath(c.org)
	if err == nil {
		err = os.MkdirAll(filepath.Dir(base), 0o700)
	}
	if err != nil {
		return err
	}
	return e.addRoot(c, 1, years, first(keyFile, base+time.Now().Format("-20060102-150405")+".root.key"))
}

// addRoot signs a root with keys and, if newKeyFile is set, with a new key that replaces them.
func (e *env) addRoot(c orgCall, version, years int, newKeyFile string, keys ...ed25519.PrivateKey) error {
	if years < 1 || years > 50 {
		return usage(c.Command, "--years must be 1 to 50")
	}
	var online client.ArtifactKey
	base, err := e.trustPath(c.org)
	if err == nil {
		err = c.remote.call(c.Context(), http.MethodPost, c.path+"/artifact-keys", nil, &online)
	}
	if err == nil {
		newKeyFile, err = userfile.Path(newKeyFile)
	}
	if err != nil {
		return err
	}
	if newKeyFile != "" {
		key, err := writeRootKey(newKeyFile)
		if err != nil {
			return err
		}
		keys = append([]ed25519.PrivateKey{key}, keys...)
	}
	root, err := tuf.NewRoot(int64(version), time.Now().AddDate(years, 0, 0), online.Public, keys...)
	if err == nil {
		err = c.remote.call(c.Context(), http.MethodPost, c.path+"/artifact-roots", client.ArtifactRoot{Root: root}, nil)
	}
	if refused, ok := errors.AsType[*remoteError](err); ok && refused.status == http.StatusUnprocessableEntity && newKeyFile != "" {
		_ = os.Remove(newKeyFile) // after any other error, the server may have taken the root
	} else if newKeyFile != "" {
		e.note("The new root key is %s. Move it off this machine and keep it safe: only keepmq artifact root renew needs it.", newKeyFile)
	}
	if err == nil {
		err = saveFile(base+rootSuffix, []byte(root))
	}
	if err == nil {
		_, _, err = e.fetchProof(c)
	}
	return err
}

func writeRootKey(name string) (ed25519.PrivateKey, error) {
	_, key, err := ed25519.GenerateKey(nil)
	if err != nil {
		return nil, err
	}
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, err
	}
	f, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return nil, hint("name a new file with --out", "%v", err)
	}
	if err = errors.Join(pem.Encode(f, &pem.Block{Type: "PRIVATE KEY", Bytes: der}), f.Sync(), f.Close()); err != nil {
		return nil, errors.Join(err, os.Remove(name))
	}
	return key, nil
}

func readRootKey(name string) (ed25519.PrivateKey, error) {
	text, err := userfile.ReadPEM(name)
	if block, _ := pem.Decode(text); block != nil {
		parsed, _ := x509.ParsePKCS8PrivateKey(block.Bytes)
		if key, ok := parsed.(ed25519.PrivateKey); ok {
			return key, nil
		}
	}
	return nil, cmp.Or(err, fmt.Errorf("%s is not a root key: that is an Ed25519 private key in PKCS #8", name))
}

func artifactRootRenew(e *env) *cobra.Command {
	var out string
	var years int
	c := &cobra.Command{
		Use: "renew ROOT-KEY", Aliases: []string{"rotate"}, Short: "Extend the root, and replace the server's signing key", Args: args(1, 1),
		RunE: e.withOrg(func(c orgCall, a []string) error {
			key, err := readRootKey(a[0])
			if err != nil {
				return err
			}
			p, err := c.proof()
			if err == nil {
				err = e.addRoot(c, len(p.Roots)+1, years, out, key)
			}
			if err != nil {
				return err
			}
			return e.done("Root %d is in use. Devices follow it by themselves.", len(p.Roots)+1)
		}),
	}
	c.Flags().StringVar(&out, "out", "", "replace the root key too, and write the new one to this file")
	c.Flags().IntVar(&years, "years", rootYears, "how long the root is valid")
	return c
}

func artifactRootShow(e *env) *cobra.Command {
	return &cobra.Command{
		Use: "show", Short: "Print root.json, for devices to trust", Args: args(0, 0),
		RunE: e.withOrg(func(c orgCall, _ []string) error {
			_, v, err := e.fetchProof(c)
			if err != nil {
				return err
			}
			return e.printJSON([]byte(v.Root))
		}),
	}
}

func artifactRootDelete(e *env) *cobra.Command {
	var yes bool
	c := &cobra.Command{
		Use: "delete", Short: "Start again after the root key was lost", Args: args(0, 0),
		RunE: e.withOrg(func(c orgCall, _ []string) error {
			if err := e.sure(yes, "the root, so that each device must be given a new one"); err != nil {
				return err
			}
			if err := c.remote.call(c.Context(), http.MethodDelete, c.path+"/artifact-roots", nil, nil); err != nil {
				return err
			}
			return e.done("Deleted the root. Make a new one with keepmq artifact root create.")
		}),
	}
	c.Flags().BoolVar(&yes, "yes", false, "do not ask for confirmation")
	return c
}
