package node

import (
	"context"
	"crypto/x509"
	"errors"
	"strings"

	"github.com/keepmq/keepmq/internal/broker/brokerlink"
	"github.com/keepmq/keepmq/internal/cluster/replica"
	"github.com/keepmq/keepmq/internal/iam/geoip"
	"github.com/keepmq/keepmq/internal/iam/replicalogin"
	"github.com/keepmq/keepmq/internal/integration/quickstart"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/operations/backup"
	"github.com/keepmq/keepmq/internal/storage/store"
)

var errQuickstartLogin = errors.New("the leader decides about the organisation quickstart")

// openLogins prepares checkLogin on a storing node.
func (m *Member) openLogins() {
	c := replicalogin.Config{
		Master:   m.folder.master(m.config),
		Log:      m.log,
		Now:      m.cluster.Now, // one wrong clock must not end a lock, or prolong a token
		Limits:   m.config.Limits.CapSessionExpiry(m.config.MQTT.MaxSessionExpiry),
		Restored: readRestores,
	}
	if file := m.config.CountryDatabase; file != "" {
		countries, err := geoip.Open(file)
		if err != nil { // the setup then differs from the leader's
			m.log.Warn("cannot open the country database; this node passes all logins to the leader of control", "err", err)
		} else {
			m.countries = countries
			c.Country = countries.Of
		}
	}
	c.Setup = grantSetup(m.version, m.config, m.countries)
	m.logins = replicalogin.New(c)
}

func (m *Member) closeLogins() error {
	if m.countries == nil {
		return nil
	}
	return m.countries.Close()
}

// checkLogin is a brokerlink.ReplicaCheck.
func (m *Member) checkLogin(ctx context.Context, readIndex uint64, c auth.Credentials) (brokerlink.Admission, error) {
	if m.config.MQTT.Quickstart && strings.Contains(c.ClientID, string(quickstart.Org)) {
		return brokerlink.Admission{}, errQuickstartLogin
	}
	var result replicalogin.Result
	err := m.cluster.ReadControl(func(control *replica.Control) (err error) {
		r := replicalogin.Replica{DB: control.Database(), Applied: control.DatabaseApplied()}
		result, err = m.logins.Check(ctx, r, readIndex, c)
		return err
	})
	return brokerlink.Admission(result), err
}

// checkChain is a brokerlink.ChainCheck.
func (m *Member) checkChain(ctx context.Context, readIndex uint64, chain []*x509.Certificate) error {
	return m.cluster.ReadControl(func(control *replica.Control) error {
		r := replicalogin.Replica{DB: control.Database(), Applied: control.DatabaseApplied()}
		return m.logins.CheckChain(ctx, r, readIndex, chain)
	})
}

// readRestores returns Node.lastRestore for a replica.
func readRestores(ctx context.Context, db store.Viewer) (func(auth.OrgID) string, error) {
	gaps, err := backup.ReadGaps(ctx, db)
	if err != nil {
		return nil, err
	}
	return func(org auth.OrgID) string {
		gap, ok := gaps[org]
		return restoreText(gap, ok)
	}, nil
}

// noteAdmitted counts a login that a replica has checked, and records the use of its credential.
func (n *Node) noteAdmitted(ref auth.Ref) {
	n.replicaLogins.Add(1)
	n.registry.Verifier.NoteUse(ref)
}
