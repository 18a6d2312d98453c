package cli

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/base/textfile"
)

func loginServiceCommand(e *env) *cobra.Command {
	head := []string{"NAME", "URL", "FORMAT", "STATE", "DEPENDENT"}
	row := func(x client.LoginService) []string {
		return []string{x.Name, x.URL, x.Format, loginServiceState(x), itoa(x.Dependent)}
	}
	return group("login-service", "Your own HTTPS service that checks the passwords of clients",
		loginServiceCreate(e),
		listCommand(e, "list", "List the login service", op.ListLoginServices, head, row),
		showCommand(e, "show NAME", "Show a login service, and how many clients depend on it", op.GetLoginService, e.printLoginService),
		loginServiceSet(e), loginServiceTest(e), loginServiceClients(e),
		withPreset("disable", "Disconnect and refuse the clients of a login service", loginServiceSet(e), "--disabled"),
		withPreset("enable", "Ask a login service again", loginServiceSet(e), "--disabled=false"),
		loginServiceDelete(e))
}

func loginServiceDelete(e *env) *cobra.Command {
	c := deleteCommand(e, "delete NAME", "Delete a login service and its clients' sessions", op.DeleteLoginService, "login service")
	return runFirst(c, func(ctx context.Context, a []string) error {
		r, err := e.inOrg(ctx)
		if err != nil {
			return err
		}
		x, _ := r.api().GetLoginService(ctx, r.org, a[0]) // deleting does not need the permission to read
		if x.Dependent > 0 {
			e.note("Warning: this locks out the clients that still depend on it: %d.", x.Dependent)
		}
		return nil
	})
}

func loginServiceState(x client.LoginService) string {
	switch {
	case x.Disabled:
		return "disabled"
	case x.Problem != "":
		return "failing"
	case x.Adopt:
		return "adopting"
	}
	return "enabled"
}

func (e *env) printLoginService(x client.LoginService) error {
	request := x.Method
	if x.Form {
		request += " as a form"
	}
	facts := []string{"Login service", x.Name, "URL", x.URL, "Format", x.Format, "Request", request,
		"Fields", strings.Join(x.BodyFields, ", ")}
	if len(x.HeaderNames) > 0 {
		facts = append(facts, "Headers", strings.Join(x.HeaderNames, ", "))
	}
	if x.Refusals != "" {
		facts = append(facts, "Also refuses with", x.Refusals)
	}
	facts = append(facts, "State", loginServiceState(x))
	if x.Problem != "" {
		facts = append(facts, "Problem", x.Problem)
	}
	facts = append(facts, "Adopted users", itoa(x.Adopted), "Dependent clients", itoa(x.Dependent))
	if x.Dependent > 0 {
		facts = append(facts, "Their last login", day(x.LastLogin))
	}
	if x.Noted > 0 {
		facts = append(facts, "With a note", fmt.Sprintf("%d; see keepmq login-service clients %s", x.Noted, x.Name))
	}
	return e.facts(facts...)
}

// loginServiceFlags are the flags that keepmq login-service create and set share.
type loginServiceFlags struct {
	url, format, method, body, headersFile, caFile, refusals string
	form, adopt, disabled                                    bool
}

func (x *loginServiceFlags) add(c *cobra.Command) {
	f := c.Flags()
	f.StringVar(&x.url, "url", "", "its https URL")
	f.StringVar(&x.format, "format", "", "how it answers: emqx, go-auth-status, go-auth-json or go-auth-text")
	f.StringVar(&x.method, "method", "", "POST, GET or PUT (default: POST)")
	f.BoolVar(&x.form, "form", false, "send the body as a form, and not as JSON")
	f.StringVar(&x.body, "body", "", "a JSON object with placeholders such as ${username} (default: username, password and clientid)")
	f.StringVar(&x.headersFile, "headers", "", `file with a "Name: value" on each line, such as the service's key`)
	f.StringVar(&x.caFile, "authority", "", "PEM file with the authority of its certificate (default: the system's)")
	f.StringVar(&x.refusals, "refusals", "", "further statuses with which it refuses a login, as in 404,5xx")
	f.BoolVar(&x.adopt, "adopt", false, "turn each client that it accepts into an MQTT user, with a new session")
	f.BoolVar(&x.disabled, "disabled", false, "refuse its clients")
}

