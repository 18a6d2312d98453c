package cli

import (
	"context"
	"encoding/pem"
	"fmt"
	"net/http"
	"slices"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/integration/mosquitto"
	"github.com/keepmq/keepmq/internal/pki/ca"
)

// maxImportedUsers is how many users an imported authority may register.
const maxImportedUsers = 100_000

// anyClient makes %c stand for any client id, as it does in Mosquitto.
func (m *mover) anyClient(ctx context.Context) error {
	m.warnings = append(m.warnings, "%c in patterns stands for any client id, as in Mosquitto, so every user can use the %c topics of every other; "+
		"to end that, assign ids with keepmq user set --client, then run: keepmq org client-ids assigned")
	if m.dry {
		return nil
	}
	_, err := m.r.api().PutClientIDRule(ctx, m.id, client.ClientIDRule{Any: true})
	return err
}

// authority adds a CA unless it exists, and marks it as trusted if the caller may vouch for it.
func (m *mover) authority(ctx context.Context, a mosquitto.Authority) error {
	name := a.Certificate.Subject.String()
	text := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: a.Certificate.Raw}))
	have, err := m.r.api().ListAuthorities(ctx, m.id)
	if err != nil {
		return m.leaveAuthority(name, err)
	}
	var x client.Authority
	became := importThere
	switch n := slices.IndexFunc(have.Items, func(x client.Authority) bool { return x.Certificate == text }); {
	case n >= 0:
		x = have.Items[n]
	case m.dry:
		became = importWould
	default:
		// Mosquitto never fetches the revocation lists that certificates name, so they may be unreachable.
		in := client.CreateAuthorityRequest{Certificate: text, Identity: string(a.Identity), Crl: string(a.CRL), Unchecked: true}
		if a.RegisterUsers && m.refused {
			m.left = append(m.left, "certificates whose names no file lists: a user that was left out would come back without its rules")
		} else if a.RegisterUsers {
			in.RegisterUsers, in.Most = true, maxImportedUsers
		}
		x, err = m.r.api().CreateAuthority(ctx, m.id, in)
		if err != nil {
			return m.leaveAuthority(name, err)
		}
		became = importMade
	}
	m.done = append(m.done, imported{Kind: "authority", Name: name, Became: became})
	if len(a.CRL) > 0 && !m.dry {
		m.next = append(m.next, fmt.Sprintf("whenever the crlfile changes, upload it: keepmq authority set %s --crl FILE --org %s", x.ID, m.id))
	}
	if m.dry || !x.Proved.IsZero() {
		return nil
	}
	return m.vouch(ctx, x, a.Identity)
}

// vouch marks an authority as trusted if the caller is an administrator. It tells any other caller how to prove the authority.
func (m *mover) vouch(ctx context.Context, x client.Authority, identity ca.Identity) error {
	_, err := m.r.api().VouchForAuthority(ctx, m.id, x.ID)
	switch {
	case hasStatus(err, http.StatusForbidden):
		m.next = append(m.next, fmt.Sprintf("authority %q lets nobody in yet. Have it sign a certificate with the common name %s, and run: "+
			"keepmq authority prove %s FILE --org %s; or ask a server administrator to run: keepmq authority vouch %[3]s --org %[4]s", x.Subject, x.Code, x.ID, m.id))
		return nil
	case err != nil:
		return m.leaveAuthority(x.Subject, err)
	case identity.IsName():
		m.warnings = append(m.warnings, fmt.Sprintf("you vouched for authority %q: every certificate that it signs can sign in with the name that it has", x.Subject))
	}
	return nil
}

// leaveAuthority reports an authority that the server refuses. It returns any other error.
func (m *mover) leaveAuthority(name string, err error) error {
	refusals := []int{http.StatusForbidden, http.StatusConflict, http.StatusRequestEntityTooLarge, http.StatusUnprocessableEntity}
	if !slices.Contains(refusals, statusOf(err)) {
		return err
	}
	m.left = append(m.left, "authority "+name+": "+m.e.describe(err))
	return nil
}

// nextSteps says what is left to do so that clients can connect as they are.
func (m *mover) nextSteps(ctx context.Context, listeners []mosquitto.Listener) {
	// Only administrators may ask; everybody else gets the advice.
	current, err := m.r.api().GetDefaultOrg(ctx)
	if err != nil || current.Org != m.id {
		m.next = append(m.next, "let clients keep their user names (needs a server administrator): keepmq server default-org "+m.id)
	}
	m.next = append(m.next,
		"if messages exceed 1 MiB, as Zigbee2MQTT's list of devices can, raise client.packet and client.payload: keepmq limit set",
		"copy the retained messages with a bridge, and check them with keepmq bridge sync; see: keepmq manual guides/mosquitto")
	var chosen mosquitto.Listener
	for _, l := range listeners {
		switch {
		case l.Certificate == "":
			m.next = append(m.next, fmt.Sprintf("switch the clients of port %s to TLS; KeepMQ has no port without it", l.Port))
		case chosen.Port == "":
			chosen = l
			m.next = append(m.next, fmt.Sprintf("stop Mosquitto, and restart KeepMQ with its port and certificate; in keepmq.yaml: "+
				"mqtt: {listen: %q} and tls: {certificate: %q, key: %q}", ":"+l.Port, l.Certificate, l.Key))
		default:
			m.next = append(m.next, fmt.Sprintf("forward port %s to port %s; KeepMQ serves MQTT and WebSocket on one port", l.Port, chosen.Port))
		}
	}
}
