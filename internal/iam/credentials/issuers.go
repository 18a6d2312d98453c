package credentials

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/access"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/tokens"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/auth/jwt"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// An Issuer is an identity provider whose signed tokens let clients of an
// organisation in. A token stands for the device, gateway, application or user
// whose ID is in its claim: "type:id", the API key or the user name. It lets
// nobody in who does not exist here, unless Unregistered is set.
type Issuer struct {
	Org        auth.OrgID
	Name       string
	Issuer     string   // what tokens have in "iss"
	Audience   string   // what tokens have in "aud", maybe with others
	Claim      string   // the claim that says whose token it is; "sub" when empty
	Algorithms []string // with which tokens may be signed
	Keys       jwt.Keys // if they are fetched: the last good ones
	IssuerOptions
	Version int // counts its changes
	Created time.Time
	Changed time.Time
	uid     string
}

// MaxIssuers bounds the issuers of one organisation.
const MaxIssuers = 16

// IssuerColumns lists the columns of one issuer, in the order ScanRow reads them.
const IssuerColumns = requiredColumns + `, ` + optionColumns

const requiredColumns = `org, name, uid, version, issuer, audience, claim, algorithms, keys, created_at, changed_at`

// ScanRow reads the value from a database row.
func (i *Issuer) ScanRow(row store.Scanner) error {
	var algorithms, keys string
	required := []any{&i.Org, &i.Name, &i.uid, &i.Version, &i.Issuer, &i.Audience, &i.Claim,
		&algorithms, &keys, store.UnixTime(&i.Created), store.UnixTime(&i.Changed)}
	err := row.Scan(append(required, i.columns()...)...)
	if err != nil {
		return err
	}
	if err := json.Unmarshal([]byte(algorithms), &i.Algorithms); err != nil {
		return fmt.Errorf("decode algorithms: %w", err)
	}
	i.Keys, err = jwt.ParseKeys([]byte(keys))
	return errs.While("decode keys", err)
}

func noIssuer(name string) error { return errs.E(errs.NotFound, "issuer %q not found", name) }

// check checks i and fills in what has a default.
func (i *Issuer) check() error {
	var bad iam.Mistakes
	bad.Add(auth.CheckName("name", i.Name))
	if i.Claim == "" {
		i.Claim = "sub"
	}
	for _, f := range []struct {
		name, value string
		most        int
	}{{"issuer", i.Issuer, 500}, {"audience", i.Audience, 500}, {"claim", i.Claim, 100}} {
		if f.value == "" {
			bad.Add(errs.E(errs.Invalid, "%s must not be empty", f.name))
		}
		bad.Add(iam.CheckIdentifier(f.name, f.value, f.most))
	}
	if len(i.Algorithms) == 0 && i.Fetches() {
		i.Algorithms = jwt.Algorithms() // each key still verifies only those of its type
	}
	var err error
	i.Algorithms, err = jwt.ParseAlgorithms(i.Algorithms)
	bad.Add(err)
	if len(i.Keys.IDs()) == 0 && !i.Fetches() {
		bad.Add(errs.E(errs.Invalid, "keys must not be empty; give jwks, jwks_url or discover"))
	}
	bad.Add(i.checkOptions())
	return bad.Err()
}

// detail describes i for the audit record.
func (i *Issuer) detail() map[string]any {
	detail := map[string]any{"issuer": i.Issuer, "audience": i.Audience, "claim": i.Claim,
		"algorithms": i.Algorithms, "keys": i.Keys.IDs(), "version": i.Version}
	i.describe(detail)
	return detail
}

// encoded returns the columns of i that hold JSON.
func (i *Issuer) encoded() (algorithms, keys string, err error) {
	a, err := json.Marshal(i.Algorithms)
	if err != nil {
		return "", "", fmt.Errorf("encode algorithms: %w", err)
	}
	k, err := i.Keys.Document()
	return string(a), string(k), err
}

var errTwoKeySources = errs.E(errs.Invalid, "give only one of jwks, jwks_url and discover")

// CreateIssuer has an organisation accept the tokens of an issuer. If its keys are fetched,
// the first fetch must succeed.
func (r *Service) CreateIssuer(ctx context.Context, a iam.Actor, i Issuer) (Issuer, error) {
	ctx, _, err := r.access.Permit(ctx, a, i.Org, rbac.IssuerWrite, rbac.WholeOrg)
	if err != nil {
		return Issuer{}, err
	}
	if err := i.check(); err != nil {
		return Issuer{}, err
	}
	if i.Fetches() {
		if len(i.Keys.IDs()) > 0 {
			return Issuer{}, errTwoKeySources
		}
		i.Keys, err = r.fetchKeys(ctx, &i)
		if err != nil {
			return Issuer{}, err
		}
	}
	i.Version, i.Created = 1, r.core.Now()
	i.Changed = i.Created
	err = r.core.Change(ctx, a, func(tx *store.Tx) (iam.Effect, error) {
		e := iam.Effect{Org: i.Org, Action: "issuer.create", Target: i.Name, Detail: i.detail(), Issuers: true}
		if err := i.useOwnTopics(ctx, tx, &e); err != nil {
			return e, err
		}
		return e, insertIssuer(ctx, tx, &i)
	})
	if err != nil {
		return Issuer{}, err
	}
	r.reportSkipped(ctx, &i, i.Keys)
	if i.Fetches() {
		r.refreshes.note(i.uid, i.Created, i.Keys, nil)
	}
	return i, nil
}

