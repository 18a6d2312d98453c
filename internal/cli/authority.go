package cli

import (
	"context"
	"encoding/base64"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/base/textfile"
)

func authorityCommand(e *env) *cobra.Command {
	return group("authority", "Your own CAs for device certificates",
		authorityCreate(e), authorityProve(e), authorityList(e), authorityUpdate(e),
		showCommand(e, "vouch ID", "Trust a CA without proof of its key; server administrators only", op.VouchForAuthority, e.printAuthority),
		deleteCommand(e, "delete ID", "Delete a CA and stop accepting its certificates", op.DeleteAuthority, "authority"))
}

func authorityState(x client.Authority) string {
	switch {
	case x.Proved.IsZero():
		return "not proved"
	case !x.Active:
		return "not active"
	case x.RevokedByIssuer:
		return "revoked"
	case x.Expires.Before(time.Now()):
		return "expired"
	}
	return "active"
}

func (e *env) printAuthority(x client.Authority) error {
	makes := ""
	if len(x.Types) > 0 {
		makes = fmt.Sprintf("%d of at most %d, of types %s", x.Made, x.Most, strings.Join(x.Types, ", "))
	}
	users, revoked := "", ""
	if x.RegisterUsers {
		users = fmt.Sprintf("%d of at most %d", x.Made, x.Most)
	}
	if x.Revoked > 0 {
		revoked = itoa(x.Revoked)
	}
	err := e.facts("Authority", x.ID, "Name", x.Name, "Subject", x.Subject, "Key", x.KeyID, "Valid until", day(x.Expires), "State", authorityState(x),
		"Identity", x.Identity, "Registered devices", makes, "Registered users", users, "Revoked by its uploaded list", revoked, "Code", x.Code)
	if err == nil && x.Code != "" {
		e.note("Prove that you hold its key: have it sign a certificate with the code as common name, then: keepmq authority prove %s FILE", x.ID)
	}
	return err
}

// The most bytes of a file that are read.
const (
	maxCertificate = 24_000 // more than the server takes
	maxCRL         = 512 << 10
)

// certificateText reads a certificate file, PEM or DER, for a request.
func certificateText(name string) (string, error) {
	return pemText(name, "certificate", maxCertificate)
}

// pemText reads a file of at most limit bytes, PEM or DER, for a request.
func pemText(name, what string, limit int) (string, error) {
	file, err := textfile.Open(name)
	if err != nil {
		return "", fmt.Errorf("read the %s: %w", what, err)
	}
	defer file.Close()
	b, err := io.ReadAll(io.LimitReader(textfile.Reader(file), int64(limit)+1))
	switch {
	case err != nil:
		return "", fmt.Errorf("read the %s: %w", what, err)
	case len(b) > limit:
		return "", fmt.Errorf("%s has more than %d bytes", name, limit)
	case strings.Contains(string(b), "-----BEGIN"):
		return string(b), nil
	}
	return base64.StdEncoding.EncodeToString(b), nil
}

// authorityFlags are what can be changed of an authority.
type authorityFlags struct {
	client.CreateAuthorityRequest
	crl string // the name of a file
}

func (f *authorityFlags) add(c *cobra.Command) {
	c.Flags().StringVar(&f.Name, "name", "", "its name")
	c.Flags().BoolVar(&f.Unchecked, "unchecked", false, "accept devices whose revocation status is unknown")
	c.Flags().StringSliceVar(&f.Types, "type", nil, "register devices of this type when they connect; repeatable")
	c.Flags().Int64Var(&f.Most, "most", 0, "how many devices or users it may register")
	c.Flags().StringVar(&f.Identity, "identity", "", "where certificates name their holder: watson (the default), common-name, dns, email, uri, subject or none")
	c.Flags().BoolVar(&f.RegisterUsers, "register-users", false, "register unknown names as MQTT users with only the organisation's rules")
	c.Flags().StringVar(&f.crl, "crl", "", "a revocation list file that replaces the one uploaded before; \"\" removes it")
}

