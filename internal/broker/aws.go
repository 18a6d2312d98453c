package broker

import (
	"context"
	"encoding/json"
	"net/http"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// rejectTimeout bounds how long a connection's reader waits for room for a rejection.
const rejectTimeout = time.Second

// rejectAsAWS answers a request to an unsupported AWS IoT service on its /rejected topic, and reports whether it did.
// MQTT 3.1.1 could only close the connection, and AWS's SDKs would then reconnect and repeat the request for ever.
func (c *conn) rejectAsAWS(request string, refusal error) bool {
	name, ok := c.grant.Load().AWSRejection(request)
	if !ok || c.version >= mqtt.V5 {
		return false
	}
	const code = "NotServed"
	reason := errs.Message(refusal)
	answer := map[string]any{"statusCode": http.StatusForbidden, "errorCode": code, "errorMessage": reason}
	if strings.Contains(request, "/defender/") {
		answer = map[string]any{"status": "REJECTED", "statusDetails": map[string]string{"ErrorCode": code, "ErrorMessage": reason}}
	}
	payload, err := json.Marshal(answer)
	if err != nil {
		return false
	}
	c.block()
	ctx, cancel := context.WithTimeout(c.ctx, rejectTimeout)
	defer cancel()
	return c.sendDirect(ctx, &Direct{To: Recipient{Who: c.id.Owner}, Topic: name, Payload: payload}, engine.Delivery{}) == Written
}