// change returns a request with the given flags and the contents of the files that they name.
func (x *loginServiceFlags) change(c *cobra.Command) (in client.LoginServiceChange, err error) {
	var headers, ca []byte
	if x.headersFile != "" {
		if headers, err = textfile.ReadText(x.headersFile); err != nil {
			return in, fmt.Errorf("read the headers: %w", err)
		}
	}
	if x.caFile != "" {
		if ca, err = textfile.ReadPEM(x.caFile); err != nil {
			return in, fmt.Errorf("read the authority: %w", err)
		}
	}
	return client.LoginServiceChange{
		URL:      ifGiven(c, "url", x.url),
		Format:   ifGiven(c, "format", x.format),
		Method:   ifGiven(c, "method", strings.ToUpper(x.method)),
		Form:     ifGiven(c, "form", x.form),
		Body:     ifGiven(c, "body", x.body),
		Headers:  ifGiven(c, "headers", strings.TrimSpace(string(headers))),
		CA:       ifGiven(c, "authority", string(ca)),
		Refusals: ifGiven(c, "refusals", x.refusals),
		Adopt:    ifGiven(c, "adopt", x.adopt),
		Disabled: ifGiven(c, "disabled", x.disabled),
	}, nil
}

func loginServiceCreate(e *env) *cobra.Command {
	var x loginServiceFlags
	c := newCommand("create NAME --url URL --format FORMAT", "Have a service decide about unknown user names", args(1, 1))
	c.Example = "  keepmq login-service create fleet --url https://auth.example.com/mqtt --format emqx"
	x.add(c)
	for _, name := range []string{"url", "format"} {
		_ = c.MarkFlagRequired(name) // it was added just now
	}
	return e.withOrg(c, func(ctx context.Context, r *remote, a []string) error {
		given, err := x.change(c)
		if err != nil {
			return err
		}
		in := client.NewLoginService{Name: a[0], URL: x.url, Format: x.format, Method: valueOf(given.Method),
			Form: given.Form, Body: given.Body, Headers: given.Headers, CA: given.CA, Refusals: given.Refusals,
			Adopt: given.Adopt, Disabled: given.Disabled}
		return answerOf(r.api().CreateLoginService(ctx, r.org, in)).print(e, e.printLoginService)
	})
}

func loginServiceSet(e *env) *cobra.Command {
	var x loginServiceFlags
	c := newCommand("set NAME", "Change a login service; its clients must log in again", args(1, 1))
	x.add(c)
	return e.withOrg(c, func(ctx context.Context, r *remote, a []string) error {
		in, err := x.change(c)
		if err != nil {
			return err
		}
		if isZero(in) {
			return hint("keepmq login-service set --help lists the settings", "there is nothing to change")
		}
		return answerOf(r.api().UpdateLoginService(ctx, r.org, a[0], in)).print(e, e.printLoginService)
	})
}

func loginServiceTest(e *env) *cobra.Command {
	var in client.LoginTrial
	var stdin bool
	c := newCommand("test NAME --user USER", "Ask a login service about a password, without connecting", args(1, 1))
	c.Long = "The command fails unless the service allows the login. Nobody is adopted."
	c.Example = "  keepmq login-service test fleet --user pump-17 --password-stdin"
	c.Flags().StringVar(&in.User, "user", "", "the user name, without the organisation's prefix")
	c.Flags().StringVar(&in.ClientID, "client", "", "the client id (default: the user name)")
	c.Flags().BoolVar(&stdin, "password-stdin", false, "read the password from standard input")
	_ = c.MarkFlagRequired("user") // it was added just now
	return e.withOrg(c, func(ctx context.Context, r *remote, a []string) error {
		password, err := e.secret(stdin, "KEEPMQ_CLIENT_PASSWORD", "client's password")
		if err != nil {
			return err
		}
		in.Password = password.Reveal()
		verdict, err := r.api().TestLoginService(ctx, r.org, a[0], in)
		if err := answerOf(verdict, err).print(e, e.printLoginVerdict); err != nil {
			return err
		}
		if verdict.Result != "allowed" {
			return errors.New("this login would be refused")
		}
		return nil
	})
}

func (e *env) printLoginVerdict(v client.LoginVerdict) error {
	facts := []string{"Result", v.Result, "Took", itoa(v.Milliseconds) + " ms"}
	switch {
	case v.Reason != "":
		facts = append(facts, "Reason", v.Reason)
	case v.Superuser:
		facts = append(facts, "Rules", "all topics of the organisation, as a superuser")
	default:
		facts = append(facts, "Rules", strings.Join(append([]string{"the organisation's"}, v.Rules...), "; "))
	}
	if !v.Expires.IsZero() {
		facts = append(facts, "Expires", day(v.Expires))
	}
	for _, note := range v.Notes {
		facts = append(facts, "Note", note)
	}
	return e.facts(facts...)
}

func loginServiceClients(e *env) *cobra.Command {
	var q client.ListLoginClientsQuery
	c := newCommand("clients NAME", "List the user names that still depend on a login service", args(1, 1))
	pageFlags(c, &q.Limit, &q.After)
	row := func(x client.LoginClient) []string { return []string{x.Name, day(x.LastLogin), x.Note} }
	return e.withOrg(c, func(ctx context.Context, r *remote, a []string) error {
		return listOf(r.pagedAPI().ListLoginClients(ctx, r.org, a[0], q)).printPage(e, []string{"USER", "LAST LOGIN", "NOTE"}, row)
	})
}
