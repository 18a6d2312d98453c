package node

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"fmt"

	"github.com/keepmq/keepmq/internal/iam/rightslog"
)

func (t *controlTerm) openRightsLog(ctx context.Context) *rightslog.Log {
	log := rightslog.New(t.db, t.grantSetup())
	if err := log.Start(ctx); err != nil { // a full disk must not keep a node from leading
		t.log.Warn("cannot start the log of changes of rights; a change of leader will check all clients again", "err", err)
	}
	return log
}

// grantSetup returns a digest of everything outside the database that Verifier.Renew depends on.
// A leader vouches only for the grants of leaders with the same digest.
func (t *controlTerm) grantSetup() string {
	if t.link != nil {
		return rand.Text() // revocations arrive from a separate certificate authority without an entry in the log
	}
	countries := ""
	if t.countries != nil {
		countries = t.countries.Edition()
	}
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %#v %t %q", t.version, t.config.Limits, t.config.MQTT.Quickstart, countries))
	return hex.EncodeToString(sum[:16])
}
