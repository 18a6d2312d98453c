package loginservice

import (
	"context"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strconv"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safehttp"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/loginservice/httpauth"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// An Endpoint is one version of an organisation's login service, ready to be asked. It is immutable once it is shared.
type Endpoint struct {
	org              auth.OrgID
	name, uid        string
	version          int
	disabled         bool
	created, changed time.Time
	sealed           []byte // settings, as they are stored

	settings Settings
	requests *httpauth.Template
	web      *safehttp.Client
}

const endpointColumns = `org, name, uid, version, disabled, settings, created_at, changed_at`

// ScanRow reads the value from a database row.
func (e *Endpoint) ScanRow(row store.Scanner) error {
	return row.Scan(&e.org, &e.name, &e.uid, &e.version, &e.disabled, &e.sealed, store.UnixTime(&e.created), store.UnixTime(&e.changed))
}

// Principal returns the unregistered client with a user name.
func (e *Endpoint) Principal(user string) auth.Principal {
	return records.External(e.org, e.name, user)
}

// revision uniquely identifies this version of this service.
func (e *Endpoint) revision() string { return e.uid + ":" + strconv.Itoa(e.version) }

// sealedFor binds the sealed settings to the service.
func (e *Endpoint) sealedFor() []byte { return []byte("login service 1\x00" + e.uid) }

// endpointOf returns the login service of an organisation, or nil.
func (r *Service) endpointOf(ctx context.Context, org auth.OrgID) (*Endpoint, error) {
	cached, generation := r.endpoints.Get(org)
	if cached != nil {
		return *cached, nil
	}
	ctx = iam.ForOrg(ctx, org)
	rows, err := iam.List[Endpoint](ctx, r.core, `SELECT `+endpointColumns+` FROM login_service WHERE org = $1`, org)
	if err != nil {
		return nil, err
	}
	var e *Endpoint
	if len(rows) > 0 {
		e = &rows[0]
		if err := r.unseal(ctx, e); err != nil {
			return nil, iam.Outage.Wrap(err)
		}
	}
	r.endpoints.Put(org, &e, generation)
	return e, nil
}

// named is endpointOf for a request that names the service.
func (r *Service) named(ctx context.Context, org auth.OrgID, name string) (*Endpoint, error) {
	e, err := r.endpointOf(ctx, org)
	if err != nil {
		return nil, err
	}
	if e == nil || e.name != name {
		return nil, notFound(name)
	}
	return e, nil
}

func notFound(name string) error {
	return errs.E(errs.NotFound, "login service %q not found", iam.Clip(name))
}

func (r *Service) unseal(ctx context.Context, e *Endpoint) error {
	sealer, err := r.core.Ring.Sealer(ctx, e.org)
	if err != nil {
		return err
	}
	plain, err := sealer.Open(nil, e.sealed, e.sealedFor())
	if err != nil {
		return fmt.Errorf("open login service: %w", err)
	}
	if err := json.Unmarshal(plain, &e.settings); err != nil {
		return fmt.Errorf("decode login service: %w", err)
	}
	return r.compile(e)
}

func (r *Service) seal(ctx context.Context, e *Endpoint) error {
	plain, err := json.Marshal(e.settings)
	if err != nil {
		return fmt.Errorf("encode login service: %w", err)
	}
	sealer, err := r.core.Ring.Sealer(ctx, e.org)
	if err != nil {
		return err
	}
	e.sealed = sealer.Seal(nil, plain, e.sealedFor())
	return nil
}

// compile checks the settings of e, and makes it ready to be asked.
func (r *Service) compile(e *Endpoint) error {
	requests, err := httpauth.Compile(e.settings.Spec)
	if err != nil {
		return err
	}
	roots, err := e.settings.roots()
	if err != nil {
		return err
	}
	if r.cfg.HTTP == nil {
		return errs.E(errs.Conflict, "this process cannot call login services")
	}
	web := r.cfg.HTTP(roots)
	if transport, ok := web.Transport.(*http.Transport); ok {
		// A handshake for each login would cost the service more than the login. The address is checked at each dial.
		transport.DisableKeepAlives = false
		transport.MaxConnsPerHost, transport.MaxIdleConnsPerHost = maxCalls, maxCalls
		transport.IdleConnTimeout = 30 * time.Second
	}
	e.requests, e.web = requests, safehttp.New(web)
	return nil
}

// call asks the service once. Its error is for the service's owner.
func (e *Endpoint) call(ctx context.Context, request safehttp.Request, now time.Time) (httpauth.Verdict, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	// This is not sent. It lets net/http try again if the service has just closed an idle connection.
	request.Header["X-Idempotency-Key"] = nil
	answer, err := e.web.Send(ctx, request)
	if err != nil {
		return httpauth.Verdict{}, explain(err)
	}
	return e.requests.Read(answer, now)
}

// explain says why a request failed. It drops the cause, which quotes a URL that may have the password.
func explain(err error) error {
	switch {
	case errs.CodeOf(errors.Unwrap(err)) == errs.Denied:
		return errors.New("its address is not on the public internet; an administrator of the server can allow it " +
			"under Server > Local networks, or with routes.allow")
	case errors.Is(err, context.Canceled):
		return errAbandoned
	case errors.Is(err, context.DeadlineExceeded):
		return fmt.Errorf("it did not answer within %v", callTimeout)
	case errors.As(err, new(x509.UnknownAuthorityError)):
		return errors.New("its certificate is from an unknown authority; give that authority as the service's CA (--authority)")
	case errors.As(err, new(x509.HostnameError)), errors.As(err, new(x509.CertificateInvalidError)):
		return errors.New("its certificate has expired, or is not valid for this host")
	case errors.As(err, new(*net.DNSError)):
		return errors.New("its host name cannot be resolved")
	}
	return errors.New("it cannot be reached over HTTPS, or closed the connection")
}
