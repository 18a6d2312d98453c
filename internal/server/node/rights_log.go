package node

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"fmt"

	"github.com/keepmq/keepmq/internal/iam/rightslog"
)

// openRightsLog returns the log of changes of rights, or nil outside a cluster. Separate roles have
// none, because their database can be changed offline between two runs of identity.
func (n *Node) openRightsLog(ctx context.Context) *rightslog.Log {
	if n.replicas() == nil {
		return nil
	}
	log := rightslog.New(n.db, n.grantSetup())
	if err := log.Start(ctx); err != nil { // a full disk must not keep a node from leading
		n.log.Warn("cannot start the log of changes of rights; a change of leader will check all clients again", "err", err)
	}
	return log
}

// grantSetup returns a digest of everything outside the database that Verifier.Renew depends on.
// A leader vouches only for the grants of leaders with the same digest.
func (n *Node) grantSetup() string {
	if n.link != nil {
		return rand.Text() // revocations arrive from a separate certificate authority without an entry in the log
	}
	countries := ""
	if n.countries != nil {
		countries = n.countries.Edition()
	}
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %#v %t %q", n.version, n.config.Limits, n.config.MQTT.Quickstart, countries))
	return hex.EncodeToString(sum[:16])
}
