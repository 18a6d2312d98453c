package people

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/mail"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/access"
	"github.com/keepmq/keepmq/internal/iam/mailqueue"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/tokens"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// An Administrator is a person who administers the server.
type Administrator struct {
	records.Person
	SecondFactor bool
	// The codes with which a new account signs in once, within CodeLife. Only AddAdministrator returns them.
	ConsoleCode, CLICode secret.String
}

// Administrators lists the server's administrators, oldest account first.
func (r *Service) Administrators(ctx context.Context, a iam.Actor) ([]Administrator, error) {
	if err := a.MayAdminister(); err != nil {
		return nil, err
	}
	return store.Read(store.ForAll(ctx), r.core, func(tx *store.Tx) ([]Administrator, error) {
		return readAdministrators(ctx, tx)
	})
}

func readAdministrators(ctx context.Context, tx *store.Tx) ([]Administrator, error) {
	ids, err := store.Column[string](ctx, tx, `SELECT id FROM person WHERE admin ORDER BY created_at, id`)
	if err != nil {
		return nil, fmt.Errorf("list administrators: %w", err)
	}
	all := make([]Administrator, len(ids))
	for i, id := range ids {
		if all[i].Person, err = records.ReadPerson(ctx, tx, id); err != nil {
			return nil, err
		}
		if all[i].SecondFactor, err = records.HasFactor(ctx, tx, id); err != nil {
			return nil, err
		}
	}
	return all, nil
}

// AddAdministrator makes the person with an id or e-mail address an administrator. If nobody has the address, it
// creates an account with the given name or, without a name, one that is named after the address.
func (r *Service) AddAdministrator(ctx context.Context, a iam.Actor, who, name string) (Administrator, error) {
	who = strings.ToLower(strings.TrimSpace(who))
	if err := r.mayChangeAdministrators(ctx, a, who); err != nil {
		return Administrator{}, err
	}
	var added Administrator
	err := r.core.Change(store.ForAll(ctx), a, func(tx *store.Tx) (iam.Effect, error) {
		p, err := findPerson(ctx, tx, who)
		isNew := err != nil && errs.CodeOf(err) == errs.NotFound && strings.Contains(who, "@")
		if isNew {
			added, err = r.insertAdministrator(ctx, tx, who, strings.TrimSpace(name))
		} else if err == nil {
			added, err = promote(ctx, tx, p, who)
		}
		if err != nil {
			return iam.Effect{}, err
		}
		e := iam.Effect{Action: "administrator.add", Target: added.ID, Detail: map[string]any{"new_account": isNew}}
		return e, r.mailAdministrators(ctx, tx, "An administrator was added to the server")
	})
	if err != nil {
		return Administrator{}, err
	}
	return added, nil
}

func (r *Service) mayChangeAdministrators(ctx context.Context, a iam.Actor, who string) error {
	if err := r.MayTakeKeys(ctx, a); err != nil { // the new administrator will have that right too
		return err
	}
	return iam.CheckText("person", who, 254)
}

func (r *Service) insertAdministrator(ctx context.Context, tx *store.Tx, email, name string) (x Administrator, err error) {
	if err := mail.CheckAddress(email); err != nil {
		return x, err
	}
	if name == "" {
		name, _, _ = strings.Cut(email, "@")
	}
	if err := iam.CheckText("name", name, 100); err != nil {
		return x, err
	}
	x.Person = records.Person{Name: name, Email: email, Admin: true, Created: r.core.Now()}
	x.ID = tokens.NewUID()
	if err := records.InsertPerson(ctx, tx, x.Person); err != nil {
		return x, err
	}
	if err := records.SetEmail(ctx, tx, x.ID, email, false); err != nil {
		return x, err
	}
	if x.ConsoleCode, err = InsertCode(ctx, r, tx, x.ID, ForConsole); err != nil {
		return x, err
	}
	x.CLICode, err = InsertCode(ctx, r, tx, x.ID, ForCLI)
	return x, err
}

