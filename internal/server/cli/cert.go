package cli

import (
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/internal/base/textfile"
)

func certCommand(e *env) *cobra.Command {
	return group("cert", "Device certificates: expiry, recovery and revocation",
		certList(e), certReport(e), certInspect(e), certRecovery(e), certRevoke(e))
}

type ending struct {
	Type       string     `json:"type"`
	ID         string     `json:"id"`
	Expires    time.Time  `json:"expires"`
	Generation int64      `json:"generation"`
	Refused    string     `json:"refused"`
	Asked      *time.Time `json:"asked"`
}

func (x ending) state() string {
	if x.Refused == "" {
		return ""
	}
	return "refused " + day(*x.Asked) + ": " + x.Refused
}

func certList(e *env) *cobra.Command {
	var p page
	var within time.Duration
	var late bool
	c := &cobra.Command{
		Use: "list", Short: "List device certificates that have expired or expire soon", Args: args(0, 0),
		Long: "List device certificates that have expired or expire soon.\n\n" +
			"A device asks for the next one after two thirds of the life of the current one. RENEWAL\n" +
			"says why it was refused, if it was.",
		Example: "  keepmq cert list --expires-within 6h",
		RunE: func(c *cobra.Command, _ []string) error {
			r, org, err := e.inOrg(c.Context())
			if err != nil {
				return err
			}
			p.add("expires_within", strconv.FormatInt(int64(within/time.Second), 10))
			if late {
				p.add("late", "true")
			}
			return show(c.Context(), e, r, org+"/certificates", &p, []string{"TYPE", "ID", "UNTIL", "GENERATION", "RENEWAL"}, func(x ending) []string {
				return []string{x.Type, x.ID, x.Expires.UTC().Format(time.RFC3339), strconv.FormatInt(x.Generation, 10), x.state()}
			})
		},
	}
	p.flags(c)
	c.Flags().DurationVar(&within, "expires-within", 90*24*time.Hour, "only those that expire within this time")
	c.Flags().BoolVar(&late, "late", false, "only those that should have been renewed by now")
	return c
}

func certReport(e *env) *cobra.Command {
	return &cobra.Command{
		Use: "report", Short: "Summarise certificate status by device type", Args: args(0, 0),
		RunE: func(c *cobra.Command, _ []string) error {
			r, org, err := e.inOrg(c.Context())
			if err != nil {
				return err
			}
			type standing struct {
				Type              string `json:"type"`
				Hours             int    `json:"certificate_hours"`
				Good, Late, Ended int64
			}
			return showAll(c.Context(), e, r, org+"/certificate-standings", []string{"TYPE", "GOOD FOR HOURS", "DEVICES", "LATE", "ENDED"}, func(x standing) []string {
				return []string{x.Type, strconv.Itoa(x.Hours), strconv.FormatInt(x.Good, 10), strconv.FormatInt(x.Late, 10), strconv.FormatInt(x.Ended, 10)}
			})
		},
	}
}

func certInspect(e *env) *cobra.Command {
	return &cobra.Command{
		Use: "show FILE | TYPE:ID", Aliases: []string{"inspect"}, Short: "Show what is in a certificate file, or the certificates of a device", Args: args(1, 1),
		Long: "Show a certificate file (offline) or a device's certificates. keepmq lock create takes the\n" +
			"key shown here.",
		RunE: func(c *cobra.Command, a []string) error {
			text, err := textfile.ReadPEM(a[0])
			if err == nil {
				return inspectFile(e, text)
			}
			typ, id, ok := strings.Cut(a[0], ":")
			if !ok {
				return hint("name a file, or a device as TYPE:ID", "read certificate: %w", err)
			}
			r, org, err := e.inOrg(c.Context())
			if err != nil {
				return err
			}
			return showAll(c.Context(), e, r, join(org+"/devices", typ, id)+"/certificates", []string{"SERIAL", "GENERATION", "ISSUED", "UNTIL", "FIRST USED", "KEY"}, func(x certificate) []string {
				return []string{x.Serial, strconv.FormatInt(x.Generation, 10), day(x.Issued), x.Expires.UTC().Format(time.RFC3339), never(x.Used), x.Key}
			})
		},
	}
}