func insertIssuer(ctx context.Context, tx *store.Tx, i *Issuer) error {
	if _, err := records.ReadOrg(ctx, tx, i.Org); err != nil {
		return err
	}
	service, err := records.LoginServiceName(ctx, tx, i.Org)
	if err != nil {
		return err
	}
	if service == i.Name { // their clients would have the same principals
		return errs.E(errs.Conflict, "name %q is that of the login service; choose another", i.Name)
	}
	var n int
	if err := tx.QueryRowContext(ctx, `SELECT COUNT(*) FROM issuer WHERE org = $1`, i.Org).Scan(&n); err != nil {
		return fmt.Errorf("count issuers: %w", err)
	}
	if n >= MaxIssuers {
		return errs.E(errs.Exhausted, "an organisation may have at most %d issuers", MaxIssuers)
	}
	algorithms, keys, err := i.encoded()
	if err != nil {
		return err
	}
	i.uid = tokens.NewUID()
	const q = `INSERT INTO issuer (` + requiredColumns + `) VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11)`
	_, err = tx.ExecContext(ctx, q, i.Org, i.Name, i.uid, i.Version, i.Issuer, i.Audience, i.Claim, algorithms, keys,
		i.Created.UnixMicro(), i.Changed.UnixMicro())
	if store.IsUnique(err) {
		return errs.E(errs.Conflict, "issuer %q exists, or another one has the same iss", i.Name)
	}
	if err != nil {
		return fmt.Errorf("insert issuer: %w", err)
	}
	return writeOptions(ctx, tx, i)
}

// Issuers lists the issuers of an organisation by name.
func (r *Service) Issuers(ctx context.Context, a iam.Actor, org auth.OrgID, p iam.Page) ([]Issuer, string, error) {
	ctx, _, err := r.access.Permit(ctx, a, org, rbac.IssuerRead, rbac.Shared)
	if err != nil {
		return nil, "", err
	}
	size, err := p.Size()
	if err != nil {
		return nil, "", err
	}
	key, err := p.Position("issuer", 1)
	if err != nil {
		return nil, "", err
	}
	const q = `SELECT ` + IssuerColumns + ` FROM issuer WHERE org = $1 AND name > $2 ORDER BY name LIMIT $3`
	all, err := iam.List[Issuer](ctx, r.core, q, org, key[0], size+1)
	if err != nil {
		return nil, "", err
	}
	all, next := iam.Cut(all, size, func(i Issuer) string { return iam.Cursor("issuer", i.Name) })
	return all, next, nil
}

// Issuer returns one issuer.
func (r *Service) Issuer(ctx context.Context, a iam.Actor, org auth.OrgID, name string) (Issuer, error) {
	ctx, _, err := r.access.Permit(ctx, a, org, rbac.IssuerRead, rbac.Shared)
	if err != nil {
		return Issuer{}, err
	}
	return r.storedIssuer(ctx, org, name)
}

func (r *Service) storedIssuer(ctx context.Context, org auth.OrgID, name string) (Issuer, error) {
	return store.Read(ctx, r.core, func(tx *store.Tx) (Issuer, error) {
		if _, err := records.ReadOrg(ctx, tx, org); err != nil {
			return Issuer{}, err
		}
		return readIssuer(ctx, tx, org, name)
	})
}

func readIssuer(ctx context.Context, tx *store.Tx, org auth.OrgID, name string) (Issuer, error) {
	const q = `SELECT ` + IssuerColumns + ` FROM issuer WHERE org = $1 AND name = $2`
	return iam.One[Issuer](tx.QueryRowContext(ctx, q, org, name), noIssuer(name))
}

