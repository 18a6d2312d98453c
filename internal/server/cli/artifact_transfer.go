package cli

import (
	"errors"
	"net/http"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/base/textfile"
	"github.com/keepmq/keepmq/internal/ota/artifact"
	"github.com/keepmq/keepmq/internal/ota/artifact/pull"
)

func artifactPush(e *env) *cobra.Command {
	return &cobra.Command{
		Use: "push NAME VERSION FILE", Short: "Store and sign a file as a new version; run it again to resume", Args: args(3, 3),
		Example: "  keepmq artifact push firmware 2.4.0 firmware.bin",
		RunE: e.withOrg(func(c orgCall, a []string) error {
			if err := artifact.CheckName("name", a[0]); err != nil {
				return err
			}
			if err := artifact.CheckName("version", a[1]); err != nil {
				return err
			}
			f, err := textfile.Open(a[2])
			if err != nil {
				return err
			}
			defer f.Close()
			info, err := f.Stat()
			if err != nil {
				return err
			}
			if !info.Mode().IsRegular() || info.Size() == 0 {
				return hint("pack a folder or a stream into one file first", "%s is empty, or is not a regular file", a[2])
			}
			file := client.UploadFile{Name: a[0], Version: a[1]}
			if file.SHA256, file.Size, err = pull.Digest(f); err != nil {
				return err
			}
			x, err := e.upload(c, file, f)
			if err != nil {
				return err
			}
			// A program's key would be lost with the machine that builds, so only a person makes the root.
			if _, _, err = e.fetchProof(c); errors.Is(err, errUnsigned) && c.remote.key == "" {
				err = e.createRoot(c, "", rootYears)
			}
			if err != nil {
				message, advice := explain(err)
				e.note("The file is stored, but it has no verified signature: %s; %s", message, first(advice, "see keepmq artifact root --help"))
			}
			return e.result(x, func() error { return e.artifactFacts(x) })
		}),
	}
}

func artifactPull(e *env) *cobra.Command {
	var out string
	c := &cobra.Command{
		Use: "pull NAME[@VERSION]", Aliases: []string{"download"}, Short: "Download and verify a version; run it again to resume", Args: args(1, 2),
		RunE: e.withOrg(func(c orgCall, a []string) error {
			var x client.Artifact
			if err := c.remote.call(c.Context(), http.MethodGet, c.artifactPath(a), nil, &x); err != nil {
				return err
			}
			if x.State != artifact.Available {
				return hint("to lift the quarantine, run keepmq artifact release", "%s", printable(x.Name+"@"+x.Version+" is "+x.State+": "+x.Reason))
			}
			name, version := artifact.Split(strings.Join(a, "@"))
			otherVersion := version != x.Version && version != artifact.Latest
			if x.Name != name || otherVersion || artifact.CheckName("", x.Version) != nil {
				return errors.New("the server answered with another artifact")
			}
			proof, verified, err := e.fetchProof(c)
			if err != nil {
				return err
			}
			signed, err := verified.Find(x.Name, x.Version)
			if err == nil {
				out, err = textfile.Path(first(out, x.Name+"-"+x.Version))
			}
			if err != nil {
				return err
			}
			if info, err := os.Stat(out); err == nil && !info.Mode().IsRegular() {
				return usage(c.Command, "--out must name a regular file")
			}
			req, err := c.remote.request(c.Context(), http.MethodGet, join(c.path+"/artifacts", x.Name, x.Version, "content"), nil)
			c.remote.http.Timeout = 0
			if err == nil {
				err = pull.File(c.remote.http, req, out, signed.Size, signed.SHA256)
			}
			if err == nil {
				err = writeProof(out+proofSuffix, proof)
			}
			if err != nil {
				return err
			}
			return e.result(x, func() error {
				return e.facts("Verified", x.Name+"@"+x.Version, "File", out, "Signatures", out+proofSuffix)
			})
		}),
	}
	c.Flags().StringVarP(&out, "out", "o", "", "the file to write (default: NAME-VERSION)")
	return c
}
