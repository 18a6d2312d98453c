package opcua

import (
	"errors"
	"fmt"
	"strings"

	"github.com/gopcua/opcua/ua"
)

// good reports whether a status is neither uncertain nor bad.
func good(status ua.StatusCode) bool { return status>>30 == 0 }

// code returns a status without its flags.
func code(status ua.StatusCode) ua.StatusCode { return status &^ 0xFFFF }

// describe returns the standard's name for a status, and its explanation.
func describe(status ua.StatusCode) string {
	known, ok := ua.StatusCodes[code(status)]
	if !ok {
		return fmt.Sprintf("status 0x%08X", uint32(status))
	}
	return fmt.Sprintf("%s (%s)", strings.TrimPrefix(known.Name, "Status"), strings.TrimSuffix(known.Text, "."))
}

// A refusedError is a server's refusal of one request. The session is still usable.
type refusedError struct{ status ua.StatusCode }

func (e refusedError) Error() string { return describe(e.status) }

// refusal returns the status with which the server refused a request, or 0 for any other error.
func refusal(err error) ua.StatusCode {
	var refused refusedError
	if errors.As(err, &refused) {
		return refused.status
	}
	return 0
}

// ignoreRefusal returns nil for a request that the server refused.
func ignoreRefusal(err error) error {
	if errors.As(err, new(refusedError)) {
		return nil
	}
	return err
}

// serviceError returns the error that a service result stands for, if any.
func serviceError(status ua.StatusCode) error {
	if good(status) {
		return nil
	}
	switch code(status) {
	case ua.StatusBadSessionIDInvalid, ua.StatusBadSessionClosed, ua.StatusBadSessionNotActivated,
		ua.StatusBadSecureChannelIDInvalid, ua.StatusBadShutdown, ua.StatusBadServerHalted:
		return fmt.Errorf("the server ended the session: %s", describe(status))
	}
	return refusedError{code(status)}
}

// tooLarge reports whether a request might succeed with fewer nodes.
func tooLarge(status ua.StatusCode) bool {
	switch status {
	case ua.StatusBadTooManyOperations, ua.StatusBadRequestTooLarge, ua.StatusBadResponseTooLarge,
		ua.StatusBadEncodingLimitsExceeded, ua.StatusBadTCPMessageTooLarge, ua.StatusBadOutOfMemory:
		return true
	}
	return false
}

// missing reports whether a status says that a node does not exist.
func missing(status ua.StatusCode) bool {
	return code(status) == ua.StatusBadNodeIDUnknown || code(status) == ua.StatusBadNodeIDInvalid
}
