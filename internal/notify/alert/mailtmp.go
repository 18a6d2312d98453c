package alert

import (
	"errors"

	gomail "github.com/wneessen/go-mail"

	"github.com/keepmq/keepmq/internal/base/errs"
)

func mailServerIsAway(err error) bool {
	refused, answered := errors.AsType[*gomail.SendError](err)
	return errs.CodeOf(err) == errs.Unavailable && (!answered || refused.Reason == gomail.ErrSMTPMailFrom)
}

func mailMayHaveArrived(err error) bool {
	refused, ok := errors.AsType[*gomail.SendError](err)
	return ok && refused.Reason == gomail.ErrSMTPDataClose && refused.ErrorCode() == 0
}
