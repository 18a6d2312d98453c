package brokerlink

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net/netip"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/cluster/rpc"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
)

// stepTime is how long control waits for the next step of an authentication exchange.
const stepTime = time.Minute

// A login is auth.Credentials on the wire.
type login struct {
	ClientID, Username, ServerName, Method       string
	HasUsername, HasPassword, UnknownCertificate bool
	Password, Certificate                        []byte
	Intermediates                                [][]byte
	Remote                                       netip.AddrPort
}

type step struct {
	Exchange uint64
	Data     []byte
}

type limitsOf struct {
	Org  auth.OrgID
	Type string
}

const (
	verifyChain rpc.Method[[][]byte, none]         = "control.chain"
	verify      rpc.Method[login, verdict]         = "control.verify"
	begin       rpc.Method[login, uint64]          = "control.begin"
	nextStep    rpc.Method[step, verdict]          = "control.step"
	renew       rpc.Method[auth.Ref, verdict]      = "control.renew"
	limits      rpc.Method[limitsOf, quota.Limits] = "control.limits"
)

func loginOf(c auth.Credentials, method string) login {
	l := login{ClientID: c.ClientID, Username: c.Username, ServerName: c.ServerName, Method: method, HasUsername: c.HasUsername,
		HasPassword: c.HasPassword, UnknownCertificate: c.UnknownCertificate, Password: []byte(c.Password.Reveal()), Remote: c.Remote}
	if c.Certificate != nil {
		l.Certificate = c.Certificate.Raw
	}
	l.Intermediates = rawChain(c.Intermediates)
	return l
}

// VerifyClient is a tls.Config's VerifyConnection. While control is away it lets the
// handshake finish, so that the client learns the reason in CONNACK. That is safe because
// the certificate is checked again with the credentials.
func (f *Front) VerifyClient(s tls.ConnectionState) error {
	if len(s.PeerCertificates) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), callTimeout)
	defer cancel()
	if f.askReplicaForChain(ctx, s.PeerCertificates) == nil {
		return nil
	}
	if _, _, err := ask(ctx, f, verifyChain, rawChain(s.PeerCertificates)); errs.CodeOf(err) != errs.Unavailable {
		return err
	}
	return nil
}

// Verify implements auth.Verifier.
func (f *Front) Verify(ctx context.Context, c auth.Credentials) (*auth.Grant, error) {
	g, err := f.askReplica(ctx, c)
	if err == nil {
		return g, nil
	}
	if refused, ok := errors.AsType[refusedByControl](err); ok {
		return nil, refused.error
	}
	v, u, err := ask(ctx, f, verify, loginOf(c, ""))
	if err != nil {
		return nil, err
	}
	return f.grant(ctx, u, v)
}

// Renew implements auth.Verifier.
func (f *Front) Renew(ctx context.Context, r auth.Ref) (*auth.Grant, error) {
	v, u, err := ask(ctx, f, renew, r)
	if err != nil {
		return nil, err
	}
	return f.grant(ctx, u, v)
}

// Limits implements auth.Verifier.
func (f *Front) Limits(ctx context.Context, org auth.OrgID, typ string) (quota.Limits, error) {
	l, _, err := ask(ctx, f, limits, limitsOf{org, typ})
	return l, err
}

// Begin implements auth.Verifier.
func (f *Front) Begin(ctx context.Context, c auth.Credentials, method string) (auth.Exchange, error) {
	id, u, err := ask(ctx, f, begin, loginOf(c, method))
	if err != nil {
		return nil, err
	}
	return &exchange{f, u, id}, nil
}

// An exchange lives in control, and ends with its link.
type exchange struct {
	front *Front
	link  *uplink
	id    uint64 // 0: it is over
}

func (x *exchange) Step(ctx context.Context, data []byte) ([]byte, *auth.Grant, error) {
	if x.id == 0 {
		return nil, nil, errs.E(errs.Unauthenticated, "the authentication exchange is over")
	}
	if err := x.front.Lease(); err != nil {
		return nil, nil, err
	}
	v, err := nextStep.Call(ctx, x.link.conn, step{x.id, data})
	x.id = v.Exchange
	if err != nil || v.Grant == nil {
		return v.Reply, nil, err
	}
	g, err := x.front.grant(ctx, x.link, v)
	return v.Reply, g, err
}

