package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/internal/base/textfile"
	"github.com/keepmq/keepmq/internal/ota/artifact/pull"
	"github.com/keepmq/keepmq/internal/ota/artifact/tuf"
)

// The command keeps an organisation's trusted root and latest signatures under its ID.
const (
	proofSuffix = ".tuf.json"
	rootSuffix  = ".root.json"
)

var errUnsigned = hint("an owner runs: keepmq artifact root create", "this organisation has no root key")

func (e *env) trustPath(org string) (string, error) {
	dir, err := e.folder()
	return filepath.Join(dir, "artifacts", org), err
}

// saveFile writes a file atomically.
func saveFile(name string, content []byte) error {
	if err := os.MkdirAll(filepath.Dir(name), 0o700); err != nil {
		return err
	}
	return replaceFile(name, func(w io.Writer) error {
		_, err := w.Write(content)
		return err
	})
}

func writeProof(name string, p tuf.Proof) error {
	text, err := json.Marshal(p)
	if err != nil {
		return err
	}
	return saveFile(name, text)
}

func (r *remote) proof(ctx context.Context) (tuf.Proof, error) {
	p, err := r.api().GetArtifactProof(ctx, r.org)
	if hasStatus(err, http.StatusNotFound) || err == nil && len(p.Roots) == 0 {
		err = errUnsigned
	}
	return tuf.Proof{Roots: p.Roots, Timestamp: p.Timestamp, Snapshot: p.Snapshot, Targets: p.Targets}, err
}

// fetchProof gets, verifies and saves the signatures. It trusts the first root it sees.
func (e *env) fetchProof(c *cobra.Command, r *remote) (p tuf.Proof, v tuf.Verified, err error) {
	base, err := e.trustPath(r.org)
	if err == nil {
		p, err = r.proof(c.Context())
	}
	if err != nil {
		return p, v, err
	}
	root, err := textfile.ReadText(base + rootSuffix)
	if errors.Is(err, fs.ErrNotExist) {
		root = []byte(p.Roots[0])
	} else if err != nil {
		return p, v, err
	}
	if v, err = p.Verify(tuf.Trust{Root: string(root)}, time.Now()); errors.Is(err, tuf.ErrExpired) {
		return p, v, hint("check the clocks, or run keepmq artifact root renew", "%w", err)
	} else if err != nil {
		return p, v, hint("after a restore, an owner runs keepmq artifact root renew; if an owner has replaced the root on purpose, delete "+base+rootSuffix, "%w", err)
	}
	if time.Until(v.RootExpires) < 90*24*time.Hour {
		e.note("The root expires on %s; run keepmq artifact root renew.", day(v.RootExpires))
	}
	if err := saveFile(base+rootSuffix, []byte(v.Root)); err != nil {
		return p, v, err
	}
	return p, v, writeProof(base+proofSuffix, p)
}

// refreshProof updates the saved signatures after a change. The change remains valid even if this fails.
func (e *env) refreshProof(c *cobra.Command, r *remote) { _, _, _ = e.fetchProof(c, r) }

// savedTrust returns the trustPath of the selected organisation, without asking the server.
func (e *env) savedTrust() string {
	login, _ := e.load() // nobody needs to be signed in
	base, _ := e.trustPath(first(e.org, e.getenv("KEEPMQ_ORG"), login.Org, "*"))
	if all, _ := filepath.Glob(base + rootSuffix); len(all) == 1 {
		return strings.TrimSuffix(all[0], rootSuffix)
	}
	return base
}

func artifactVerify(e *env) *cobra.Command {
	var root, proof string
	var expired bool
	c := newCommand("verify [NAME@VERSION] FILE", "Check a file against its signatures, without the server", args(1, 3))
	c.Example = "  keepmq artifact verify firmware.bin\n  keepmq artifact verify firmware@2.4.0 firmware.bin --root root.json --signatures proof.json"
	c.Flags().StringVar(&root, "root", "", "the root.json to trust (default: the one that push or pull saved)")
	c.Flags().StringVar(&proof, "signatures", "", "the signed metadata (default: FILE.tuf.json, else what push or pull saved)")
	c.Flags().BoolVar(&expired, "allow-expired", false, "accept signatures older than 7 days, which cannot show a later quarantine")
	return withRun(c, func(_ context.Context, a []string) error {
		f, err := textfile.Open(a[len(a)-1])
		if err != nil {
			return err
		}
		defer f.Close()
		if _, err := os.Stat(f.Name() + proofSuffix); err == nil {
			proof = first(proof, f.Name()+proofSuffix)
		}
		v, err := verifyFiles(first(root, e.savedTrust()+rootSuffix), first(proof, e.savedTrust()+proofSuffix), expired)
		if err != nil {
			return err
		}
		sum, size, err := pull.Digest(f)
		want := strings.Join(a[:len(a)-1], "@")
		i := slices.IndexFunc(v.Targets, func(t tuf.Target) bool {
			return t.SHA256 == sum && t.Size == size && slices.Contains([]string{"", t.Name, t.Name + "@" + t.Version}, want)
		})
		if err != nil {
			return err
		}
		if i < 0 {
			return hint("do not install it", "%s is not %s: it is changed, truncated, withdrawn, or newer than the signatures",
				f.Name(), first(want, "a signed artifact"))
		}
		t := v.Targets[i]
		return e.result(t, func() error {
			return e.facts("Verified", t.Name+"@"+t.Version, "SHA-256", sum, "Signed", day(v.Expires.Add(-tuf.Life)))
		})
	})
}

func verifyFiles(rootFile, proofFile string, allowExpired bool) (v tuf.Verified, err error) {
	root, err := textfile.ReadText(rootFile)
	if err != nil {
		return v, hint("give root.json with --root, or the organisation's ID with --org", "read the trusted root: %w", err)
	}
	var p tuf.Proof
	text, err := textfile.ReadText(proofFile)
	if err == nil {
		err = json.Unmarshal(text, &p)
	}
	if err != nil {
		return v, hint("give --signatures the file that keepmq artifact pull writes", "read the signatures: %w", err)
	}
	now := time.Now()
	if allowExpired {
		now = time.Time{}
	}
	if v, err = p.Verify(tuf.Trust{Root: string(root)}, now); errors.Is(err, tuf.ErrExpired) {
		return v, hint("pull it again, or add --allow-expired", "%w", err)
	} else if err != nil {
		return v, fmt.Errorf("%s: %s", proofFile, printable(err.Error()))
	}
	return v, nil
}