// A fileCertificate is what there is to know of a certificate in a file.
type fileCertificate struct {
	Subject   string    `json:"subject"`
	Names     []string  `json:"names"`
	Issuer    string    `json:"issuer"`
	Serial    string    `json:"serial"`
	NotBefore time.Time `json:"not_before"`
	Expires   time.Time `json:"expires"`
	Renew     time.Time `json:"renew_from"`
	Key       string    `json:"key"`
	Algorithm string    `json:"algorithm"`
}

// inspectFile shows the first certificate of a file: the others have signed it.
func inspectFile(e *env, text []byte) error {
	block, rest := pem.Decode(text)
	for block != nil && block.Type != "CERTIFICATE" {
		block, rest = pem.Decode(rest)
	}
	if block == nil {
		return hint("a certificate begins with -----BEGIN CERTIFICATE-----", "there is no certificate in this file")
	}
	c, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		return fmt.Errorf("read certificate: %w", err)
	}
	key := sha256.Sum256(c.RawSubjectPublicKeyInfo)
	x := fileCertificate{
		Subject: c.Subject.String(), Issuer: c.Issuer.String(), Serial: fmt.Sprintf("%032x", c.SerialNumber), NotBefore: c.NotBefore.UTC(), Expires: c.NotAfter.UTC(),
		Renew: c.NotBefore.Add(c.NotAfter.Sub(c.NotBefore) * 2 / 3).UTC(), Key: hex.EncodeToString(key[:]), Algorithm: c.PublicKeyAlgorithm.String(),
	}
	for _, u := range c.URIs {
		x.Names = append(x.Names, u.String())
	}
	x.Names = append(append(x.Names, c.EmailAddresses...), c.DNSNames...)
	if e.json {
		raw, err := json.Marshal(x)
		if err != nil {
			return err
		}
		return e.printJSON(raw)
	}
	state := "good"
	switch now := time.Now(); {
	case now.Before(c.NotBefore):
		state = "not good yet"
	case now.After(c.NotAfter):
		state = "ended"
	case now.After(x.Renew):
		state = "valid; due for renewal"
	}
	return e.facts("For", x.Subject, "Names", strings.Join(x.Names, " "), "Signed by", x.Issuer, "Serial", x.Serial, "Key", x.Key+" ("+x.Algorithm+")",
		"From", x.NotBefore.Format(time.RFC3339), "Renew from", x.Renew.Format(time.RFC3339), "Until", x.Expires.Format(time.RFC3339), "State", state)
}

type recoveryPolicy struct {
	Days  int `json:"days"`
	Times int `json:"times"`
}

func certRecovery(e *env) *cobra.Command {
	var days, times int
	c := &cobra.Command{
		Use: "recovery", Short: "Show or set whether devices may renew expired certificates", Args: args(0, 0),
		Long: "Show or set for how many days after expiry a device may renew its certificate, and how\n" +
			"often before it must enrol again.",
		Example: "  keepmq cert recovery --days 14 --times 5\n  keepmq cert recovery --days 0      # never",
		RunE: func(c *cobra.Command, _ []string) error {
			r, org, err := e.inOrg(c.Context())
			if err != nil {
				return err
			}
			print := func(x recoveryPolicy) error {
				return e.facts("Days after expiry", strconv.Itoa(x.Days), "Times for each device", strconv.Itoa(x.Times))
			}
			if !c.Flags().Changed("days") && !c.Flags().Changed("times") {
				return one(c.Context(), e, r, http.MethodGet, org+"/recovery", nil, print)
			}
			var now recoveryPolicy
			if err := r.call(c.Context(), http.MethodGet, org+"/recovery", nil, &now); err != nil {
				return err
			}
			if c.Flags().Changed("days") {
				now.Days = days
			}
			if c.Flags().Changed("times") {
				now.Times = times
			}
			return one(c.Context(), e, r, http.MethodPut, org+"/recovery", now, print)
		},
	}
	c.Flags().IntVar(&days, "days", 0, "how many days after expiry, 0 to 28")
	c.Flags().IntVar(&times, "times", 0, "how often, 0 to 100")
	return c
}
