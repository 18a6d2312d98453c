package cli

import (
	"errors"
	"net/http"
	"strings"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/internal/base/secret"
)

// linkCode returns the code in a link from an e-mail; the code alone will do.
func linkCode(link secret.String) string {
	s := strings.TrimSpace(link.Reveal())
	return s[strings.LastIndexByte(s, '/')+1:]
}

func meConfirm(e *env) *cobra.Command {
	return &cobra.Command{
		Use: "confirm-email", Short: "Confirm your e-mail address with the code that was sent there", Args: args(0, 0),
		RunE: func(c *cobra.Command, _ []string) error {
			r, err := e.remote()
			if err != nil {
				return err
			}
			code, err := e.code()
			if err != nil {
				return err
			}
			return one(c.Context(), e, r, http.MethodPost, "/me/email", map[string]string{"code": code.Reveal()}, e.printMe)
		},
	}
}

// stranger returns the server for a command that needs nobody to be signed in.
func (e *env) stranger(c *cobra.Command) (*remote, error) {
	s, err := e.load()
	if err != nil {
		s = saved{} // nothing is saved: the flags say it
	}
	r, err := e.loginServer(c, s)
	if err != nil {
		return nil, err
	}
	r.token = secret.String{}
	return r, nil
}

func meForgotten(e *env) *cobra.Command {
	return &cobra.Command{
		Use: "forgotten EMAIL", Short: "Request a password reset link", Args: args(1, 1),
		RunE: func(c *cobra.Command, a []string) error {
			r, err := e.stranger(c)
			if err != nil {
				return err
			}
			if err := r.open(c.Context(), http.MethodPost, "/sign-in/forgotten", map[string]string{"email": a[0]}, nil); err != nil {
				return err
			}
			return e.done("If this is the confirmed address of an account, it will get a reset link. Open it, or give it to: keepmq me reset")
		},
	}
}

func meReset(e *env) *cobra.Command {
	return &cobra.Command{
		Use: "reset", Short: "Set a new password with the link that was sent to you", Args: args(0, 0),
		Long: "Asks for the link and the new password. Without a terminal both come on standard input, one on each\n" +
			"line, and on a third the code of your second factor, if you have one. This signs you out everywhere.",
		RunE: func(c *cobra.Command, _ []string) error {
			r, err := e.stranger(c)
			if err != nil {
				return err
			}
			link, fresh, code, err := e.threeSecrets("Link", "New password")
			if err != nil {
				return err
			}
			in := map[string]string{"link": linkCode(link), "password": fresh.Reveal()}
			if code.Reveal() != "" {
				in["code"] = code.Reveal()
			}
			err = r.open(c.Context(), http.MethodPost, "/sign-in/reset", in, nil)
			if refused := new(remoteError); errors.As(err, &refused) && strings.Contains(err.Error(), "second factor") && in["code"] == "" {
				code, asked, ask := e.ask("Code of your second factor")
				if !asked || ask != nil {
					return errors.Join(err, ask)
				}
				in["code"] = code.Reveal()
				err = r.open(c.Context(), http.MethodPost, "/sign-in/reset", in, nil)
			}
			if err != nil {
				return err
			}
			return e.done("The password is set. Sign in with: keepmq login --email ADDRESS")
		},
	}
}

func meDisown(e *env) *cobra.Command {
	return &cobra.Command{
		Use: "disown", Short: "Report activity that was not yours, with the link from the notice", Args: args(0, 0),
		Long: "You are signed out everywhere, and get a password reset link.",
		RunE: func(c *cobra.Command, _ []string) error {
			r, err := e.stranger(c)
			if err != nil {
				return err
			}
			link, asked, err := e.ask("Link")
			if !asked {
				link, err = e.secret(true, "", "link")
			}
			if err != nil {
				return err
			}
			if err := r.open(c.Context(), http.MethodPost, "/sign-in/disown", map[string]string{"link": linkCode(link)}, nil); err != nil {
				return err
			}
			return e.done("You are signed out everywhere, and will get a password reset link.")
		},
	}
}
