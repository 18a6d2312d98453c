package cli

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/internal/base/textfile"
)

func serverCertificateCommand(e *env) *cobra.Command {
	return group("server-certificate", "TLS certificates for an organisation's own host names",
		serverCertificateList(e), serverCertificateRequest(e), serverCertificateUpload(e), serverCertificateComplete(e), serverCertificateDelete(e))
}

type serverCertificate struct {
	ID      string     `json:"id"`
	State   string     `json:"state"`
	Names   []string   `json:"names"`
	Request string     `json:"request"`
	Serial  string     `json:"serial"`
	Issuer  string     `json:"issuer"`
	Ends    *time.Time `json:"ends"`
}

func (c serverCertificate) until() string {
	if c.Ends == nil {
		return ""
	}
	return c.Ends.UTC().Format(time.RFC3339)
}

func (e *env) printServerCertificate(c serverCertificate) error {
	return e.facts("Server certificate", c.ID, "State", c.State, "Shown for", strings.Join(c.Names, " "), "Issuer", c.Issuer, "Ends", c.until())
}

func serverCertificateList(e *env) *cobra.Command {
	return &cobra.Command{
		Use: "list", Short: "List the server certificates of the organisation, and its names", Args: args(0, 0),
		RunE: func(c *cobra.Command, _ []string) error {
			r, org, err := e.inOrg(c.Context())
			if err != nil {
				return err
			}
			type all struct {
				Names []string            `json:"names"`
				Items []serverCertificate `json:"items"`
			}
			return one(c.Context(), e, r, http.MethodGet, org+"/server-certificates", nil, func(x all) error {
				if err := e.facts("Names", strings.Join(x.Names, " ")); err != nil {
					return err
				}
				rows := make([][]string, 0, len(x.Items))
				for _, s := range x.Items {
					rows = append(rows, []string{s.ID, s.State, s.until(), strings.Join(s.Names, " ")})
				}
				return e.table([]string{"ID", "STATE", "ENDS", "SHOWN FOR"}, rows)
			})
		},
	}
}

func serverCertificateRequest(e *env) *cobra.Command {
	return &cobra.Command{
		Use: "request", Short: "Generate a key on the server and print a signing request", Args: args(0, 0),
		Long: "The request covers all host names of the organisation. Get it signed, then run keepmq\n" +
			"server-certificate complete.",
		RunE: func(c *cobra.Command, _ []string) error {
			r, org, err := e.inOrg(c.Context())
			if err != nil {
				return err
			}
			return one(c.Context(), e, r, http.MethodPost, org+"/server-certificates", map[string]any{}, func(s serverCertificate) error {
				if err := e.printServerCertificate(s); err != nil {
					return err
				}
				_, err := fmt.Fprint(e.out, s.Request)
				return err
			})
		},
	}
}

func serverCertificateUpload(e *env) *cobra.Command {
	return &cobra.Command{
		Use: "create CHAIN KEY", Aliases: []string{"upload"}, Short: "Upload a certificate chain and its key", Args: args(2, 2),
		RunE: func(c *cobra.Command, a []string) error {
			chain, err := readPEM(a[0])
			if err != nil {
				return err
			}
			key, err := readPEM(a[1])
			if err != nil {
				return err
			}
			r, org, err := e.inOrg(c.Context())
			if err != nil {
				return err
			}
			return one(c.Context(), e, r, http.MethodPost, org+"/server-certificates", map[string]any{"certificate": chain, "key": key}, e.printServerCertificate)
		},
	}
}

func serverCertificateComplete(e *env) *cobra.Command {
	return &cobra.Command{
		Use: "complete ID CHAIN", Short: "Upload the certificate issued for a signing request", Args: args(2, 2),
		RunE: func(c *cobra.Command, a []string) error {
			chain, err := readPEM(a[1])
			if err != nil {
				return err
			}
			r, org, err := e.inOrg(c.Context())
			if err != nil {
				return err
			}
			return one(c.Context(), e, r, http.MethodPut, join(org+"/server-certificates", a[0]), map[string]any{"certificate": chain}, e.printServerCertificate)
		},
	}
}

func serverCertificateDelete(e *env) *cobra.Command {
	return &cobra.Command{
		Use: "delete ID", Short: "Delete a certificate and its key", Args: args(1, 1),
		RunE: func(c *cobra.Command, a []string) error {
			r, org, err := e.inOrg(c.Context())
			if err != nil {
				return err
			}
			if err := r.call(c.Context(), http.MethodDelete, join(org+"/server-certificates", a[0]), nil, nil); err != nil {
				return err
			}
			return e.done("Server certificate %s is deleted.", a[0])
		},
	}
}

// maxPEM is more than the server takes.
const maxPEM = 256 << 10

func readPEM(name string) (string, error) {
	f, err := textfile.Open(name)
	if err != nil {
		return "", fmt.Errorf("read %s: %w", name, err)
	}
	defer f.Close() //nolint:errcheck // read only
	b, err := io.ReadAll(io.LimitReader(f, maxPEM+1))
	switch {
	case err != nil:
		return "", fmt.Errorf("read %s: %w", name, err)
	case len(b) > maxPEM:
		return "", fmt.Errorf("%s has more than %d bytes", name, maxPEM)
	}
	if b = textfile.PEM(b); !strings.Contains(string(b), "-----BEGIN ") {
		return "", hint("unpack a .p12 or .pfx file with: openssl pkcs12 -nodes -in FILE", "%s is not a PEM file, nor a certificate or key in DER", name)
	}
	return string(b), nil
}

func serverName(e *env, give bool) *cobra.Command {
	c := &cobra.Command{
		Use: "give-name ORG NAME", Short: "Assign a host name that only this organisation's clients may use", Args: args(2, 2),
		RunE: func(c *cobra.Command, a []string) error {
			r, org, _, err := e.namedOrg(c.Context(), a)
			if err != nil {
				return err
			}
			method, said := http.MethodPost, "%s is a name of organisation %s."
			if !give {
				method, said = http.MethodDelete, "Removed the name %s from organisation %s."
			}
			if err := r.call(c.Context(), method, org+join("/server-names", a[1]), nil, nil); err != nil {
				return err
			}
			return e.done(said, a[1], a[0])
		},
	}
	if !give {
		c.Use, c.Short = "take-name ORG NAME", "Remove a host name from an organisation"
	}
	return c
}
