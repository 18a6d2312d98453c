package oauth

import (
	"errors"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
)

// An oauthCode is the cause within a refusal that OAuth has a name for.
type oauthCode string

func (c oauthCode) Error() string { return string(c) }

// OAuthCode returns the name that OAuth (RFC 6749 §5.2, RFC 8628 §3.5) has for a
// refusal, or "".
func OAuthCode(err error) string {
	var c oauthCode
	errors.As(err, &c)
	return string(c)
}

// The refusals of the token endpoint that clients act upon.
var (
	errPending     = errs.Wrap(errs.Denied, oauthCode("authorization_pending"), "the sign-in is not approved yet; poll again")
	errTooFast     = errs.Wrap(errs.Exhausted, oauthCode("slow_down"), "you are polling too often")
	errNotApproved = errs.Wrap(errs.Denied, oauthCode("access_denied"), "it was refused")
	errOldDevice   = errs.Wrap(errs.Denied, oauthCode("expired_token"), "the code is unknown, was used or is too old; start again")
	errGrant       = errs.Wrap(errs.Denied, oauthCode("invalid_grant"), "the code or refresh token is wrong, used or expired")
	errClient      = errs.Wrap(errs.Unauthenticated, oauthCode("invalid_client"), "there is no such client")
)

// badRequest refuses a request that is not as OAuth wants it.
func badRequest(format string, args ...any) error {
	return errs.Wrap(errs.Invalid, oauthCode("invalid_request"), errs.Message(errs.E(errs.Invalid, format, args...)))
}

// BadScope refuses a scope.
func BadScope(message string) error {
	return errs.Wrap(errs.Invalid, oauthCode("invalid_scope"), message)
}

// UnsupportedGrant refuses a grant type that there is not.
func UnsupportedGrant(name string) error {
	return errs.Wrap(errs.Invalid, oauthCode("unsupported_grant_type"), "there is no grant type "+iam.Clip(name))
}