// UpdateIssuer changes an issuer; what is empty in to stays as it is, and its options are
// ignored. edit, which may be nil, changes those. Fixed keys in to end the fetching of keys.
// Whoever was let in by a token of it has to authenticate again: what the token was
// checked against is not there any more.
func (r *Service) UpdateIssuer(ctx context.Context, a iam.Actor, to Issuer, edit func(*IssuerOptions)) (Issuer, error) {
	ctx, _, err := r.access.Permit(ctx, a, to.Org, rbac.IssuerWrite, rbac.WholeOrg)
	if err != nil {
		return Issuer{}, err
	}
	apply := func(i *Issuer) error {
		i.take(to)
		if edit != nil {
			edit(&i.IssuerOptions)
		}
		if len(to.Keys.IDs()) > 0 && i.Fetches() {
			return errTwoKeySources
		}
		return i.check()
	}
	before, err := r.storedIssuer(ctx, to.Org, to.Name)
	if err != nil {
		return Issuer{}, err
	}
	planned := before
	if err := apply(&planned); err != nil {
		return Issuer{}, err
	}
	// Other changes must work during an outage of the provider, above all disabling it.
	fetches := planned.Fetches() && planned.keySource() != before.keySource()
	if fetches {
		planned.Keys, err = r.fetchKeys(ctx, &planned)
		if err != nil {
			return Issuer{}, err
		}
	}
	var i Issuer
	err = r.core.Change(ctx, a, func(tx *store.Tx) (e iam.Effect, err error) {
		i, err = readIssuer(ctx, tx, to.Org, to.Name)
		if err != nil {
			return e, err
		}
		if err := apply(&i); err != nil {
			return e, err
		}
		if i.keySource() != planned.keySource() {
			return e, errIssuerChanged
		}
		if fetches {
			i.Keys = planned.Keys
		}
		i.Version++
		i.Changed = r.core.Now()
		e = iam.Effect{Org: i.Org, Action: "issuer.update", Target: i.Name, Detail: i.detail(), Issuers: true, Affected: clientsOf(i.Org, i.Name)}
		e.Detail[access.Readdressed] = fetches || len(to.Keys.IDs()) > 0
		if err := i.useOwnTopics(ctx, tx, &e); err != nil {
			return e, err
		}
		return e, updateIssuer(ctx, tx, &i)
	})
	if err != nil {
		return Issuer{}, err
	}
	r.reportSkipped(ctx, &i, i.Keys)
	if fetches {
		r.refreshes.note(i.uid, i.Changed, i.Keys, nil)
	}
	return i, nil
}

// keySource returns all that decides where the keys of i are fetched.
func (i *Issuer) keySource() [3]string {
	if i.Discover {
		return [3]string{i.Issuer, "", i.CA}
	}
	return [3]string{"", i.JWKSURL, i.CA}
}

// clientsOf returns whom a change of an issuer concerns: anybody in the organisation may have
// a token of it, and its unregistered clients may cease to exist.
func clientsOf(org auth.OrgID, issuer string) []auth.Principal {
	return []auth.Principal{{Org: org}, {Org: org, Kind: auth.External, ID: issuer}}
}

func updateIssuer(ctx context.Context, tx *store.Tx, i *Issuer) error {
	algorithms, keys, err := i.encoded()
	if err != nil {
		return err
	}
	const q = `UPDATE issuer SET version = $3, issuer = $4, audience = $5, claim = $6, algorithms = $7, keys = $8, changed_at = $9
		WHERE org = $1 AND name = $2`
	_, err = tx.ExecContext(ctx, q, i.Org, i.Name, i.Version, i.Issuer, i.Audience, i.Claim, algorithms, keys, i.Changed.UnixMicro())
	if store.IsUnique(err) {
		return errs.E(errs.Conflict, "another issuer has the same iss")
	}
	if err != nil {
		return fmt.Errorf("update issuer: %w", err)
	}
	return writeOptions(ctx, tx, i)
}

// take takes over what is not empty in to.
func (i *Issuer) take(to Issuer) {
	set := func(v *string, to string) {
		if to != "" {
			*v = to
		}
	}
	set(&i.Issuer, to.Issuer)
	set(&i.Audience, to.Audience)
	set(&i.Claim, to.Claim)
	if len(to.Algorithms) > 0 {
		i.Algorithms = to.Algorithms
	}
	if len(to.Keys.IDs()) > 0 {
		i.Keys, i.JWKSURL, i.Discover = to.Keys, "", false
	}
}

// DeleteIssuer has an organisation accept no token of an issuer any more.
// Connections that were made with one end.
func (r *Service) DeleteIssuer(ctx context.Context, a iam.Actor, org auth.OrgID, name string) error {
	ctx, _, err := r.access.Permit(ctx, a, org, rbac.IssuerWrite, rbac.WholeOrg)
	if err != nil {
		return err
	}
	return r.core.Change(ctx, a, func(tx *store.Tx) (iam.Effect, error) {
		e := iam.Effect{Org: org, Action: "issuer.delete", Target: name, Issuers: true, Affected: clientsOf(org, name)}
		if _, err := records.ReadOrg(ctx, tx, org); err != nil {
			return e, err
		}
		res, err := tx.ExecContext(ctx, `DELETE FROM issuer WHERE org = $1 AND name = $2`, org, name)
		return e, store.Found(res, err, noIssuer(name))
	})
}