// revocationList returns the text of the file that --crl names, if it names one.
func (f *authorityFlags) revocationList() (string, error) {
	if f.crl == "" {
		return "", nil
	}
	text, err := pemText(f.crl, "revocation list", maxCRL)
	if err == nil && text == "" {
		err = fmt.Errorf("the revocation list %s is empty", f.crl)
	}
	return text, err
}

func authorityCreate(e *env) *cobra.Command {
	var f authorityFlags
	c := newCommand("create FILE", "Upload the certificate of an authority (PEM or DER)", args(1, 1))
	c.Long = "By default it must directly sign the certificates, which name each device as d:TYPE:ID or g:TYPE:ID,\n" +
		"in the common name or as an e-mail address in the alternative names. With --identity, a name in the\n" +
		"certificate takes the place of the user name; with --identity none, a password is needed too."
	f.add(c)
	return withRun(c, func(ctx context.Context, a []string) error {
		text, err := certificateText(a[0])
		if err != nil {
			return err
		}
		crl, err := f.revocationList()
		if err != nil {
			return err
		}
		f.Certificate, f.Crl = text, crl
		r, err := e.inOrg(ctx)
		if err != nil {
			return err
		}
		api := r.apiWith(explicit{"identity": ""}.ifGiven(c))
		return answerOf(api.CreateAuthority(ctx, r.org, f.CreateAuthorityRequest)).print(e, e.printAuthority)
	})
}

func authorityProve(e *env) *cobra.Command {
	c := newCommand("prove ID FILE", "Prove ownership of a CA with a certificate for the verification code", args(2, 2))
	return withRun(c, func(ctx context.Context, a []string) error {
		text, err := certificateText(a[1])
		if err != nil {
			return err
		}
		r, err := e.inOrg(ctx)
		if err != nil {
			return err
		}
		in := client.ProveAuthorityRequest{Certificate: text}
		return answerOf(r.api().ProveAuthority(ctx, r.org, a[0], in)).print(e, e.printAuthority)
	})
}

func authorityUpdate(e *env) *cobra.Command {
	var f authorityFlags
	var active bool
	c := newCommand("set ID", "Change an authority; --active=false disconnects its devices", args(1, 1))
	c.Example = "  keepmq authority set ID --active=false"
	f.add(c)
	c.Flags().BoolVar(&active, "active", true, "whether its devices may connect")
	yes := yesFlag(c)
	return withRun(c, func(ctx context.Context, a []string) error {
		crl, err := f.revocationList()
		if err != nil {
			return err
		}
		in := client.UpdateAuthorityRequest{
			Name:          ifGiven(c, "name", f.Name),
			Active:        ifGiven(c, "active", active),
			Unchecked:     ifGiven(c, "unchecked", f.Unchecked),
			Types:         f.Types,
			Most:          ifGiven(c, "most", f.Most),
			Identity:      ifGiven(c, "identity", f.Identity),
			RegisterUsers: ifGiven(c, "register-users", f.RegisterUsers),
			Crl:           ifGiven(c, "crl", crl),
		}
		r, err := e.inOrg(ctx)
		if err != nil {
			return err
		}
		if in.Crl != nil && crl == "" && !*yes {
			if err := e.confirmReadmission(ctx, r, a[0]); err != nil {
				return err
			}
		}
		return answerOf(r.api().UpdateAuthority(ctx, r.org, a[0], in)).print(e, e.printAuthority)
	})
}

// confirmReadmission asks before the revocation list of an authority is removed, if it has any revocations.
func (e *env) confirmReadmission(ctx context.Context, r *remote, id string) error {
	x, err := r.api().GetAuthority(ctx, r.org, id)
	if err != nil || x.Revoked == 0 {
		return err
	}
	return e.agreed(fmt.Sprintf("Without the list, its revoked certificates (%d) can connect again.", x.Revoked), "the list was not removed")
}

func authorityList(e *env) *cobra.Command {
	head := []string{"ID", "NAME", "SUBJECT", "UNTIL", "STATE", "MADE KNOWN"}
	return listCommand(e, "list", "List your authorities", op.ListAuthorities, head, func(x client.Authority) []string {
		return []string{x.ID, x.Name, x.Subject, day(x.Expires), authorityState(x), itoa(x.Made)}
	})
}
