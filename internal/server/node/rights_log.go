package node

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"fmt"

	"github.com/keepmq/keepmq/internal/iam/geoip"
	"github.com/keepmq/keepmq/internal/iam/rightslog"
	"github.com/keepmq/keepmq/internal/server/config"
)

func (t *controlTerm) openRightsLog(ctx context.Context) *rightslog.Log {
	setup := grantSetup(t.version, t.member.config, t.countries)
	if t.link != nil {
		setup = rand.Text() // revocations arrive from a separate certificate authority without an entry in the log
	}
	log := rightslog.New(t.db, setup)
	if err := log.Start(ctx); err != nil { // a full disk must not keep a node from leading
		t.log.Warn("cannot start the log of changes of rights; a change of leader will check all clients again", "err", err)
	}
	return log
}

// grantSetup returns a digest of everything outside the database that Verifier.Renew depends on.
// A leader vouches only for the grants of leaders with the same digest, and only replicas with its digest check logins.
//
// c is the configuration before followDisk. Nodes may have different disks, and no front applies the limit of history.
func grantSetup(version string, c config.Config, countries *geoip.Database) string {
	edition := ""
	if countries != nil {
		edition = countries.Edition()
	}
	limits := c.Limits.CapSessionExpiry(c.MQTT.MaxSessionExpiry)
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %#v %t %q", version, limits, c.MQTT.Quickstart, edition))
	return hex.EncodeToString(sum[:16])
}