func (p *peer) handleVerifier(m *rpc.Mux) {
	verifier := p.hub.cfg.Broker.Verifier
	p.grants.handle(m)
	nextStep.Handle(m, p.step)
	renewSome.Handle(m, p.renewSome)
	absentRights.Handle(m, p.absentRights)
	verifyChain.Handle(m, func(_ context.Context, chain [][]byte) (none, error) {
		parsed, err := parseChain(chain)
		if err != nil {
			return none{}, err
		}
		return none{}, p.hub.cfg.VerifyClient(tls.ConnectionState{PeerCertificates: parsed})
	})
	verify.Handle(m, func(ctx context.Context, l login) (verdict, error) {
		c, err := p.hub.credentials(l)
		if err != nil {
			return verdict{}, err
		}
		return p.verdict(verifier.Verify(ctx, c))
	})
	begin.Handle(m, func(ctx context.Context, l login) (uint64, error) {
		c, err := p.hub.credentials(l)
		if err != nil {
			return 0, err
		}
		x, err := verifier.Begin(ctx, c, l.Method)
		if err != nil {
			return 0, err
		}
		return p.exchanges.put(x, stepTime)
	})
	renew.Handle(m, func(ctx context.Context, r auth.Ref) (verdict, error) { return p.verdict(verifier.Renew(ctx, r)) })
	limits.Handle(m, func(ctx context.Context, of limitsOf) (quota.Limits, error) {
		return verifier.Limits(ctx, of.Org, of.Type)
	})
}

func (p *peer) step(ctx context.Context, s step) (verdict, error) {
	x, ok := p.exchanges.take(s.Exchange)
	if !ok {
		return verdict{}, errs.E(errs.Unavailable, "the authentication exchange has timed out")
	}
	reply, g, err := x.Step(ctx, s.Data)
	v, err := p.verdict(g, err)
	v.Reply = reply
	if err == nil && g == nil {
		v.Exchange, err = p.exchanges.put(x, stepTime)
	}
	return v, err
}

// parse is the reverse of loginOf. It does not verify the certificates.
func (l login) parse() (auth.Credentials, error) {
	c := auth.Credentials{ClientID: l.ClientID, Username: l.Username, ServerName: l.ServerName, HasUsername: l.HasUsername,
		HasPassword: l.HasPassword, UnknownCertificate: l.UnknownCertificate, Password: secret.New(string(l.Password)), Remote: l.Remote}
	if len(l.Certificate) == 0 {
		return c, nil
	}
	chain, err := parseChain(append([][]byte{l.Certificate}, l.Intermediates...))
	if err != nil {
		return c, err
	}
	c.Certificate, c.Intermediates = chain[0], chain[1:]
	return c, nil
}

// credentials parses a login, and verifies its certificates. Those of an unknown authority are left out.
func (h *Hub) credentials(l login) (auth.Credentials, error) {
	c, err := l.parse()
	if err != nil || c.Certificate == nil {
		return c, err
	}
	chain := append([]*x509.Certificate{c.Certificate}, c.Intermediates...)
	err = h.cfg.VerifyClient(tls.ConnectionState{PeerCertificates: chain})
	if errors.Is(err, auth.ErrUnknownAuthority) {
		c.Certificate, c.Intermediates, c.UnknownCertificate = nil, nil, true
		return c, nil
	}
	return c, err
}

func rawChain(chain []*x509.Certificate) (raw [][]byte) {
	for _, c := range chain {
		raw = append(raw, c.Raw)
	}
	return raw
}

func parseChain(raw [][]byte) (chain []*x509.Certificate, _ error) {
	for _, der := range raw {
		c, err := x509.ParseCertificate(der)
		if err != nil {
			return nil, errs.Wrap(errs.Unauthenticated, err, "the client certificate is malformed")
		}
		chain = append(chain, c)
	}
	return chain, nil
}
