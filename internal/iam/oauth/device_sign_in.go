package oauth

import (
	"context"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/people"
	"github.com/keepmq/keepmq/internal/iam/tokens"
)

// CommandLine is the client that people sign in to on another screen (RFC 8628).
const CommandLine = "keepmq-cli"

const (
	// SignInRequestLife is how long a person has to approve a sign-in elsewhere.
	SignInRequestLife = 10 * time.Minute
	// SignInRequestPause is how long a client waits before it asks again.
	SignInRequestPause = 2 * time.Second

	// userLetters make no words and are not taken for one another (RFC 8628 §6.1).
	userLetters = "BCDFGHJKLMNPQRSTVWXZ"
)

// A SignInRequest is a command line that somebody wants to sign in.
type SignInRequest struct {
	Code    string // that its person sees there, and compares
	Address string
	Agent   string
}

// AskSignIn begins the sign-in of a command line: a person approves it in the
// console, by the code that is shown, and device is what it is then taken with.
func (r *Service) AskSignIn(address, agent string) (device secret.String, x SignInRequest, err error) {
	device = tokens.NewToken()
	code := tokens.Random(userLetters, 8)
	for r.waiting.has("user " + code) {
		code = tokens.Random(userLetters, 8)
	}
	x = SignInRequest{Code: code[:4] + "-" + code[4:], Address: iam.Clip(address), Agent: iam.Clip(agent)}
	now := r.core.Now()
	if !r.waiting.add(&request{ends: now.Add(SignInRequestLife), address: x.Address, agent: x.Agent}, now, "user "+code, "device "+device.Reveal()) {
		return secret.String{}, x, errs.Wrap(errs.Exhausted, oauthCode("temporarily_unavailable"), "too many sign-ins are pending; try again in a few minutes")
	}
	return device, x, nil
}

// userCode returns the name of a request by the code as a person typed it.
func userCode(s string) string {
	return "user " + strings.Map(func(c rune) rune {
		if c == '-' || c == ' ' {
			return -1
		}
		return c
	}, strings.ToUpper(s))
}

var errNoRequest = errs.E(errs.NotFound, "this code is wrong, too old or already used; start the sign-in again")

// SignInRequest returns what waits under a code for a, a person, to approve.
func (r *Service) SignInRequest(a iam.Actor, code string) (x SignInRequest, err error) {
	if !a.Self() {
		return x, errs.E(errs.Denied, "only a person can sign in")
	}
	r.waiting.with(userCode(code), r.core.Now(), func(q *request) {
		if q == nil || q.decided {
			err = errNoRequest
			return
		}
		c := strings.TrimPrefix(userCode(code), "user ")
		x = SignInRequest{Code: c[:4] + "-" + c[4:], Address: q.address, Agent: q.agent}
	})
	return x, err
}

// DecideSignIn approves or refuses what waits under a code. Whoever holds the other
// half of it is then signed in as a.
func (r *Service) DecideSignIn(a iam.Actor, code string, approve bool) error {
	if _, err := r.SignInRequest(a, code); err != nil {
		return err
	}
	err := errNoRequest
	r.waiting.with(userCode(code), r.core.Now(), func(q *request) {
		if q != nil && !q.decided {
			q.decided, q.approved, q.by, err = true, approve, a, nil
		}
	})
	return err
}

// TakeSignIn returns the session of a command line that was approved.
func (r *Service) TakeSignIn(ctx context.Context, device secret.String, address, agent string) (Tokens, error) {
	var by iam.Actor
	err := errOldDevice
	now := r.core.Now()
	r.waiting.with("device "+device.Reveal(), now, func(q *request) {
		switch {
		case q == nil || q.taken:
		case q.decided && !q.approved:
			q.taken, err = true, errNotApproved
		case q.decided:
			q.taken, by, err = true, q.by, nil
		case now.Sub(q.polled) < SignInRequestPause/2:
			err = errTooFast
		default:
			q.polled, err = now, errPending
		}
	})
	if err != nil {
		return Tokens{}, err
	}
	token := tokens.NewToken()
	s, err := r.delegate(ctx, by, delegated{purpose: people.ForCLI, token: token}, address, agent)
	return Tokens{Access: token, Expires: s.Expires, Whole: true}, err
}