// promote makes an existing account an administrator. The parameter who is the id or address by which the caller named it.
func promote(ctx context.Context, tx *store.Tx, p records.Person, who string) (Administrator, error) {
	provided, err := store.Value[bool](ctx, tx, `SELECT EXISTS (SELECT 1 FROM sign_in_subject WHERE person = $1 AND NOT joined)`, p.ID)
	switch {
	case err != nil:
		err = fmt.Errorf("look for a sign-in provider: %w", err)
	case p.Admin:
		err = errs.E(errs.Conflict, "%s is an administrator already", who)
	case p.Disabled:
		err = errs.E(errs.Conflict, "the account of %s is disabled; enable it first", who)
	case provided:
		err = errs.E(errs.Conflict, "an organisation's sign-in provider controls the account of %s; give another e-mail address, for a new account", who)
	case who != p.ID && !p.Confirmed: // anybody may have typed that address
		err = errs.E(errs.Conflict, "an account has the address %s, but has not confirmed it; "+
			"give its id instead, which your colleague sees with keepmq whoami --json", who)
	}
	if err != nil {
		return Administrator{}, err
	}
	if err := checkNoOrgReset(ctx, tx, p.ID); err != nil {
		return Administrator{}, err
	}
	if _, err := tx.ExecContext(ctx, `UPDATE person SET admin = TRUE WHERE id = $1`, p.ID); err != nil {
		return Administrator{}, fmt.Errorf("add administrator: %w", err)
	}
	p.Admin = true
	factor, err := records.HasFactor(ctx, tx, p.ID)
	return Administrator{Person: p, SecondFactor: factor}, err
}

// RemoveAdministrator withdraws an administrator's rights at once, including their support access. The account
// and its memberships stay.
func (r *Service) RemoveAdministrator(ctx context.Context, a iam.Actor, who string) error {
	if err := r.mayChangeAdministrators(ctx, a, who); err != nil {
		return err
	}
	return r.core.Change(store.ForAll(ctx), a, func(tx *store.Tx) (iam.Effect, error) {
		p, err := findPerson(ctx, tx, who)
		if err != nil {
			return iam.Effect{}, err
		}
		e := iam.Effect{Action: "administrator.remove", Target: p.ID}
		if !p.Admin {
			return e, errs.E(errs.NotFound, "%s is not an administrator; keepmq server admin list shows them", who)
		}
		if err := r.keepAdministrator(ctx, tx, p.ID); err != nil {
			return e, err
		}
		if err := r.mailAdministrators(ctx, tx, "An administrator was removed from the server"); err != nil {
			return e, err
		}
		for _, q := range []string{`UPDATE person SET admin = FALSE WHERE id = $1`, `DELETE FROM sign_in_code WHERE person = $1`} {
			if _, err := tx.ExecContext(ctx, q, p.ID); err != nil {
				return e, fmt.Errorf("remove administrator: %w", err)
			}
		}
		err = affectPerson(ctx, tx, p.ID, &e)
		return e, err
	})
}

// keepAdministrator refuses to remove an administrator unless another one can sign in.
func (r *Service) keepAdministrator(ctx context.Context, tx *store.Tx, leaving string) error {
	ids, err := store.Column[string](ctx, tx, `SELECT id FROM person WHERE admin AND NOT disabled`)
	if err != nil {
		return fmt.Errorf("list administrators: %w", err)
	}
	if !slices.Contains(ids, leaving) {
		return nil
	}
	for _, id := range ids {
		if id != leaving && r.access.Unlocked(ctx, access.LockedPrincipal(auth.Principal{Kind: auth.Person, ID: id})) == nil {
			return nil
		}
	}
	return errs.E(errs.Conflict, "this is the server's last administrator who can sign in; first add another with keepmq server admin add")
}

// mailAdministrators sends each administrator an e-mail, so that no change among them goes unnoticed.
func (r *Service) mailAdministrators(ctx context.Context, tx *store.Tx, subject string) error {
	if !r.core.Post.Ready() {
		return nil
	}
	all, err := readAdministrators(ctx, tx)
	if err != nil {
		return err
	}
	content := mailqueue.Content{
		Subject: subject, Text: []string{subject + ". The server's audit log says who did it."},
		Button: "See the administrators", Link: "/server/admins",
	}
	for _, x := range all {
		if !x.Confirmed || x.Disabled {
			continue
		}
		letter := mailqueue.Letter{Person: x.ID, Kind: LetterNotice, To: x.Email, Until: r.core.Now().Add(disownLife), Content: content}
		if _, err := r.core.Post.Queue(ctx, tx, letter); err != nil {
			return err
		}
	}
	return nil
}
